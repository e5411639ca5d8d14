/** Member removal over real sockets: the CLI, the console, servers and worker threads. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, it, onTestFinished, vi } from 'vitest';
import { membersCommand } from '../../src/cli/members.ts';
import { statusCommand } from '../../src/cli/status.ts';
import { consoleListener } from '../../src/console.ts';
import { temporaryDirectory } from '../../src/platform/files/temporary-directory.ts';
import { silentLogger as logger } from '../../src/ports/logger.ts';
import { openServer, readServerSettings } from '../../src/server.ts';
import {
  connectOperator,
  type OpenStoreOptions,
  openStore,
  QuorateError,
  type Store,
} from '../../src/store.ts';
import { freePorts } from '../processes/ports.ts';
import { patienceMs as timeoutMs, until } from '../processes/waiting.ts';

async function newRoot(): Promise<string> {
  const { path, remove } = await temporaryDirectory();
  onTestFinished(remove);
  return path;
}

async function embedded(more: Partial<OpenStoreOptions> = {}, ranAlone = false) {
  const root = await newRoot();
  const peers = (await freePorts(3)).map((port, at) => ({
    name: 'abc'[at]!,
    address: `127.0.0.1:${port}`,
  }));
  const open = async ({ name }: { name: string }): Promise<Store> => {
    const options = { name, dataDir: join(root, name), logger, timeoutMs, ...more };
    if (ranAlone) await (await openStore(options)).close();
    const store = await openStore({ ...options, peers });
    onTestFinished(() => store.close());
    return store;
  };
  const [a, b, c] = (await Promise.all(peers.map(open))) as [Store, Store, Store];
  return { a, b, c, access: ['--member', peers[0]!.address] };
}

function captureOutput(): () => string {
  const spies = (['log', 'error'] as const).map((level) =>
    vi.spyOn(console, level).mockImplementation(() => {}),
  );
  onTestFinished(() => void vi.restoreAllMocks());
  return () => spies.flatMap(({ mock }) => mock.calls).join('\n');
}

async function consoleOf(store: Store) {
  const listener = consoleListener({ store, authorize: () => 'write' });
  const server = createServer(listener).listen(0, '127.0.0.1');
  await once(server, 'listening');
  onTestFinished(() => {
    listener.close();
    server.close().closeAllConnections();
  });
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/api/remove-member`;
  const headers = { 'content-type': 'application/json' };
  return async (fields: object) =>
    (await fetch(url, { method: 'POST', headers, body: JSON.stringify(fields) })).text();
}

/**
 * Returns the error with which the member rejects a command. Retries if the CLI times out or loses
 * its connection, which a stall can cause.
 */
async function rejectionOf(args: readonly string[]): Promise<unknown> {
  let rejection: unknown;
  await until('a response', async () => {
    rejection = await membersCommand(args).catch((error: unknown) => error);
    return !(
      rejection instanceof QuorateError && ['timeout', 'connection-lost'].includes(rejection.code)
    );
  });
  return rejection;
}

const isClosed = async (store: Store) => (await store.health()).status === 'closed';

it('the CLI requires --force to remove a member when the removal would leave no live majority', async () => {
  const { b, c, access } = await embedded();
  const output = captureOutput();
  await c.close();
  expect(await rejectionOf(['remove', 'b', ...access])).toMatchObject({ code: 'unsafe-change' });
  expect(await rejectionOf(['remove', '99', ...access])).toMatchObject({
    code: 'member-not-found',
  });
  await b.put('k', 'v');
  // After a stall, an election may be in progress.
  await until('a healthy status', async () => (await statusCommand(access)) === 0);
  // Without a quorum, the change cannot be confirmed.
  await membersCommand(['remove', 'b', '--force', ...access]).catch(() => {});
  await until('the quorum is lost', async () => (await statusCommand(access)) === 1);
  expect(output()).toContain('The cluster does not accept writes: ');
});

it.each([false, true])(
  'the web console requires `force` to remove a member when the removal would leave no live majority (store in a worker thread: %s)',
  async (thread) => {
    const { a, b, c } = await embedded({ thread });
    const remove = await consoleOf(a);
    await c.close();
    await a.put('k', 'v');
    expect(await remove({ member: 'b' })).toContain('not-enough-started-members');
    await b.put('k', 'w');
    await remove({ member: 'b', force: true });
    await until('the quorum is lost', async () => (await a.health()).status === 'no-quorum');
  },
);

it('operator.remove() on a server requires `force` when the removal would leave no live majority', async () => {
  const root = await newRoot();
  const urls = (await freePorts(6)).map((port) => `http://127.0.0.1:${port}`);
  const servers = await Promise.all(
    [0, 1, 2].map(async (at) => {
      const settings = await readServerSettings([
        `--name=m${at}`,
        `--data-dir=${join(root, `m${at}`)}`,
        '--log-level=error',
        `--listen-client-urls=${urls[at]}`,
        `--advertise-client-urls=${urls[at]}`,
        `--listen-peer-urls=${urls[at + 3]}`,
        `--initial-advertise-peer-urls=${urls[at + 3]}`,
        `--initial-cluster=m0=${urls[3]},m1=${urls[4]},m2=${urls[5]}`,
      ]);
      const server = await openServer(settings);
      onTestFinished(() => server.close());
      return server;
    }),
  );
  const operator = connectOperator({ endpoints: [urls[0]!], logger, timeoutMs });
  onTestFinished(() => operator.close());
  await until('all have names', async () => (await operator.members()).every(({ name }) => name));
  await servers[2]!.close();
  await operator.store.put('k', 'v');
  await expect(operator.remove('m1')).rejects.toMatchObject({ code: 'unhealthy-cluster' });
  await expect(operator.remove('m7')).rejects.toMatchObject({ code: 'member-not-found' });
  void operator.remove('m1', { force: true }).catch(() => {});
  await until('the quorum is lost', async () => !(await operator.health()).healthy);
});

it.each([false, true])(
  'a lock passes to the next holder only after its handler has stopped when the holding member is removed (store in a worker thread: %s)',
  async (thread) => {
    // With this TTL, the test times out if the lock is released only when the session expires.
    const { a, c } = await embedded({ thread, secret: 'shared', sessionTtlMs: 3_600_000 });
    const events: string[] = [];
    const held = c.lock('stock', async ({ signal }) => {
      events.push('held');
      await once(signal, 'abort');
      await sleep(300);
      events.push('stopped');
    });
    held.catch(() => {});
    await until('the lock is held', () => events.length === 1);
    const next = a.lock('stock', () => void events.push('passed on'));
    await (await consoleOf(a))({ member: 'c' });
    await until('the lock passes on', () => events.includes('passed on'));
    await next;
    expect(events).toEqual(['held', 'stopped', 'passed on']);
    expect(await isClosed(c)).toBe(true);
  },
);

it('`quorate status` reports the cluster as unhealthy when configured peers, run in worker threads, have each formed their own cluster', async () => {
  const { a, access } = await embedded({ thread: true }, true);
  const output = captureOutput();
  await until('the split is reported', async () => (await a.health()).status === 'error');
  // A restarted member opens before its election ends, and until then also reports a missing leader.
  const status = async () => ({ code: await statusCommand(access), text: output() });
  await expect.poll(status, { timeout: timeoutMs }).toEqual({
    code: 1,
    text: expect.stringContaining(
      'The cluster is unhealthy: configured peers belong to a different',
    ),
  });
});
