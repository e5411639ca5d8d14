import { expect, it, vi } from 'vitest';
import { DiskModel } from '../../../test/engine/disk-model.ts';
import { QuorateError } from '../../base/errors.ts';
import { emptyConfiguration } from '../../raft/configuration.ts';
import { emptyBytes } from '../../raft/entry.ts';
import { callKinds } from '../call-kinds.ts';
import { DiskRequests } from '../log/disk-requests.ts';
import type { CallResult } from '../peers/calls.ts';
import { type SnapshotMetadata, snapshotPath } from './snapshot-format.ts';
import { SnapshotReceive, SnapshotSend } from './snapshot-transfer.ts';
import { SnapshotWriter } from './snapshot-writer.ts';

const configuration = { ...emptyConfiguration, voters: [1, 2] };
const metadata: SnapshotMetadata = {
  clusterId: 77,
  group: 3,
  index: 1000,
  term: 12,
  configuration,
};
const path = snapshotPath(metadata.group, metadata.index);

/** A leader's disk with a snapshot on it. */
function leader(): { model: DiskModel; disk: DiskRequests } {
  const [model, disk] = [new DiskModel(), new DiskRequests()];
  const writer = new SnapshotWriter(disk, metadata);
  writer.write(new Uint8Array(300_000).fill(7));
  writer.finish(() => {});
  model.settle(disk);
  return { model, disk };
}

it('a received snapshot file stays intact when the leader starts resending it while it is being synced and renamed', () => {
  const { model: theirs, disk: sending } = leader();
  const [model, disk] = [new DiskModel(), new DiskRequests()];
  const receive = new SnapshotReceive(disk, metadata.clusterId);
  const received: number[] = [];
  /** Sends the snapshot. The second attempt delivers only `begin` and the first frame. */
  const send = (time: number): void => {
    let pieces = 0;
    const { term, index } = metadata;
    const snapshot = { term, index, configuration, data: emptyBytes };
    const transfer = new SnapshotSend({
      disk: sending,
      group: metadata.group,
      message: { type: 'snapshot', from: 1, to: 2, term, snapshot },
      call(kind, payload, answer) {
        if (kind === callKinds.snapshotBegin) receive.begin(payload, answer);
        else if (kind === callKinds.snapshotPiece) {
          if (time === 1 || pieces++ === 0) receive.serveChunk(payload, answer);
        } else {
          receive.end(payload, answer, (group) => received.push(group));
          // Another leader starts a transfer before the first one is durable.
          send(2);
        }
      },
      ended: () => {},
    });
    transfer.begin();
    transfer.refill(2 ** 30);
  };
  send(1);
  for (let round = 0; round < 100; round++) {
    theirs.settle(sending);
    model.settle(disk);
    receive.releaseHeld();
  }
  expect(received).toEqual([metadata.group]);
  expect(Buffer.compare(model.content(path), theirs.content(path))).toBe(0);
  expect([...model.names.keys()].sort()).toEqual([path, `${path}.part`]);
});

it('a transfer reads one frame ahead, and ends once if it fails during that read', () => {
  const { model, disk } = leader();
  const { term, index } = metadata;
  const snapshot = { term, index, configuration, data: emptyBytes };
  const responders: ((result: CallResult) => void)[] = [];
  const ends: unknown[] = [];
  const transfer = new SnapshotSend({
    disk,
    group: metadata.group,
    message: { type: 'snapshot', from: 1, to: 2, term, snapshot },
    call: (_kind, _payload, respond) => void responders.push(respond),
    ended: (error) => void ends.push(error),
  });
  transfer.begin();
  responders[0]!({ ok: true, value: Uint8Array.of(0) });
  model.settle(disk);
  expect(responders).toHaveLength(2);
  // The second frame goes out without a disk read in between.
  responders[1]!({ ok: true, value: emptyBytes });
  const error = new QuorateError('timeout', 'no response');
  responders[2]!({ ok: false, error });
  model.settle(disk);
  transfer.refill(2 ** 30);
  expect([responders.length, ends]).toEqual([3, [error]]);
});

it('writes and sends a snapshot of any length through a few buffers', () => {
  const [theirs, sending] = [new DiskModel(), new DiskRequests()];
  const run = vi.spyOn(sending, 'run');
  const writer = new SnapshotWriter(sending, metadata);
  for (let at = 0; at < 60; at++) {
    writer.write(new Uint8Array(20_000).fill(at));
    if (at % 3 === 0) theirs.settle(sending);
  }
  writer.finish(() => {});
  theirs.settle(sending);
  const parts = run.mock.calls.flatMap(([task]) => (task.type === 'write' ? task.buffers : []));

  const [model, disk] = [new DiskModel(), new DiskRequests()];
  const receive = new SnapshotReceive(disk, metadata.clusterId);
  const { group, term, index } = metadata;
  const snapshot = { term, index, configuration, data: emptyBytes };
  const ended = vi.fn();
  const transfer = new SnapshotSend({
    disk: sending,
    group,
    message: { type: 'snapshot', from: 1, to: 2, term, snapshot },
    call(kind, payload, answer) {
      parts.push(payload);
      if (kind === callKinds.snapshotBegin) receive.begin(payload, answer);
      else if (kind === callKinds.snapshotPiece) receive.serveChunk(payload, answer);
      else receive.end(payload, answer, () => {});
    },
    ended,
  });
  transfer.begin();
  transfer.refill(2 ** 30);
  for (let round = 0; round < 10; round++) {
    theirs.settle(sending);
    model.settle(disk);
    receive.releaseHeld();
  }
  expect(ended.mock.calls).toEqual([[null]]);
  expect(Buffer.compare(model.content(path), theirs.content(path))).toBe(0);
  expect(new Set(parts.map(({ buffer }) => buffer)).size).toBeLessThan(12);
});
