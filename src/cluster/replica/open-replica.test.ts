import { expect } from 'vitest';
import { tls } from '../../../test/cluster/unit/parts.ts';
import { fails, like, textOf } from '../../../test/cluster/unit/patterns.ts';
import { cases, down, type Rig, test } from '../../../test/cluster/unit/rig.ts';
import type { ClusterOptions } from '../options.ts';
import { ReplicaDirectory } from './directory.ts';
import { KnownHistory } from './history.ts';
import { Lifecycle } from './lifecycle.ts';
import { type ClusterPorts, openManagedMember, openReplica } from './open-replica.ts';

const tuning = { log: { segmentBytes: 2 ** 16, firstSegmentBytes: 2 ** 16, reserveBytes: 0 } };
const insecure = 'insecure-listener: `cluster` needs the same `secret`';
const peers = [
  { name: 'a', address: '10.0.0.1:1' },
  { name: 'b', address: '127.0.0.1:1' },
];

// The bucket is a directory, unless its name starts with `s3`.
cases<[object, string]>(
  'a replica with %s',
  {
    'a secret': [{ secret: 'shared' }, 'opens'],
    TLS: [{ tls }, 'opens'],
    neither: [{}, 'generates a secret'],
    'neither, and S3': [{ cluster: { bucket: 's3' } }, insecure],
    'neither, and DNS': [{ cluster: { dns: 'web' } }, insecure],
    'neither, and a public address': [{ listen: '10.0.0.1:1' }, insecure],
    'neither, and a second, public address': [{ listenAlso: ['10.0.0.1:1'] }, insecure],
    'neither, and a public address in `peers`': [{ name: 'a', peers }, insecure],
    'neither, and a local address in `peers`': [{ name: 'b', peers }, 'opens'],
    'neither, and `join`': [{ join: [] }, 'opens'],
    'an empty secret': [{ secret: '' }, 'invalid-config: …secret'],
    'an empty name': [{ name: '' }, 'invalid-config: name is "": it must be non-empty text'],
    'a number as its name': [{ name: 1 }, 'invalid-config: name is 1'],
  },
  async (rig, options, outcome) => {
    const ports: ClusterPorts = {
      ...rig.ports,
      openBucket: async (name) => ({
        bucket: rig.memory,
        location: 'B',
        isDirectory: name !== 's3',
      }),
    };
    const opening = openReplica(
      ports,
      { dataDir: '', cluster: { bucket: 'B' }, ...options },
      {
        tuning,
        stop: rig.stop,
        onConnection: undefined,
        history: new KnownHistory(),
        life: new Lifecycle(),
      },
    );
    expect(
      await opening.then(
        () => (rig.memory.objects.has('secret') ? 'generates a secret' : 'opens'),
        textOf,
      ),
    ).toEqual(like(outcome));
  },
);

function open(rig: Rig, cluster: ClusterOptions = {}, signal?: AbortSignal) {
  const { bucket } = rig.records.access.opened;
  return openManagedMember(
    rig.ports,
    { dataDir: '', secret: 'shared', cluster: { bucket, ...cluster }, ...(signal && { signal }) },
    tuning,
  );
}

test('a member is no client, and does not recover', async (rig) => {
  await fails(
    open(rig, { role: 'client' }),
    'invalid-config: cluster.role is "client"…use connect()',
  );
  await fails(
    open(rig, { recover: 'auto' }),
    'invalid-config: cluster.recover is "auto"…only openStore()',
  );
  await fails(open(rig, { voters: 0 }), 'invalid-config: cluster.voters');
});

test('the signal ends a start, or closes the member, and the directory is released', async (rig) => {
  const [early, late] = [new AbortController(), new AbortController()];
  rig.on('', () => rig.record?.claim && (early.abort('stopped') ?? down()));
  await fails(open(rig, { leaveTimeoutMs: 0 }, early.signal), 'stopped');
  rig.heal();
  const member = await open(rig, {}, late.signal);
  expect([member.name, rig.record!.state]).toEqual([like('replica-'), 'running']);
  late.abort();
  await member.closed;
  const directory = await ReplicaDirectory.open(rig.ports);
  const { marker } = await directory.read();
  expect([rig.record!.state, marker.hasDiverged]).toEqual(['sealed', false]);
  await directory.mark({ ...marker, sealedTerm: 1 });
  expect((await directory.read()).marker.hasDiverged).toBe(true);
});
