/**
 * Restores machine and engine state from a snapshot file, or from the message that carries a
 * group's initial state.
 */
import { type ErrorCode, QuorateError } from '../../base/errors.ts';
import { joinBytes } from '../../base/join-bytes.ts';
import { has } from '../../base/prototypes.ts';
import type { Snapshot } from '../../raft/entry.ts';
import type { Context } from '../context.ts';
import type { Machine, MachineRestore } from '../group/machine.ts';
import type { GroupState } from '../group/state.ts';
import { type SnapshotMetadata, snapshotPath } from './snapshot-format.ts';
import { readBytesMax, SnapshotReader } from './snapshot-reader.ts';

/** The machine and engine state that a snapshot is restored into. */
export interface RestoreTarget {
  readonly machine: Machine;
  readonly state: GroupState;
}

/**
 * Restores a snapshot file into a machine. Fails with the error of the disk or the machine's store,
 * or with `machine-failed` if the machine cannot restore it.
 */
export function restoreFile(
  { disk, wake }: Pick<Context, 'disk' | 'wake'>,
  { group, index }: Pick<SnapshotMetadata, 'group' | 'index'>,
  target: RestoreTarget,
  then: (error: QuorateError | undefined) => void,
): void {
  const restore = new Restoring(target);
  const reader = new SnapshotReader(disk, snapshotPath(group, index));
  const into = restore.borrows ? new Uint8Array(readBytesMax) : undefined;
  const next = (): void => {
    reader.next((frame) => {
      if (frame instanceof QuorateError) return then(frame);
      if (frame.kind === 'engine') restore.engine(frame.content);
      if (frame.kind === 'chunk') restore.chunk(frame.content);
      if (!reader.ended) return restore.drain(resume);
      reader.close();
      then(restore.finish());
    }, into);
  };
  // Also wake the engine: the store calls back outside an engine event, so the next read would
  // otherwise wait for a tick.
  const resume = (): void => {
    next();
    wake();
  };
  next();
}

/** Restores a group's initial state, which is either carried in the message or empty. */
export function restoreBeginning(
  target: RestoreTarget,
  { data }: Snapshot,
): QuorateError | undefined {
  target.state.clear();
  if (data.length === 0) return undefined;
  const restore = new Restoring(target);
  restore.chunk(data);
  return restore.finish();
}

/** Restores a machine, and records the first error. */
class Restoring {
  readonly #target: RestoreTarget;
  readonly #restore: MachineRestore;
  #engine: Uint8Array[] = [];
  #failed: QuorateError | undefined;

  constructor(target: RestoreTarget) {
    this.#target = target;
    this.#restore = target.machine.restore();
  }

  /** Whether one buffer can serve for all chunks. */
  get borrows(): boolean {
    return has(this.#restore, 'borrowedChunk') && this.#restore.borrowedChunk !== undefined;
  }

  /** Buffers a chunk of engine state, which `finish` decodes. */
  engine(bytes: Uint8Array): void {
    this.#engine.push(new Uint8Array(bytes));
  }

  chunk(bytes: Uint8Array): void {
    this.#try(() =>
      this.borrows ? this.#restore.borrowedChunk!(bytes) : this.#restore.chunk(bytes),
    );
  }

  /** Calls `then` when the machine can accept more data, or its store has failed. */
  drain(then: () => void): void {
    if (this.#restore.drain === undefined || this.#failed !== undefined) return then();
    this.#restore.drain((error) => {
      this.#failed ??= error ?? undefined;
      then();
    });
  }

  finish(): QuorateError | undefined {
    const { state } = this.#target;
    this.#try(() => {
      state.clear();
      if (this.#engine.length > 0) state.decode(joinBytes(this.#engine));
      this.#restore.finish();
    });
    return this.#failed;
  }

  #try(action: () => void): void {
    if (this.#failed !== undefined) return;
    try {
      action();
    } catch (error) {
      this.#failed = restoreError(error);
    }
  }
}

/** Errors that can fail a restore without a bug in the machine. */
const othersFaults: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  // A different version of the program can restore the snapshot.
  'machine-too-old',
  'machine-too-new',
  'wrong-machine',
  'version-mismatch',
  'format-too-new',
  // Errors from the machine's store.
  'disk-failed',
  'disk-full',
  'store-damaged',
]);

function restoreError(error: unknown): QuorateError {
  if (error instanceof QuorateError && othersFaults.has(error.code)) return error;
  const message = 'the state machine failed to restore its snapshot';
  return new QuorateError('machine-failed', message, { cause: error });
}
