/**
 * Rolling upgrades of each release's servers under load. Revisions, leases, users and roles are
 * preserved, and a watch misses nothing. The long run includes a rollback midway with 40 MB of
 * data.
 */

import { mkdtempSync, readdirSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { Etcd3 } from 'etcd3';
import { expect, onTestFinished, type TestContext } from 'vitest';
import { freePorts } from '../processes/ports.ts';
import { Program } from '../processes/program.ts';
import { until } from '../processes/waiting.ts';
import { Load } from './load.ts';
import { latestRelease, releasedCheckout } from './released.ts';
import { type Length, rollout } from './rollout.ts';

const names = ['a', 'b', 'c'];
const base64 = (text: string): string => Buffer.from(text).toString('base64');
const root = { name: 'root', password: 'top' };

type Answer = Record<string, unknown>;

/**
 * Sends requests as root once that user exists, and retries if a server is down or has no leader.
 */
class Asking {
  readonly #urls: readonly string[];
  readonly #tokens = new Map<string, string>();
  #at = 0;
  authorized: boolean;

  constructor(urls: readonly string[], authorized = false) {
    this.#urls = urls;
    this.authorized = authorized;
  }

  async post(route: string, body: object): Promise<Answer> {
    let answer: Answer | undefined;
    await until(`an answer to ${route}`, async () => {
      answer = await this.open(route, body)
        .then((response) => response.json() as Promise<Answer>)
        .catch(() => undefined);
      return answer !== undefined && !('code' in answer);
    });
    return answer!;
  }

  /** Sends one attempt to the next server. */
  async open(route: string, body: object, signal?: AbortSignal): Promise<Response> {
    const url = this.#urls[this.#at++ % this.#urls.length]!;
    const send = (to: string, what: object, headers: Record<string, string> = {}) =>
      fetch(`${url}/v3/${to}`, {
        method: 'POST',
        body: JSON.stringify(what),
        headers,
        signal: signal ?? AbortSignal.timeout(30_000),
      });
    if (!this.authorized) return send(route, body);
    // Logging in is slow, so a token is reused until a request with it fails.
    const login = async () =>
      ((await (await send('auth/authenticate', root)).json()) as { token: string }).token;
    const token = this.#tokens.get(url) ?? (await login());
    this.#tokens.delete(url);
    const response = await send(route, body, { authorization: token });
    if (response.ok && route !== 'watch') this.#tokens.set(url, token);
    return response;
  }
}

/** Watches the load's values, and resumes on another server when one goes down. */
async function watch(asking: Asking, seen: number[], signal: AbortSignal): Promise<void> {
  let next = 1;
  while (!signal.aborted) {
    try {
      const wanted = { key: base64('load'), start_revision: next };
      const { body } = await asking.open('watch', { create_request: wanted }, signal);
      let text = '';
      for await (const bytes of body!.pipeThrough(new TextDecoderStream())) {
        const lines = (text + bytes).split('\n');
        text = lines.pop()!;
        for (const { result } of lines.filter(Boolean).map((line) => JSON.parse(line))) {
          for (const { kv } of result?.events ?? []) {
            seen.push(Number(Buffer.from(kv.value, 'base64')));
            next = Number(kv.mod_revision) + 1;
          }
        }
      }
    } catch {
      // The server is down.
    }
    await new Promise((resolve) => setTimeout(resolve, 50));
  }
}

/** Writes 40 MiB over gRPC, because parsing as much JSON takes the servers many seconds. */
async function putBulk(urls: string[]): Promise<void> {
  const client = new Etcd3({ hosts: urls, auth: { username: root.name, password: root.password } });
  try {
    for (let n = 0; n < 40; n++) {
      const value = Buffer.from(`${n}`.padEnd(2 ** 20, `${n} `));
      const put = () => client.put(`bulk/${n}`).value(value).exec();
      await until(`bulk/${n} to be written`, () => put().then(Boolean, () => false));
    }
  } finally {
    client.close();
  }
}

function storeBytes(dataDir: string): number {
  const store = path.join(dataDir, 'store');
  const files = readdirSync(store, { recursive: true, encoding: 'utf8' });
  // The server may remove a file meanwhile.
  const sizeOf = (file: string) =>
    statSync(path.join(store, file), { throwIfNoEntry: false })?.size;
  return files.reduce((sum, file) => sum + (sizeOf(file) ?? 0), 0);
}

export async function upgradeServers(context: TestContext, length: Length) {
  const commands = length === 'long' ? 20 : 3;
  const released = await releasedCheckout(context, latestRelease);
  const folder = mkdtempSync(path.join(tmpdir(), 'quorate-upgrade-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  const ports = await freePorts(2 * names.length);
  const [urls, peers] = [0, 3].map((from) =>
    names.map((_, i) => `http://127.0.0.1:${ports[from + i]}`),
  ) as [string[], string[]];
  const start = (i: number, checkout: string): Program => {
    const [name, url, peer] = [names[i]!, urls[i]!, peers[i]!];
    const flags = [
      ...['serve', '--name', name, '--data-dir', path.join(folder, name), '--bcrypt-cost', '4'],
      ...['--listen-client-urls', url, '--advertise-client-urls', url],
      ...['--listen-peer-urls', peer, '--initial-advertise-peer-urls', peer],
      ...['--initial-cluster', names.map((each, at) => `${each}=${peers[at]}`).join()],
      // A stall must not cause an election: adding a lease, role or user cannot be retried.
      '--election-timeout=5000',
    ];
    const program = path.join(checkout, 'dist/cli/main.js');
    const server = new Program(name, program, flags, 'ready to serve client requests');
    onTestFinished(async () => void (await server.end('SIGKILL')));
    return server;
  };
  const servers = names.map((_, i) => start(i, released));
  await Promise.all(servers.map((server) => server.ready()));

  const all = new Asking(urls);
  const put = (key: string, value: string, lease = '0') =>
    all.post('kv/put', { key: base64(key), value: base64(value), lease });
  for (let n = 1; n <= 6; n++) await put('state/counter', `${n}`);
  await put('state/deleted', 'was here');
  await all.post('kv/deleterange', { key: base64('state/deleted') });
  await all.post('lease/grant', { TTL: '40000000', ID: '77' });
  const { header } = await put('state/leased', 'lives long', '77');
  const { revision } = header as { revision: string };
  const perm = { permType: 'READ', key: base64('state/counter') };
  for (const name of ['root', 'reads']) await all.post('auth/role/add', { name });
  await all.post('auth/role/grant', { name: 'reads', perm });
  await all.post('auth/user/add', root);
  await all.post('auth/user/add', { name: 'reader', password: 'r' });
  await all.post('auth/user/grant', { user: 'root', role: 'root' });
  await all.post('auth/user/grant', { user: 'reader', role: 'reads' });
  await all.post('auth/enable', {});
  all.authorized = true;

  const stateOf = async (asking: Asking): Promise<unknown> => {
    const keys = { key: base64('state/'), range_end: base64('state0') };
    const past = Number(revision) - 2;
    const answers = [
      await asking.post('kv/range', keys),
      await asking.post('kv/range', { ...keys, revision: `${past}` }),
      await asking.post('kv/range', { ...keys, revision: '4' }),
      await asking.post('lease/timetolive', { ID: '77', keys: true }),
      await asking.post('auth/user/list', {}),
      await asking.post('auth/user/get', { name: 'reader' }),
      await asking.post('auth/role/get', { role: 'reads' }),
      await asking.post('maintenance/hashkv', { revision }),
    ];
    return answers.map(({ header: _header, TTL: _left, ...rest }) => rest);
  };
  const before = await stateOf(all);
  let bulkRevision: string | undefined;
  const bulkHash = async (i: number): Promise<unknown> =>
    (await new Asking([urls[i]!], true).post('maintenance/hashkv', { revision: bulkRevision }))
      .hash;
  const load = new Load((n) => put('load', `${n}`));
  const seen: number[] = [];
  const stop = new AbortController();
  onTestFinished(() => stop.abort());
  const watching = watch(new Asking(urls.toReversed(), true), seen, stop.signal);
  for (const [i, checkout] of rollout(released, length)) {
    if (checkout === released && bulkRevision === undefined) {
      // Enough for the upgraded members to flush to their stores, not only to their logs.
      await putBulk(urls);
      bulkRevision = ((await put('bulk/end', '')).header as { revision: string }).revision;
      await until('the stores to be written', () =>
        ['a', 'b'].every((name) => storeBytes(path.join(folder, name)) > 2 ** 23),
      );
    }
    await load.more(commands);
    expect(await servers[i]!.end('SIGTERM')).toBe(0);
    await load.more(commands);
    servers[i] = await start(i, checkout).ready();
    if (checkout !== released) continue;
    expect(await stateOf(new Asking([urls[i]!], true))).toEqual(before);
    expect(await bulkHash(i)).toBe(await bulkHash(2));
  }
  await load.more(commands);
  await load.stop();
  await until('the watch to tell all', () => seen.includes(load.done));
  stop.abort();
  await watching;
  // A put whose response was lost is retried, so values may repeat.
  expect(new Set(seen)).toEqual(new Set(Array.from({ length: load.done }, (_, i) => i + 1)));
  for (const url of urls) {
    expect(await stateOf(new Asking([url], true))).toEqual(before);
  }
}
