/**
 * kv-rest: a replicated key-value database with dynamic membership and a plain HTTP API. See
 * README.md for a walkthrough.
 */
import { mkdirSync } from 'node:fs';
import { openMember } from 'quorate';
import { HttpService } from '../http-service/http-service.ts';
import { apiOf } from './api.ts';
import { parseFlags, usage } from './flags.ts';
import { kv } from './kv.ts';

const flags = flagsOrExit();
let service: HttpService | undefined;
const closing = new AbortController();
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => void stop());

try {
  mkdirSync(flags.stateDir, { recursive: true, mode: 0o700 });
  // `join` is ignored once the directory holds a member, so the same flags work for restarts.
  const member = await openMember({
    name: flags.raft,
    dataDir: flags.stateDir,
    listen: flags.raft,
    advertise: flags.raft,
    allowInsecure: true,
    tags: { api: flags.api },
    signal: closing.signal,
    ...(flags.join === flags.raft ? {} : { join: [flags.join] }),
  });
  // A restarted member has the group locally. A new one waits for its peers, without a timeout.
  const group = await member.group('kv', kv, { timeoutMs: Number.MAX_SAFE_INTEGER });
  const at = flags.api.lastIndexOf(':');
  service = new HttpService({
    host: flags.api.slice(0, at).replace(/^\[|\]$/g, ''),
    port: Number(flags.api.slice(at + 1)),
    bodyBytesMax: 2 ** 20,
    handle: apiOf(member, group),
    errorBody: (message) => `${message}\n`,
  });
  await service.listen();
  console.log(`kv-rest ${member.id} serves http://${flags.api}`);
  const closeError = await member.closed;
  if (closeError !== null) throw closeError;
  console.log('stopped');
} catch (error) {
  const { code, message } = error as Error & { code?: string };
  if (code === 'removed-member') console.log(message);
  else if (!closing.signal.aborted) {
    console.error(code === undefined ? message : `${code}: ${message}`);
    process.exitCode = 1;
    closing.abort();
  }
}
service?.close();

/** Drains in-flight requests, then closes the member, which transfers leadership. */
async function stop(): Promise<void> {
  await service?.drain();
  closing.abort();
}

function flagsOrExit() {
  try {
    return parseFlags(process.argv.slice(2));
  } catch (error) {
    console.error(`${(error as Error).message}\n${usage}`);
    return process.exit(2);
  }
}
