/**
 * A worker's wait for items. It ends with the leader's long poll, or with a push from the same store.
 *
 * After a push the poll stays open, so the next wait needs no request. But the leader wakes one poll at a
 * time, so a worker that cannot take more must withdraw its own. A poll's outcome is dropped if the
 * worker is not waiting: the next poll checks the queue again.
 */
import { CancelController, type CancelSignal, whenFired } from '../../base/cancel-signal.ts';
import { has } from '../../base/prototypes.ts';
import { whenLaneReady } from '../../primitives/queue/newer-code.ts';
import type { Push } from '../../primitives/queue/push.ts';
import { whenReady } from '../../primitives/queue/work.ts';
import type { Rule } from '../../primitives/view.ts';
import type { QueueContext } from '../items/queue-context.ts';
import type { PushListener } from './idle-workers.ts';

/** `push` is one from the same store, which then carries the worker's claim. */
export type WakeUp = 'push' | 'other';

interface Waiter {
  resolve(cause: WakeUp): void;
  reject(error: unknown): void;
}

export class ReadyWait implements PushListener {
  readonly #context: QueueContext;
  readonly #quit: CancelSignal;
  readonly #idleSlots: () => number;
  #poll: CancelController | undefined;
  /** Only while there is a poll. */
  #waiter: Waiter | undefined;
  /** How many more pushes fit into the claim that a push has started. */
  #spareSlots = 0;

  constructor(context: QueueContext, quit: CancelSignal, idleSlots: () => number) {
    this.#context = context;
    this.#quit = quit;
    this.#idleSlots = idleSlots;
    whenFired([quit], () => this.withdraw());
  }

  get isPolling(): boolean {
    return this.#poll !== undefined;
  }

  /** Resolves when a claim may succeed, or the worker quits. */
  async wait(): Promise<WakeUp> {
    if (this.#quit.aborted) return 'other';
    if (this.#poll === undefined) this.#open();
    return await new Promise<WakeUp>((resolve, reject) => {
      this.#waiter = { resolve, reject };
    });
  }

  onPush(push: Push): boolean {
    const version = (has(push, 'version') && push.version) || 0;
    const isTooNew = version > (this.#context.newerPolicy.version ?? 0);
    if (isTooNew || !this.#survivesExit(push)) return false;
    if (this.#waiter !== undefined) {
      this.#spareSlots = this.#idleSlots();
      if (this.#spareSlots <= 0) return false;
      this.#waiter.resolve('push');
      this.#waiter = undefined;
    }
    if (this.#spareSlots-- > 0) return true;
    this.withdraw();
    return false;
  }

  withdraw(): void {
    this.#close()?.resolve('other');
  }

  /** A process may exit as soon as its push resolves, which counts as a crash of the claimed item. */
  #survivesExit(push: Push): boolean {
    const { policy, newerPolicy, workflow } = this.#context;
    const attempts = (has(push, 'attemptsMax') && push.attemptsMax) || policy.attempts;
    const isCrashForgiven = workflow !== undefined || Boolean(newerPolicy.crashes);
    return attempts > 1 || isCrashForgiven;
  }

  #open(): void {
    const { core, queue, newerPolicy } = this.#context;
    const { version } = newerPolicy;
    const poll = new CancelController();
    const until = async <Args>(rule: Rule<Args, true | null>, args: Args) => {
      while ((await core.executor.poll(rule, args, poll)).value === null);
    };
    this.#poll = poll;
    core.idleWorkers.add(queue, this);
    const ready = [until(whenReady, queue)];
    if (version !== undefined) ready.push(until(whenLaneReady, { queue, version }));
    Promise.race(ready).then(
      () => poll.aborted || this.#close()?.resolve('other'),
      (error: unknown) => poll.aborted || this.#close()?.reject(error),
    );
  }

  /** Returns the waiter, which the caller must settle. */
  #close(): Waiter | undefined {
    const waiter = this.#waiter;
    this.#context.core.idleWorkers.delete(this.#context.queue, this);
    this.#poll?.fire(undefined);
    this.#poll = undefined;
    this.#waiter = undefined;
    return waiter;
  }
}
