import { expect, vi } from 'vitest';
import { fails } from '../../../test/cluster/unit/patterns.ts';
import { type Rig, recordOf, test } from '../../../test/cluster/unit/rig.ts';
import { encodeIdentity } from '../../engine/log/identity.ts';
import { settled } from '../../ports/settled.ts';
import { ReplicaDirectory, readIdentity, requestBootstrap } from './directory.ts';

const identity = { clusterId: 7, memberId: 1, incarnation: 1, name: 'm1' };
const segment = 'log/0000000000000001.log';
const write = ({ ports }: Rig, path: string, bytes: Uint8Array = Uint8Array.of(1)) =>
  settled((done) => ports.disk.writeAtomically(path, bytes, done));
const list = ({ ports }: Rig, path: string) =>
  settled<readonly string[]>((done) => ports.disk.list(path, done));

/** A member's files, beside some of the application's. */
async function filled(rig: Rig) {
  const setAside = vi.fn(async (_: readonly string[]) => 'aside');
  const directory = await ReplicaDirectory.open({ ...rig.ports, setAside });
  for (const path of ['log', 'reserve'])
    await settled((done) => rig.ports.disk.makeDirectory(path, done));
  for (const path of ['kv-clock', 'notes', 'log/app.log', segment]) await write(rig, path);
  await write(rig, 'identity', encodeIdentity(identity));
  return { directory, setAside };
}

test('one replica at a time uses a directory', async (rig) => {
  const directory = await ReplicaDirectory.open(rig.ports);
  expect(await directory.read()).toEqual({ marker: {}, hasData: false });
  await fails(readIdentity(rig.ports, 'data'), "not-a-member: data holds no member's data");
  await fails(ReplicaDirectory.open(rig.ports), 'directory-locked');
  void directory.mark({ storeId: 's' });
  await directory.close();
  expect((await (await ReplicaDirectory.open(rig.ports)).read()).marker).toEqual({ storeId: 's' });
});

test('the marker says whether the member may be opened', async (rig) => {
  const { directory } = await filled(rig);
  expect(await directory.read()).toEqual({ marker: {}, identity, hasData: true });
  await directory.markSealed({ storeId: 's' });
  expect(await directory.read()).toEqual({
    marker: { storeId: 's', hasDiverged: false },
    identity,
    hasData: true,
  });
  const marker = { isObsolete: true, sealedTerm: 1 };
  void directory.mark(marker);
  expect(await directory.read()).toEqual({ marker, hasData: true });
  expect(await readIdentity(rig.ports, 'data')).toEqual(identity);
  await write(rig, 'cluster/state.json');
  await fails(directory.read(), 'identity-damaged: …is corrupt… path=cluster/state.json cause=');
  await write(rig, 'cluster/state.json', new Uint8Array(5_000));
  await expect(directory.read()).rejects.toThrow();
});

test("discarding deletes only the member's files", async (rig) => {
  const { directory, setAside } = await filled(rig);
  const remove = vi.spyOn(rig.ports.stores, 'remove');
  await directory.discard('s', recordOf({ replacedClusters: [6] }));
  expect([await list(rig, ''), await list(rig, 'log')]).toEqual([
    ['cluster', 'log', 'notes', 'reserve'],
    ['app.log'],
  ]);
  expect([remove.mock.calls.map(([path]) => path), setAside.mock.calls]).toEqual([
    ['store', 'stores'],
    [],
  ]);
  expect(await directory.read()).toEqual({
    marker: { storeId: 's', isObsolete: true },
    hasData: false,
  });
  await settled((done) => rig.ports.disk.lock('', done));
  await fails(directory.discard('s'), 'directory-locked');
});

test('a member that a restore has replaced is set aside, its identity last', async (rig) => {
  const { directory, setAside } = await filled(rig);
  directory.onSetAside = vi.fn();
  for (let count = 0; count < 2; count++)
    await directory.discard('s', recordOf({ replacedClusters: [7] }));
  expect(setAside).toHaveBeenCalledExactlyOnceWith([
    'first-view',
    'joining',
    'vote',
    'quarantine',
    'kv-clock',
    'log',
    segment,
    'snapshots',
    'identity',
  ]);
  expect(directory.onSetAside).toHaveBeenCalledWith('aside');
});

test('a bootstrap request and the bucket are written once', async (rig) => {
  const writes = vi.spyOn(rig.ports.disk, 'writeAtomically');
  for (let count = 0; count < 2; count++) await requestBootstrap(rig.ports);
  const directory = await ReplicaDirectory.open(rig.ports);
  expect([await directory.isBootstrapRequested(), await directory.readBucket()]).toEqual([
    true,
    undefined,
  ]);
  for (let count = 0; count < 2; count++) await directory.writeBucket('B');
  await directory.clearBootstrapRequest();
  expect([await directory.isBootstrapRequested(), await directory.readBucket()]).toEqual([
    false,
    'B',
  ]);
  expect(writes.mock.calls.map(([path]) => path)).toEqual([
    'cluster/bootstrap',
    'cluster/quorate-bucket',
  ]);
  await write(rig, 'identity');
  await fails(
    requestBootstrap(rig.ports),
    'file-exists: the directory holds the data of a cluster',
  );
});
