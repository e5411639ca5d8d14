/** Sending snapshots, and when a machine's state must not be saved. */

import { describe, expect, it } from 'vitest';
import { contextOf } from '../../../test/engine/context.ts';
import { DiskModel } from '../../../test/engine/disk-model.ts';
import { emptyConfiguration } from '../../raft/configuration.ts';
import { emptyBytes } from '../../raft/entry.ts';
import type { Replica } from '../group/replica.ts';
import { snapshotDirectory } from '../log/format.ts';
import { SnapshotWork } from './snapshot-work.ts';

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
  it('waits for a timer after each chunk of a store, while the group is busy and its log is short', () => {
    const context = contextOf(new DiskModel());
    const work = new SnapshotWork(context);
    const replica = replicaWith([1, 2, 3, 4].map((byte) => Uint8Array.of(byte)));
    Object.assign(replica, { bytesSinceSnapshot: 0, appliedIndex: 0 });
    Object.assign(replica.machine, { kept: { mark: () => undefined } });
    context.log.openGroup(replica.id).snapshotWanted = true;
    work.endOfTurn([replica]);
    for (const busy of [
      { appliedIndex: 10 * context.settings.keptEntries },
      { appliedIndex: 100 },
    ]) {
      expect(work.canWrite).toBe(true);
      Object.assign(replica, { ...busy, isBusy: true });
      work.endOfTurn([]);
    }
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
