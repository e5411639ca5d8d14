/**
 * Lets a push wake an idle worker of the same store. The worker's claim then follows the push within
 * the turn, so both share a log entry. It is an ordinary claim, for whichever item is next.
 */
import { has } from '../../base/prototypes.ts';
import type { ByteString } from '../../primitives/byte-string.ts';
import type { Changes } from '../../primitives/changes.ts';
import type { Push } from '../../primitives/queue/push.ts';
import { pushItem } from '../../primitives/queue/push-item.ts';
import { sendOrStart } from '../../primitives/workflow/send-or-start.ts';
import { invokeChild } from '../../primitives/workflow/workflow-steps.ts';
import type { Sized } from '../runtime/pending-bytes.ts';

export interface PushListener {
  /** Returns whether the worker has a slot for the item, and is claiming. */
  onPush(push: Push): boolean;
}

const noPushes: readonly Push[] = [];

export class IdleWorkers {
  /** The workers that have a long poll open, by queue. */
  readonly #polling = new Map<ByteString, Set<PushListener>>();

  add(queue: ByteString, worker: PushListener): void {
    this.#polling.set(queue, (this.#polling.get(queue) ?? new Set()).add(worker));
  }

  delete(queue: ByteString, worker: PushListener): void {
    const workers = this.#polling.get(queue);
    if (workers?.delete(worker) && workers.size === 0) this.#polling.delete(queue);
  }

  /** Call it for each native command. A worker that it wakes claims in a later microtask. */
  notice(command: Sized): void {
    if (this.#polling.size === 0) return;
    for (const push of pushesOf(command)) {
      const workers = this.#polling.get(push.queue);
      if (workers === undefined || (has(push, 'delayMs') && push.delayMs)) continue;
      for (const worker of workers) if (worker.onPush(push)) break;
    }
  }
}

function pushesOf({ rule: { name }, args }: Sized): readonly Push[] {
  if (name === pushItem.name) return [args as Push];
  if (name === sendOrStart.name) return [(args as { start: Push }).start];
  if (name === invokeChild.name) return [(args as { child: Push }).child];
  if (typeof args !== 'object' || args === null || !has(args, 'changes')) return noPushes;
  const changes = args.changes as Changes | undefined;
  return (changes !== undefined && has(changes, 'pushes') && changes.pushes) || noPushes;
}
