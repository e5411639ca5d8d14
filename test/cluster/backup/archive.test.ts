/** The continuous backup: what it uploads and when, and that it outlives leaders and clusters. */

import { expect } from 'vitest';
import { CancelController, whenFired } from '../../../src/base/cancel-signal.ts';
import { machine } from '../../../src/machine/definition.ts';
import { map } from '../../../src/machine/parts.ts';
import { Objects } from '../../../src/member/archive/objects.ts';
import {
  deleteArchive,
  readArchive,
  writeSnapshot,
} from '../../../src/member/archive/read-archive.ts';
import { readSegment } from '../../../src/member/archive/segment.ts';
import { directoryReaches } from '../../../src/member/archive/stopped-log.ts';
import { directoryBackup } from '../../../src/member/backup/directory-backup.ts';
import type { Bucket } from '../../../src/ports/bucket.ts';
import { openBackend } from '../../../src/store/backends/embedded/open-backend.ts';
import { storeOn } from '../../../src/store/store-on.ts';
import { Ledger } from '../../member/world/ledger.ts';
import { type ArchiveWorld, type Host, never, test, utf8 } from '../rigs/archive-world.ts';

async function openStore(world: ArchiveWorld, host: Host) {
  const options = { name: host.name, dataDir: '', secret: 'secret' };
  const backend = await openBackend(host.ports, options, world.tuning);
  return { ...host, member: backend.served!.member, store: await storeOn(backend, options) };
}

test('uploads writes within about a second, and restores a custom machine with its client sessions', async (world) => {
  const a = await world.single();
  expect(await readArchive(a.archive)).toBeUndefined();
  const archiver = world.archiver(a);
  await world.until(() => archiver.lagMs === 0);
  const session = { client: 'c', sequence: 1 };
  const answer = await a.ledger.propose(utf8('once'), { session });
  await world.write(a, 5);
  expect(archiver.lagMs).toBeGreaterThan(0);
  await world.sleep(1100);
  expect(archiver.lagMs).toBe(0);
  const b = await world.restored();
  expect(await b.ledger.propose(utf8('once'), { session })).toBe(answer);
  expect(b.ledger.machine.effects).toEqual(a.ledger.machine.effects);
  const stateOf = ({ member, ledger }: typeof a) => member.engine.replica(ledger.id)!.state;
  expect(stateOf(b).features).toEqual(stateOf(a).features);
  expect(b.found.timeMs).toBe(stateOf(a).timeMs);
});

test('restores typed state machines, and tracks groups that are created and deleted', async (world) => {
  const counts = (on: 'memory' | 'disk') =>
    machine({
      state: { values: map<string, number>(on === 'disk' ? { on } : {}) },
      commands: {
        add: ({ values }, by: number) => void values.set('n', (values.get('n') ?? 0) + by),
      },
      queries: { get: ({ values }) => values.get('n') },
    });
  const a = await world.host();
  const member = await world.open(a);
  const archiver = world.archiver({ ...a, member });
  expect(await archiver.flush(never)).toEqual([]);
  expect((await world.restore(await world.host())).groups).toEqual([]);
  for (const on of ['memory', 'disk'] as const) {
    await (await member.group(on, counts(on))).commands.add(100);
    await archiver.flush(never);
    await member.deleteGroup(on);
    const group = await member.group(on, counts(on));
    await group.commands.add(1);
    await archiver.flush(never);
    await group.commands.add(2);
  }
  await member.group('gone', new Ledger());
  await archiver.flush(never);
  await member.deleteGroup('gone');
  expect(archiver.lagMs).toBeGreaterThan(0);
  const groups = await archiver.flush(never);
  expect(groups.map(({ name }) => name)).toEqual(['memory', 'disk']);
  const b = await world.host();
  expect((await world.restore(b)).groups).toEqual(groups);
  const restored = await world.open(b);
  const next = world.archiver({ ...b, member: restored });
  await expect(next.flush(never)).rejects.toMatchObject({ code: 'unknown-group' });
  const snapshots = world.keys('snapshots/');
  for (const on of ['memory', 'disk'] as const)
    expect(await (await restored.group(on, counts(on))).queries.get()).toBe(3);
  // The restored groups have different ids, which must not trigger a new snapshot.
  await next.flush(never);
  expect(world.keys('snapshots/')).toEqual(snapshots);
});

test('uploads nothing for an idle store, and restores it with or without raising revision and term', async (world) => {
  const a = await openStore(world, await world.host());
  const archiver = world.archiver(a);
  await archiver.flush(never);
  const queue = a.store.queue('jobs');
  let done = 0;
  void queue.work(() => void done++, { concurrency: 2 });
  await queue.push(1);
  await queue.push(2, { delayMs: 3_600_000 });
  await a.store.counter('n').add(7);
  const token = await a.store.lock('l', ({ fencingToken }) => fencingToken);
  await world.until(() => done === 1);
  await world.sleep(2000);
  const applied = () => a.member.engine.replica(1)!.appliedIndex;
  const [writes, index] = [world.bucket.writes, applied()];
  await world.sleep(90_000);
  expect(applied()).toBeGreaterThan(index);
  expect([world.bucket.writes, archiver.lagMs]).toEqual([writes, 0]);
  const end = applied();
  expect((await archiver.flush(never))[0]!.index).toBeGreaterThanOrEqual(end);
  for (const restores of [0, 1]) {
    const host = await world.host();
    await world.restore(host, { restores });
    const { store, member } = await openStore(world, host);
    expect(await store.counter('n').add(1)).toBe(restores === 0 ? 8 : 9);
    const next = await store.lock('l', ({ fencingToken }) => fencingToken);
    expect(next).toBeGreaterThan(token + restores * 1e10);
    expect(member.engine.replica(1)!.appliedTerm > 50).toBe(restores > 0);
    if (restores === 0) await world.archiver({ ...host, member }).flush(never);
    await member.close();
    expect(world.keys('snapshots/')).toHaveLength(1);
  }
});

test('supersedes late uploads from an older cluster, and rejects its further uploads', async (world) => {
  await world.archiver(await world.single()).flush(never);
  // Two clusters restored from one archive, so their logs have the same terms at the same indexes.
  const [old, next] = [await world.restored(), await world.restored()];
  await world.write(old, 2);
  await world.write(next, 2);
  const stale = world.archiver(old);
  await stale.flush(never);
  await world.archiver(next).flush(never);
  expect(world.keys('snapshots/')).toHaveLength(2);
  await world.write(old, 5);
  const signal = new CancelController();
  void world.sleep(3000).then(() => signal.fire(undefined));
  await expect(stale.flush(signal)).rejects.toMatchObject({ code: 'wrong-cluster' });
  expect(await world.restoredEffects()).toEqual(next.ledger.machine.effects);
});

test('stopping the uploader aborts a hanging flush, and it can flush or start again afterwards', async (world) => {
  const a = await world.single();
  const archiver = world.archiver(a);
  world.fault = () => 'hang';
  const flush = archiver.flush(never);
  await world.sleep(100);
  archiver.stop();
  await expect(flush).rejects.toMatchObject({ code: 'aborted' });
  world.fault = () => undefined;
  await world.write(a);
  await archiver.flush(never);
  await world.write(a);
  const calls = world.calls.length;
  await world.sleep(40_000);
  expect(world.calls).toHaveLength(calls);
  expect(a.member.engine.log.group(a.ledger.id)!.neededAfter).toBe(Infinity);
  archiver.start();
  await world.until(() => archiver.lagMs === 0);
  expect(await world.restoredEffects()).toHaveLength(2);
});

test('a stopped member reaches the end of a backup only with the same last command', async (world) => {
  const a = await world.single();
  const archiver = world.archiver(a);
  await archiver.flush(never);
  await world.write(a, 3);
  await archiver.flush(never);
  archiver.stop();
  await a.member.close();
  const { tracks } = await readSegment(new Objects(a.archive), world.keys('log/').length);
  const end = tracks[0]!;
  expect(await directoryReaches(a.ports, [end])).toBe(true);
  for (const field of ['index', 'term', 'commandSum'] as const)
    expect(await directoryReaches(a.ports, [{ ...end, [field]: end[field] + 9 }]), field).toBe(
      false,
    );
  expect(await directoryReaches(a.ports, [{ ...end, name: 'other' }])).toBe(false);
});

for (const kind of ['running', 'stopped'] as const) {
  test(`an archive can be initialized from the backup of a ${kind} member`, async (world) => {
    const a = await world.single();
    await world.write(a, 3);
    const { appliedIndex: index } = a.member.engine.replica(a.ledger.id)!;
    if (kind === 'stopped') await a.member.close();
    const backup = kind === 'running' ? a.member.backup() : directoryBackup(a.ports);
    expect(await writeSnapshot(a.archive, backup)).toEqual([{ name: 'ledger', index }]);
    const b = await world.restored();
    await world.write(b);
    const archiver = world.archiver(b);
    await archiver.flush(never);
    archiver.stop();
    expect(await world.restoredEffects()).toHaveLength(4);
    expect(world.keys('snapshots/')).toHaveLength(1);
    await world.bucket.put('archive/x2/other', utf8('kept'));
    await deleteArchive(b.archive);
    expect([...world.bucket.objects.keys()]).toEqual(['archive/x2/other']);
    expect(await readArchive(b.archive)).toBeUndefined();
  });
}

test('takes a snapshot after a state machine migration, so that a restore does not need the old version', async (world) => {
  const first = machine({ state: { n: 0 }, commands: { old: (state) => ++state.n } });
  const add = (state: { total: number }) => ++state.total;
  const a = await world.host();
  const before = await world.open(a);
  await (await before.group('g', first)).commands.old();
  await world.archiver({ ...a, member: before }).flush(never);
  await before.close();
  const member = await world.open(a);
  const second = machine({
    version: 2,
    from: first,
    retired: ['n'],
    migrate: ({ n }, state) => {
      state.total = n;
    },
    state: { total: 0 },
    commands: { add },
  });
  const group = await member.group('g', second);
  const archiver = world.archiver({ ...a, member });
  await world.until(() => world.keys('snapshots/').length === 2);
  await group.commands.add();
  await archiver.flush(never);
  const b = await world.host();
  await world.restore(b);
  const alone = machine({ version: 2, state: { total: 0 }, commands: { add } });
  expect(await (await (await world.open(b)).group('g', alone)).commands.add()).toBe(3);
});

test('a snapshot that fills the link gives way to the final upload', async (world) => {
  const a = await world.single();
  const { bucket } = a.archive;
  let isSlow = false;
  let parts = 0;
  const crowded: Bucket = {
    ...bucket,
    async put(key, bytes, options) {
      if (!isSlow || !key.includes('parts/')) return bucket.put(key, bytes, options);
      parts++;
      await new Promise((resolve) => whenFired([options?.signal], resolve));
      parts--;
    },
    async swap(...args) {
      while (parts > 0) await world.sleep(50);
      return bucket.swap(...args);
    },
  };
  const archiver = world.archiver({ ...a, archive: { ...a.archive, bucket: crowded } }, 10_000);
  await archiver.flush(never);
  isSlow = true;
  await world.write(a);
  await world.until(() => parts > 0);
  await world.write(a);
  const deadline = new CancelController();
  void world.sleep(4_000).then(() => deadline.fire(undefined));
  await archiver.finish(deadline, 1_000);
  expect(await world.restoredEffects()).toHaveLength(2);
});
