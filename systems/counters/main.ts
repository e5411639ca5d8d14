/**
 * counters: a strongly consistent integer store, replicated by Raft, with four HTTP endpoints. See
 * README.md for a walkthrough.
 */
import { mkdirSync } from 'node:fs';
import { parseArgs } from 'node:util';
import { type Member, openMember, QuorateError, type TypedGroup } from 'quorate';
import { HttpService } from '../http-service/http-service.ts';
import { apiOf, exactJson } from './api.ts';
import { counters } from './counters.ts';

const usage =
  'usage: counters --name NAME --peers NAME=HOST:PORT,… --data DIR [--port HTTP_PORT or HOST:PORT]';
/** How long a request waits for a leader before it fails with 503. */
const requestTimeoutMs = 5000;

const flags = flagsOrExit();
const member = await open();
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => void stop());

const opening = member.group('counters', counters, { timeoutMs: Number.MAX_SAFE_INTEGER });
const service = new HttpService({
  host: flags.host,
  port: flags.port,
  bodyBytesMax: 65_536,
  json: exactJson,
  handle: apiOf(opened),
  errorBody: (error) => ({ error }),
});
await service.listen().catch((error: Error) => fail(`HTTP: ${error.message}`));
opening.then(
  (group) => {
    group.onLeadership(({ isLeader, term }) => {
      if (isLeader) console.log(`${flags.name} leads in term ${term}`);
    });
    console.log(`counters ${flags.name} serves http://${flags.host}:${flags.port}`);
  },
  (error: Error & { code?: string }) => {
    if (error.code !== 'closing') fail(`the counters cannot be opened: ${error.message}`);
  },
);

const closeError = await member.closed;
service.close();
console.log(closeError === null ? 'stopped' : `${closeError.code}: ${closeError.message}`);
if (closeError !== null) process.exitCode = 1;

/** Waits for the group to open. A member that just started may still be finding its peers. */
function opened(): Promise<TypedGroup<typeof counters>> {
  return new Promise((resolve, reject) => {
    const timeoutError = new QuorateError(
      'no-leader',
      'no majority of the members has been found yet',
    );
    const timer = setTimeout(() => reject(timeoutError), requestTimeoutMs);
    opening.then(resolve, reject).finally(() => clearTimeout(timer));
  });
}

function flagsOrExit() {
  try {
    const text = { type: 'string' } as const;
    const options = { name: text, peers: text, data: text, port: text } as const;
    const { name, peers: list = '', data, port: address = '8080' } = parseArgs({ options }).values;
    const peers = list.split(',').map((peer) => {
      const [, peerName, host, port] = /^([^=]+)=(.*):(\d{1,5})$/.exec(peer.trim()) ?? [];
      if (peerName === undefined) throw new Error(`--peers: ${peer} is not NAME=HOST:PORT`);
      return { name: peerName, address: `${host || '127.0.0.1'}:${port}` };
    });
    const [, host, port] = /^(?:(.*):)?(\d{1,5})$/.exec(address) ?? [];
    if (port === undefined) throw new Error(`--port: ${address} is no port`);
    if (data === undefined) throw new Error('--data says where the state lives');
    if (name === undefined || !peers.some((peer) => peer.name === name)) {
      throw new Error('--name must be one of the --peers');
    }
    return { name, peers, data, host: host || '127.0.0.1', port: Number(port) };
  } catch (error) {
    console.error(`${(error as Error).message}\n${usage}`);
    return process.exit(2);
  }
}

/** All members use the same `--peers`, on the first start and on every restart. */
async function open(): Promise<Member> {
  const { name, peers, data } = flags;
  try {
    mkdirSync(data, { recursive: true, mode: 0o700 });
    return await openMember({ name, peers, dataDir: data, requestTimeoutMs, allowInsecure: true });
  } catch (error) {
    const { code, message } = error as Error & { code?: string };
    console.error(code === undefined ? message : `${code}: ${message}`);
    return process.exit(1);
  }
}

function fail(message: string): void {
  console.error(message);
  process.exitCode = 1;
  void member.close();
}

/** Drains in-flight requests, then closes the member, which transfers leadership. */
async function stop(): Promise<void> {
  await service.drain();
  await member.close();
}
