/**
 * Reading the continuous backup (archive): point-in-time restores, corruption, encryption and
 * formats.
 */
import { expect } from 'vitest';
import { CancelController } from '../../../src/base/cancel-signal.ts';
import { writeUint32 } from '../../../src/base/fixed-numbers.ts';
import { joinBytes } from '../../../src/base/join-bytes.ts';
import { xxhash32Of } from '../../../src/base/xxhash32.ts';
import type { Archive } from '../../../src/member/archive/archive.ts';
import { readArchive, writeSnapshot } from '../../../src/member/archive/read-archive.ts';
import { type BackupSource, inspectBackup } from '../../../src/member/backup/backup-source.ts';
import { restoreMemberOn } from '../../../src/member/backup/restored-directory.ts';
import { Ledger } from '../../member/world/ledger.ts';
import { type ArchiveWorld, never, test } from '../rigs/archive-world.ts';

async function bytesOf(source: BackupSource): Promise<Uint8Array> {
  const chunks: Uint8Array[] = [];
  for await (const bytes of source.read()) chunks.push(bytes);
  return joinBytes(chunks);
}

async function download(archive: Archive): Promise<Uint8Array> {
  return bytesOf((await readArchive(archive))!.source);
}

/** An archive with a snapshot and three writes in separate segments. */
async function filled(world: ArchiveWorld, keys: readonly string[] = []) {
  const a = await world.single(keys);
  const archiver = world.archiver(a);
  await archiver.flush(never);
  for (let count = 0; count < 3; count++) {
    await world.write(a, 1, 'confidential');
    await archiver.flush(never);
  }
  archiver.stop();
  return a;
}

/** Changes an object and corrects its checksum. */
async function rewrite(world: ArchiveWorld, key: string, change: (bytes: Uint8Array) => void) {
  const { bytes } = (await world.bucket.get(key))!;
  change(bytes);
  writeUint32(bytes, bytes.length - 4, xxhash32Of(bytes.subarray(0, -4)));
  await world.bucket.put(key, bytes);
}

test('restores to a point in time, even one inside a log segment or before the newest snapshot', async (world) => {
  const a = await world.single();
  const { clock, crypto } = a.ports;
  const beforeMs = clock.wallMs() - 1;
  const archiver = world.archiver(a);
  await archiver.flush(never);
  const times: number[] = [];
  for (let count = 0; count < 4; count++) {
    if (count === 3) await a.member.group('later', new Ledger());
    await world.write(a);
    times.push(clock.wallMs());
    await world.sleep(5);
  }
  await archiver.flush(never);
  const { ledger, found } = await world.restored({ atMs: times[1]!, restores: 1 });
  expect(ledger.machine.effects).toEqual(a.ledger.machine.effects.slice(0, 2));
  expect(ledger.leadership.term).toBeGreaterThan(20);
  expect(found.groups.map(({ name }) => name)).toEqual(['ledger']);
  expect(found.timeMs).toBeGreaterThan(times[0]!);
  expect(found.timeMs).toBeLessThanOrEqual(times[1]!);
  expect(await bytesOf(found.source)).toEqual(await bytesOf(found.source));
  const { groups } = await inspectBackup(found.source, crypto.createSha256());
  expect(groups).toMatchObject(found.groups);
  const copy = await world.host();
  await restoreMemberOn(copy.ports, { from: { read: found.source.read }, name: copy.name });
  expect((await world.withLedger(copy)).ledger.machine.effects).toEqual(ledger.machine.effects);
  expect((await readArchive(a.archive, { atMs: clock.wallMs() }))!.groups).toHaveLength(2);
  await expect(readArchive(a.archive, { atMs: beforeMs })).rejects.toMatchObject({
    code: 'out-of-range',
    message: expect.stringMatching(/it covers 2\S+Z to 2\S+Z/),
  });
  await expect(readArchive(a.archive, { atMs: Number.NaN })).rejects.toThrow('Unix time');
});

test('reports every missing, truncated, corrupt or misplaced object', async (world) => {
  const { archive } = await filled(world);
  const { objects } = world.bucket;
  const whole = await download(archive);
  const [first, ...segments] = world.keys('log/');
  for (const key of [...segments, ...world.keys('parts/'), ...world.keys('snapshots/')]) {
    const object = objects.get(key)!;
    const flipped = object.bytes.map((byte, at, { length }) => (at === length - 9 ? ~byte : byte));
    const harmed = [
      object.bytes.slice(0, -1),
      new Uint8Array(0),
      flipped,
      objects.get(first!)!.bytes,
    ];
    // Deleting the last segment is not tested: the archive alone cannot reveal that loss.
    for (const bytes of key === segments.at(-1) ? harmed : [...harmed, undefined]) {
      if (bytes === undefined) objects.delete(key);
      else objects.set(key, { ...object, bytes });
      await expect(download(archive), key).rejects.toMatchObject({ code: 'backup-damaged' });
    }
    objects.set(key, object);
  }
  expect(await download(archive)).toEqual(whole);
  await rewrite(world, segments.at(-1)!, (bytes) => bytes.fill(2, 4, 5));
  await expect(download(archive)).rejects.toMatchObject({ code: 'format-too-new' });
});

test('replaces a damaged archive with a new snapshot', async (world) => {
  const a = await filled(world);
  const harms = [
    () => world.bucket.put(world.keys('log/').at(-1)!, new Uint8Array(9)),
    () => world.bucket.delete(world.keys('log/').at(-2)!),
    () => world.bucket.delete(world.keys('snapshots/').at(-1)!),
  ];
  for (const harm of harms) {
    await harm();
    const archiver = world.archiver(a);
    await archiver.flush(never);
    await download(a.archive);
    await world.write(a);
    await archiver.flush(never);
    archiver.stop();
  }
  expect(world.lines.filter(({ level }) => level === 'error')).toHaveLength(3);
  expect(await world.restoredEffects()).toHaveLength(6);
});

test('reports bucket errors instead of an empty archive, and rejects a truncated snapshot upload', async (world) => {
  const a = await filled(world);
  for (const failing of ['list', 'get']) {
    world.fault = ({ method }) => (method === failing ? 'refuse' : undefined);
    await expect(readArchive(a.archive)).rejects.toThrow('bucket is down');
  }
  world.fault = () => 'hang';
  const signal = new CancelController();
  const reading = readArchive(a.archive, { signal });
  signal.fire(undefined);
  await expect(reading).rejects.toMatchObject({ code: 'aborted' });
  world.fault = () => undefined;
  const whole = await download(a.archive);
  async function* truncated() {
    yield whole.subarray(0, -1);
  }
  const damage = { code: 'backup-damaged' };
  await expect(writeSnapshot(a.archive, truncated())).rejects.toMatchObject(damage);
  expect(await download(a.archive)).toEqual(whole);
  await expect(readArchive({ ...a.archive, id: '../x' })).rejects.toThrow('the archive id');
});

test('supports enabling encryption and rotating keys, and reports a missing or wrong key', async (world) => {
  const a = await filled(world);
  const using = (...keys: string[]): Archive => ({ ...a.archive, keys });
  const plain = new Set(world.keys(''));
  for (const archive of [using('one'), using('two', 'one')]) {
    const archiver = world.archiver({ ...a, archive });
    const snapshots = world.keys('snapshots/').length;
    await world.write(a, 1, 'confidential');
    await world.until(() => world.keys('snapshots/').length > snapshots);
    await archiver.flush(never);
    archiver.stop();
  }
  const readable = world
    .keys('')
    .filter((key) =>
      new TextDecoder().decode(world.bucket.objects.get(key)!.bytes).includes('confidential'),
    );
  expect(readable).toHaveLength(3);
  expect(readable.filter((key) => !plain.has(key))).toEqual([]);
  expect(await world.restoredEffects({ keys: ['other', 'two'] })).toHaveLength(5);
  await expect(readArchive(using())).rejects.toThrow('no encryption key is configured');
  await expect(readArchive(using('one'))).rejects.toMatchObject({
    code: 'wrong-secret',
    message: expect.stringContaining('not among the configured encryption keys'),
  });
  await rewrite(world, world.keys('log/').at(-1)!, (bytes) => bytes.fill(0, -30, -20));
  await expect(readArchive(using('two'))).rejects.toThrow('fails authentication');
});
