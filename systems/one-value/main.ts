/**
 * one-value: an eventually consistent database of a single value. Members discover each other by
 * gossip and push the value to each other over HTTP. See README.md for a walkthrough.
 */
import http from 'node:http';
import os from 'node:os';
import path from 'node:path';
import { type Gossip, type Member, openGossip } from 'quorate/gossip';
import { readPeers, writePeers } from './peers-file.ts';
import { firstState, isGreater, parseInteger, type State } from './state.ts';

const notifyIntervalMs = 2_000;
const notifyTimeoutMs = 2_000;
const reportIntervalMs = 5_000;
const pullAttemptsMax = 5;

const address = process.env.ADVERTISE_ADDR ?? '127.0.0.1';
const clusterAddress = process.env.CLUSTER_ADDR;
const name = process.env.NODE_NAME ?? `${os.hostname()}-${address}`;
const httpPort = port('HTTP_PORT', 8080);
const gossipPort = port('GOSSIP_PORT', 7946);
const peersPath =
  process.env.PEERS_FILE ?? path.join(os.tmpdir(), `one-value-${address}-${gossipPort}.peers`);

let state: State = firstState;

const gossip = await openGossip({
  name,
  bind: `${address}:${gossipPort}`,
  allowInsecure: true,
  tags: { http: String(httpPort) },
});
gossip.answer('one-value', () => `${state.value} ${state.generation}`);
const stopped = new AbortController();
const server = http.createServer((request, response) => {
  void handle(request, response);
});
server.listen(httpPort, address);
const ready = joinAndPull();
void rememberPeers();
const notifying = setInterval(() => void notifySome(), notifyIntervalMs);
const reporting = setInterval(report, reportIntervalMs);
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => void stop());
server.once('error', (error) => {
  console.error(`HTTP: ${error.message}`);
  process.exitCode = 1;
  void stop();
});
void gossip.closed.then(({ error }) => {
  if (error === undefined) return;
  console.error(`Gossip has ended: ${error.message}`);
  process.exitCode = 1;
  void stop();
});
await ready;
console.log(`one-value ${name} serves http://${address}:${httpPort}`);

/** Joins and pulls the newest state, so that no `set` builds on a stale generation. */
async function joinAndPull(): Promise<void> {
  const targets = new Set(readPeers(peersPath));
  if (clusterAddress) {
    targets.add(clusterAddress.includes(':') ? clusterAddress : `${clusterAddress}:${gossipPort}`);
  }
  try {
    await gossip.join([...targets]);
  } catch (error) {
    console.error(`Joining failed, starting an own cluster: ${(error as Error).message}`);
    return;
  }
  const filter = { tags: new Map([['http', '^[0-9]+$']]) };
  for (let attempt = 0; attempt < pullAttemptsMax; attempt++) {
    const peers = others(gossip).filter((member) => member.tags.has('http'));
    if (peers.length === 0) return;
    const missing = new Set(peers.map((member) => member.name));
    for await (const reply of gossip.query('one-value', '', { filter, signal: stopped.signal })) {
      if (reply.type !== 'response') continue;
      const [value = '', generation = ''] = new TextDecoder().decode(reply.payload).split(' ');
      adoptIfNewer(
        { value: parseInteger(value), generation: parseInteger(generation) },
        reply.from,
      );
      missing.delete(reply.from);
      if (missing.size === 0) return;
    }
    // One response is enough even if others were lost: any newer state is pushed to us later.
    if (missing.size < peers.length) return;
  }
}

async function rememberPeers(): Promise<void> {
  for await (const { change } of gossip.members.changes()) {
    if (change !== 'join' || stopped.signal.aborted) continue;
    // Include those that are down now: they may be back before this member is.
    const peers = [...gossip.members].filter((member) => member.name !== name);
    writePeers(
      peersPath,
      peers.map((member) => `${hostOf(member)}:${member.address.port}`),
    );
  }
}

function hostOf({ address: { host } }: Member): string {
  return host.includes(':') ? `[${host}]` : host;
}

function adoptIfNewer(offered: State, from: string): void {
  if (!isGreater(offered, state)) return;
  state = offered;
  console.log(`NewVal: ${state.value} Gen: ${state.generation} Notifier: ${from}`);
}

async function handle(request: http.IncomingMessage, response: http.ServerResponse): Promise<void> {
  const [status, text] = await respond(request).catch(
    (error: Error) => [400, error.message] as const,
  );
  response.writeHead(status, { 'content-type': 'text/plain; charset=utf-8' }).end(`${text}`);
}

async function respond(request: http.IncomingMessage): Promise<readonly [number, string]> {
  if (isCrossSite(request)) return [403, 'this host or origin is not allowed'];
  const url = new URL(request.url ?? '/', 'http://localhost');
  const [, command, first = '', second = '', ...more] = url.pathname.split('/');
  if (url.pathname === '/get') return [200, String(state.value)];
  if (command === 'set' && second === '' && url.pathname.split('/').length === 3) {
    const value = parseInteger(decodeURIComponent(first));
    await ready;
    state = { value, generation: parseInteger(String(state.generation + 1n)) };
    void notifySome();
    return [200, String(value)];
  }
  if (command === 'notify' && second !== '' && more.length === 0 && request.method === 'POST') {
    const offered = { value: parseInteger(first), generation: parseInteger(second) };
    adoptIfNewer(offered, url.searchParams.get('notifier') ?? '');
    return [200, 'OK'];
  }
  return [404, 'not found'];
}

/** Detects cross-site and DNS-rebinding requests, which a local browser could be made to send. */
function isCrossSite({ headers }: http.IncomingMessage): boolean {
  const host = new URL(`http://${headers.host ?? 'localhost'}`).hostname;
  const known = ['localhost', '127.0.0.1', '[::1]', address, gossip.address.host].includes(host);
  const origin = headers.origin === undefined || headers.origin === `http://${headers.host}`;
  return !known || !origin || headers['sec-fetch-site'] === 'cross-site';
}

function others(of: Gossip): Member[] {
  return of.members.alive().filter((member) => member.name !== name);
}

/** Pushes the state to two random live members. One failure does not affect the other. */
async function notifySome(): Promise<void> {
  if (stopped.signal.aborted) return;
  const candidates = others(gossip);
  const chosen: Member[] = [];
  while (chosen.length < 2 && candidates.length > 0) {
    chosen.push(...candidates.splice(Math.floor(Math.random() * candidates.length), 1));
  }
  await Promise.all(chosen.map((member) => notify(member)));
}

async function notify(member: Member): Promise<void> {
  const base = `http://${hostOf(member)}:${member.tags.get('http') ?? 8080}`;
  const route = `/notify/${state.value}/${state.generation}?notifier=${encodeURIComponent(name)}`;
  try {
    const signal = AbortSignal.any([AbortSignal.timeout(notifyTimeoutMs), stopped.signal]);
    const response = await fetch(base + route, { method: 'POST', signal });
    if (!response.ok) throw new Error(`status ${response.status}: ${await response.text()}`);
    await response.arrayBuffer();
  } catch (error) {
    if (stopped.signal.aborted) return;
    console.error(`Notifying ${member.name} failed: ${(error as Error).message}`);
  }
}

function report(): void {
  const members = gossip.members.alive().map((member) => `${member.name} ${member.address.host}`);
  console.log(`Members: ${members.join(', ')}`);
  console.log(`State: Val: ${state.value} Gen: ${state.generation}`);
}

async function stop(): Promise<void> {
  stopped.abort();
  clearInterval(notifying);
  clearInterval(reporting);
  server.close();
  server.closeAllConnections();
  await gossip.leave();
}

function port(variable: string, fallback: number): number {
  const text = process.env[variable] ?? String(fallback);
  if (/^\d{1,5}$/.test(text) && Number(text) >= 1 && Number(text) <= 65_535) return Number(text);
  throw new Error(`${variable} must be a port, 1 … 65535, but is "${text}"`);
}
