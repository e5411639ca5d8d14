/**
 * Issues disk operations and matches their results to callbacks by id. Each member has one
 * instance, shared by the log, snapshots and other components.
 */

import { assert } from '../../base/assert.ts';
import { ChurnMap } from '../../base/churn-map.ts';
import { QuorateError } from '../../base/errors.ts';
import { has } from '../../base/prototypes.ts';
import type { FileInfo, Space } from '../../ports/disk.ts';
import type { DiskOperation, DiskResult, DiskTask } from './disk-operation.ts';

type Continuation = (result: DiskResult) => void;

export class DiskRequests {
  #lastId = 0;
  #outgoing: DiskOperation[] = [];
  readonly #waiting = new ChurnMap<number, Continuation>();

  /** Queues a task. `then` is called with its result from within {@link complete}. */
  enqueue(task: DiskTask, then: Continuation): void {
    const id = ++this.#lastId;
    this.#waiting.set(id, then);
    this.#outgoing.push({ id, task });
  }

  /** {@link enqueue} for a task that returns nothing. */
  run(task: DiskTask, then: (error: QuorateError | null) => void): void {
    this.enqueue(task, (result) => then(result instanceof QuorateError ? result : null));
  }

  /** {@link enqueue} for bytes. */
  bytes(task: DiskTask, then: (result: Uint8Array | QuorateError) => void): void {
    this.enqueue(task, (result) => {
      assert(
        result instanceof Uint8Array || result instanceof QuorateError,
        'the disk operation did not return bytes',
      );
      then(result);
    });
  }

  /** {@link enqueue} for the names in a directory. */
  names(path: string, then: (result: readonly string[] | QuorateError) => void): void {
    this.enqueue({ type: 'list', path }, (result) => {
      assert(
        Array.isArray(result) || result instanceof QuorateError,
        'the disk operation did not return a directory listing',
      );
      then(result);
    });
  }

  /** {@link enqueue} for a file's metadata. */
  facts(path: string, then: (result: FileInfo | QuorateError) => void): void {
    this.enqueue({ type: 'stat', path }, (result) => {
      if (!(result instanceof QuorateError)) {
        assert(
          result !== null && has(result, 'kind'),
          'the disk operation did not return file metadata',
        );
      }
      then(result);
    });
  }

  /** {@link enqueue} for the space on the volume. */
  space(then: (result: Space | QuorateError) => void): void {
    this.enqueue({ type: 'space' }, (result) => {
      if (!(result instanceof QuorateError)) {
        assert(
          result !== null && has(result, 'freeBytes'),
          'the disk operation did not return the free space',
        );
      }
      then(result);
    });
  }

  /** Runs tasks sequentially, and stops at the first failure. */
  inOrder(tasks: readonly DiskTask[], then: (error: QuorateError | null) => void): void {
    const [first, ...rest] = tasks;
    if (first === undefined) {
      then(null);
      return;
    }
    this.run(first, (error) => {
      if (error === null) this.inOrder(rest, then);
      else then(error);
    });
  }

  /** Returns the operations queued since the last call, in order. */
  take(): readonly DiskOperation[] {
    const taken = this.#outgoing;
    if (taken.length > 0) this.#outgoing = [];
    return taken;
  }

  /** Reports an operation's result. Must be called once per operation. */
  complete(id: number, result: DiskResult): void {
    const continuation = this.#waiting.take(id);
    assert(continuation !== undefined, () => `disk operation ${id} is not in flight`);
    continuation(result);
  }
}
