/** Status and member lists must describe the cluster as it is. */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { statusCommand } from '../../src/cli/status.ts';
import { UsageCensus } from '../../src/kv/space/usage-census.ts';
import { temporaryDirectory } from '../../src/platform/files/temporary-directory.ts';
import { type Logger, silentLogger } from '../../src/ports/logger.ts';
import { openServer, readServerSettings } from '../../src/server.ts';
import { connectStore, openStore, QuorateError } from '../../src/store.ts';
import { freePorts } from '../processes/ports.ts';
import { patienceMs as timeoutMs, until } from '../processes/waiting.ts';
import { bank } from '../store/support/machine-rig.ts';

const noSpace = { action: 'activate', memberId: 0n, alarm: 'no-space' } as const;

async function status(...args: string[]) {
  const log = vi.spyOn(console, 'log').mockImplementation(() => {});
  try {
    const code = await statusCommand([...args, '--json']);
    return { code, ...JSON.parse(log.mock.lastCall![0]) };
  } finally {
    log.mockRestore();
  }
}

/** After a stall, a cluster is unhealthy until it has elected a leader. */
const afterElections = { timeout: timeoutMs };

async function embedded(logger: Logger = silentLogger) {
  const directory = await temporaryDirectory();
  onTestFinished(() => directory.remove());
  const peers = (await freePorts(3)).map((port, at) => ({
    name: 'abc'[at]!,
    address: `127.0.0.1:${port}`,
  }));
  const open = async (name: string, count = 3) => {
    const dataDir = join(directory.path, name);
    const store = await openStore({
      name,
      dataDir,
      logger,
      timeoutMs,
      peers: peers.slice(0, count),
    });
    onTestFinished(() => store.close());
    return store;
  };
  return { open, address: peers[0]!.address, root: directory.path };
}

test('members() reports the reachability of each server separately when all advertise the same client URL', async () => {
  const directory = await temporaryDirectory();
  onTestFinished(() => directory.remove());
  const urls = (await freePorts(6)).map((port) => `http://127.0.0.1:${port}`);
  const endpoints = urls[0]!;
  const servers = await Promise.all(
    [0, 1, 2].map(async (at) => {
      const server = await openServer(
        await readServerSettings([
          `--name=m${at}`,
          `--data-dir=${join(directory.path, `m${at}`)}`,
          '--log-level=error',
          `--listen-client-urls=${urls[at]}`,
          `--advertise-client-urls=${endpoints}`,
          `--listen-peer-urls=${urls[at + 3]}`,
          `--initial-advertise-peer-urls=${urls[at + 3]}`,
          `--initial-cluster=m0=${urls[3]},m1=${urls[4]},m2=${urls[5]}`,
        ]),
      );
      onTestFinished(() => server.close());
      return server;
    }),
  );
  const store = connectStore({ endpoints, logger: silentLogger, timeoutMs });
  onTestFinished(() => store.close());
  const reachable = async () =>
    (await store.members())
      .filter((each) => each.reachable)
      .map(({ name }) => name)
      .sort()
      .join();
  await until('all to be reachable', async () => (await reachable()) === 'm0,m1,m2');
  await servers[2]!.close();
  await until('m2 to be unreachable', async () => (await reachable()) === 'm0,m1');
  await store.put('key', 'value');
  await expect
    .poll(() => status('--endpoints', endpoints), afterElections)
    .toMatchObject({ code: 0, problems: [] });
  expect(await store.get('health')).toBeUndefined();

  const body = JSON.stringify({ action: 'ACTIVATE', alarm: 'NOSPACE' });
  await (await fetch(`${endpoints}/v3/maintenance/alarm`, { method: 'POST', body })).text();
  await expect
    .poll(() => status('--endpoints', endpoints), afterElections)
    .toMatchObject({
      code: 1,
      problems: [expect.stringContaining('NOSPACE')],
    });
});

test('`quorate status` exits with 1 when an embedded member has a no-space alarm', async () => {
  const { open, address } = await embedded();
  const store = await open('a', 1);
  await store.put('key', 'value');
  await expect.poll(() => status('--member', address), afterElections).toMatchObject({ code: 0 });
  await store.served!.kv.alarm(noSpace);
  expect(await status('--member', address)).toMatchObject({
    code: 1,
    problems: [expect.stringMatching(/out of storage space.*\(no-space\)$/)],
  });
});

test('`quorate status` shows each machine and its size', async () => {
  const { open, address } = await embedded();
  const { commands } = await (await open('a', 1)).machine('bank', bank);
  await commands.fill([0, 10]);
  const { machines } = await status('--member', address);
  expect(machines).toMatchObject([{ name: 'bank', entries: 11 }]);
  const log = vi.spyOn(console, 'log').mockImplementation(() => {});
  onTestFinished(() => log.mockRestore());
  await statusCommand(['--member', address]);
  expect(log.mock.calls.join()).toMatch(/MACHINE +ENTRIES +SIZE\nbank +11 +\d/);
});

test('`quorate status` says why it cannot show the space', async () => {
  const { open, address } = await embedded();
  await (await open('a', 1)).put('key', 'value');
  const denied = new QuorateError('access-denied', 'permission denied');
  const usage = vi.spyOn(UsageCensus.prototype, 'usage').mockRejectedValue(denied);
  onTestFinished(() => usage.mockRestore());
  await expect
    .poll(() => status('--member', address), afterElections)
    .toMatchObject({ code: 0, spaceError: 'permission denied (access-denied)' });
});

test('a joining member is listed as a voter only once it votes in every Raft group, also when it replaces a lost member', async () => {
  const lines: string[] = [];
  const { open, root } = await embedded({
    ...silentLogger,
    info: (_, text) => void lines.push(text),
  });
  const a = await open('a', 1);
  await a.put('key', 'kept');
  expect(lines).toContain('a is now the leader of group kv');
  const { member } = a.served!;
  const premature: number[] = [];
  const stop = member.onMembership(() => {
    for (const { configuration } of member.engine.replicas()) {
      for (const { id, role } of member.members()) {
        if (role === 'voter' && !configuration.voters.includes(id)) premature.push(id);
      }
    }
  });
  const [b, lost] = await Promise.all([open('b'), open('c')]);
  const lostId = lost.served!.member.id;
  await lost.close();
  rmSync(join(root, 'c'), { recursive: true });
  await member.removeMember(lostId, { timeoutMs });
  const c = await open('c');
  stop();
  expect(c.served!.kv.isVoter).toBe(true);
  expect(premature).toEqual([]);
  await a.close();
  expect(await c.get('key')).toBe('kept');

  // A member that has already joined can restart without a quorum.
  await Promise.all([b.close(), c.close()]);
  await open('c');
});
