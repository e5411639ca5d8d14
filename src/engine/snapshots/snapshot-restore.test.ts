/** Which error is reported when a machine fails to restore a snapshot. */
import { describe, expect, it } from 'vitest';
import { DiskModel } from '../../../test/engine/disk-model.ts';
import { type ErrorCode, QuorateError } from '../../base/errors.ts';
import { emptyConfiguration } from '../../raft/configuration.ts';
import type { Machine, MachineRestore } from '../group/machine.ts';
import { GroupState } from '../group/state.ts';
import { DiskRequests } from '../log/disk-requests.ts';
import { restoreFile } from './snapshot-restore.ts';
import { SnapshotWriter } from './snapshot-writer.ts';

const metadata = { clusterId: 7, group: 3, index: 20, term: 2, configuration: emptyConfiguration };

const sound: MachineRestore = {
  chunk: () => {},
  drain: (done) => done(null),
  finish: () => {},
};

/** Restores a snapshot into a machine that behaves like `restore`, and returns any error. */
function restoring(
  restore: Partial<MachineRestore>,
  turns: (() => void)[] = [],
): QuorateError | undefined {
  const model = new DiskModel();
  const disk = new DiskRequests();
  const writer = new SnapshotWriter(disk, metadata);
  writer.write(Uint8Array.of(1, 2, 3));
  writer.finish((error) => expect(error).toBeNull());
  model.settle(disk);
  const machine = { restore: () => ({ ...sound, ...restore }) } as Partial<Machine> as Machine;
  const ends: (QuorateError | undefined)[] = [];
  const context = { disk, wake: () => void turns.push(() => model.settle(disk)) };
  restoreFile(context, metadata, { machine, state: new GroupState() }, (error) => ends.push(error));
  model.settle(disk);
  while (turns.length > 0) turns.shift()!();
  expect(ends).toHaveLength(1);
  return ends[0];
}

it('a restore continues as soon as the store has drained, without waiting for a tick', () => {
  const turns: (() => void)[] = [];
  expect(restoring({ drain: (done) => turns.push(() => done(null)) }, turns)).toBeUndefined();
});

function failing(error: Error): () => never {
  return () => {
    throw error;
  };
}

describe('a failed restore', () => {
  it('reports store errors unchanged', () => {
    expect(restoring({})).toBeUndefined();
    for (const code of ['disk-failed', 'disk-full', 'store-damaged'] satisfies ErrorCode[]) {
      const error = new QuorateError(code, 'the store fails');
      expect(restoring({ chunk: failing(error) })).toBe(error);
      expect(restoring({ drain: (done) => done(error) })).toBe(error);
      expect(restoring({ finish: failing(error) })).toBe(error);
    }
  });

  it('reports format-too-new unchanged', () => {
    const error = new QuorateError('format-too-new', 'a snapshot of a later release');
    expect(restoring({ chunk: failing(error) })).toBe(error);
  });

  it('reports other errors as machine-failed, with the cause', () => {
    const cause = new TypeError('no such field');
    const refusal = new QuorateError('invalid-input', 'not like this');
    expect(restoring({ chunk: failing(cause) })).toMatchObject({ code: 'machine-failed', cause });
    expect(restoring({ finish: failing(refusal) })).toMatchObject({
      code: 'machine-failed',
      cause: refusal,
    });
  });
});
