/** Sending snapshots, and when a machine's state must not be saved. */

import { describe, expect, it, vi } from 'vitest';
import { contextOf } from '../../../test/engine/context.ts';
import { DiskModel } from '../../../test/engine/disk-model.ts';
import { ByteReader } from '../../base/binary.ts';
import { knownFeatures } from '../../base/features.ts';
import { emptyConfiguration } from '../../raft/configuration.ts';
import { emptyBytes } from '../../raft/entry.ts';
import { callKinds } from '../call-kinds.ts';
import type { Replica } from '../group/replica.ts';
import { SYSTEM_GROUP } from '../ids.ts';
import { snapshotDirectory } from '../log/format.ts';
import { SnapshotWork } from './snapshot-work.ts';
import { SnapshotWriter } from './snapshot-writer.ts';

/** A replica that is due for a snapshot of these chunks. */
function replicaWith(chunks: readonly Uint8Array[]): Replica {
  return {
    id: 4,
    machine: { snapshot: () => chunks.values() },
    state: { encode: () => [].values() },
    configuration: emptyConfiguration,
    appliedIndex: 9,
    appliedTerm: 2,
    bytesSinceSnapshot: 2 ** 30,
    snapshotBegun: () => {},
  } as unknown as Replica;
}

describe('a snapshot for a disconnected member', () => {
  it('fails at once, and does not block a second attempt to send it', () => {
    const context = contextOf(new DiskModel());
    const work = new SnapshotWork(context);
    const snapshot = { index: 9, term: 2, configuration: emptyConfiguration, data: emptyBytes };
    const message = { type: 'snapshot', from: 1, to: 2, term: 3, snapshot } as const;
    expect(work.send(4, message)).toBe(true);
    expect(work.send(4, message)).toBe(true);
    // Each attempt fails immediately.
    const failures = context
      .takeEffects()
      .filter((effect) => effect.type === 'log' && effect.level === 'warn');
    expect(failures).toHaveLength(2);
  });
});

describe("the last request of a busy store's transfer", () => {
  it.each([
    ['has only the fields that released members know', [], [4, 2, 9, 3]],
    ['allows pauses once every member supports that', knownFeatures, [4, 2, 9, 3, 200_000]],
  ])('%s', (_, features, expected) => {
    const model = new DiskModel();
    const context = contextOf(model);
    const { disk, clusterId, replicas } = context;
    const snapshot = { index: 9, term: 2, configuration: emptyConfiguration, data: emptyBytes };
    new SnapshotWriter(disk, { ...snapshot, clusterId, group: 4 }).finish(() => {});
    model.settle(disk);
    const replica = Object.assign(replicaWith([]), { step: () => {} });
    Object.assign(replica.machine, { kept: {} });
    Object.assign(replica.state, { features: new Set(features) });
    replicas.set(4, replica).set(SYSTEM_GROUP, replica);
    const fields: number[] = [];
    vi.spyOn(context, 'call').mockImplementation((_to, kind, payload, done) => {
      if (kind !== callKinds.snapshotEnd) return done({ ok: true, value: Uint8Array.of(0) });
      for (const reader = new ByteReader(payload); reader.remaining > 0; )
        fields.push(reader.number());
    });
    new SnapshotWork(context).send(4, { type: 'snapshot', from: 1, to: 2, term: 3, snapshot });
    Object.assign(replica, { appliedIndex: 100 });
    model.settle(disk);
    expect(fields).toEqual(expected);
  });
});

describe('a machine that is installing a snapshot', () => {
  it('is not checkpointed, because its applied index still refers to the previous state', () => {
    const saved: string[] = [];
    const kept = {
      mark: () => undefined,
      pressure: () => 'full',
      flush: () => saved.push('store'),
    };
    const snapshot = (): Iterator<Uint8Array, void> => {
      saved.push('file');
      return [][Symbol.iterator]();
    };
    const work = new SnapshotWork(contextOf(new DiskModel()));
    for (const machine of [{ kept, snapshot }, { snapshot }]) {
      const info = { id: 4, machine, appliedIndex: 0, bytesSinceSnapshot: 2 ** 30 };
      work.endOfTurn([{ ...info, isInstalling: true } as unknown as Replica]);
      expect(saved).toEqual([]);
    }
  });
});

describe('a snapshot that is being created', () => {
  it('waits for a timer after each chunk of a store, while the log is busy', () => {
    const context = contextOf(new DiskModel());
    const work = new SnapshotWork(context);
    const replica = replicaWith([1, 2, 3].map((byte) => Uint8Array.of(byte)));
    Object.assign(replica, { bytesSinceSnapshot: 0, appliedIndex: 0 });
    Object.assign(replica.machine, { kept: { mark: () => undefined } });
    context.log.openGroup(replica.id).snapshotWanted = true;
    work.endOfTurn([replica]);
    expect(work.canWrite).toBe(true);
    Object.assign(replica, { appliedIndex: 100 });
    work.tick();
    work.endOfTurn([]);
    expect(work.canWrite).toBe(false);
    for (const effect of context.takeEffects())
      if (effect.type === 'remind') context.timerElapsed(effect.timer);
    expect([work.canWrite, context.takeEffects()]).toEqual([true, [{ type: 'turn' }]]);
  });

  it('requests no event-loop turns while it waits for the disk', () => {
    const model = new DiskModel();
    const context = contextOf(model);
    const work = new SnapshotWork(context);
    const chunks = Array.from({ length: 20 }, () => new Uint8Array(2 ** 18));
    work.endOfTurn([replicaWith(chunks)]);
    let turns = 1;
    while (work.making.size > 0) {
      for (; work.canWrite && turns < 1_000; turns++) work.endOfTurn([]);
      expect(turns).toBeLessThanOrEqual(chunks.length + 1);
      model.settle(context.disk);
    }
    expect(model.perform({ type: 'list', path: snapshotDirectory })).toHaveLength(1);
  });
});

describe('a group that is removed during a snapshot', () => {
  it.each([
    ['being written', 1],
    ['being synced and renamed', 2],
  ])('leaves no snapshot file behind if the file is %s at that moment', (_, turns) => {
    const model = new DiskModel();
    const context = contextOf(model);
    const work = new SnapshotWork(context);
    const replica = replicaWith([Uint8Array.of(1)]);
    for (let turn = 0; turn < turns; turn++) work.endOfTurn([replica]);
    expect(work.making.get(replica)?.finishing).toBe(turns === 2);
    work.remove(4, replica, () => {});
    model.settle(context.disk);
    expect(model.perform({ type: 'list', path: snapshotDirectory })).toEqual([]);
  });
});
