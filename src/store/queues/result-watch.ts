/** Waits for the outcomes of items. All `result()` calls of a store on one queue share one long poll. */
import { CancelController } from '../../base/cancel-signal.ts';
import { QuorateError } from '../../base/errors.ts';
import type { ByteString } from '../../primitives/byte-string.ts';
import { itemOutcomes, type Outcome, whenFinished } from '../../primitives/queue/inspect.ts';
import { wireName } from '../key-layout.ts';
import type { Core } from '../runtime/core.ts';
import { Deadline } from '../runtime/deadline.ts';
import { hasCode, isRejection } from '../runtime/failures.ts';
import type { CallOptions } from '../runtime/options.ts';
import { resultNotKept } from './item-attempt.ts';
import type { QueueContext } from './queue-context.ts';

interface Waiter {
  readonly id: ByteString;
  resolve(outcome: Outcome): void;
  reject(error: unknown): void;
}

const idsPerQuery = 250;
const watches = new WeakMap<Core, Map<ByteString, ResultWatch>>();

/** @throws QuorateError `item-failed`, `item-cancelled`, `item-not-found`, `answer-not-kept`, `timeout` */
export async function resultOf(
  context: QueueContext,
  id: string,
  options: CallOptions,
): Promise<unknown> {
  const { core, queue, name } = context;
  const wireId = wireName(id);
  const subject = `item "${id}" of queue "${name}"`;
  const deadline = new Deadline(core.client, options);
  const ofStore = watches.get(core) ?? new Map<ByteString, ResultWatch>();
  const watch = ofStore.get(queue) ?? new ResultWatch(context);
  watches.set(core, ofStore.set(queue, watch));
  let waiter!: Waiter;
  const outcome = new Promise<Outcome>((resolve, reject) => {
    waiter = { id: wireId, resolve, reject };
  });
  watch.add(waiter);
  try {
    const { state, result, error } = await deadline.for(outcome);
    if (state === undefined)
      throw new QuorateError(
        'item-not-found',
        `${subject} does not exist or is no longer retained`,
      );
    if (state === 'failed')
      throw new QuorateError('item-failed', `${subject} failed: ${error}`, {
        details: { id, error },
      });
    if (state === 'cancelled') throw new QuorateError('item-cancelled', `${subject} was cancelled`);
    if (result === resultNotKept)
      throw new QuorateError(
        'answer-not-kept',
        `${subject} has completed, but its result was too large or not JSON`,
      );
    return result === undefined ? undefined : JSON.parse(result);
  } catch (error) {
    throw hasCode(error, 'timeout')
      ? new QuorateError('timeout', `${subject} did not finish within ${options.timeoutMs} ms`)
      : error;
  } finally {
    deadline.end();
    if (watch.remove(waiter)) ofStore.delete(queue);
  }
}

class ResultWatch {
  readonly #context: QueueContext;
  readonly #waiters = new Set<Waiter>();
  readonly #stopped = new CancelController();
  #following = false;

  constructor(context: QueueContext) {
    this.#context = context;
  }

  add(waiter: Waiter): void {
    this.#waiters.add(waiter);
    // Its item may have finished before the running poll began.
    if (this.#following)
      return void this.#supervise(() => this.#check([waiter])).catch(waiter.reject);
    this.#following = true;
    this.#supervise(() => this.#follow()).catch((error: unknown) => {
      this.#following = false;
      for (const { reject } of this.#waiters) reject(error);
    });
  }

  /** Returns whether that was the last waiter, which stops the watch. */
  remove(waiter: Waiter): boolean {
    this.#waiters.delete(waiter);
    if (this.#waiters.size === 0) this.#stopped.fire(undefined);
    return this.#stopped.aborted;
  }

  #supervise(attempt: () => Promise<unknown>): Promise<unknown> {
    const { core, name } = this.#context;
    const task = {
      action: 'wait for the result of an item',
      fields: { queue: name },
      signal: this.#stopped,
      isFinal: isRejection,
    };
    return core.client.supervise(task, attempt);
  }

  async #follow(): Promise<void> {
    const { core, queue } = this.#context;
    while (!this.#stopped.aborted) {
      const waiters = [...this.#waiters];
      // -1: a response was cut short, so check again at once.
      let known = Number.POSITIVE_INFINITY;
      for (let at = 0; at < waiters.length; at += idsPerQuery) {
        known = Math.min(known, (await this.#check(waiters.slice(at, at + idsPerQuery))) ?? -1);
      }
      if (known >= 0) await core.executor.poll(whenFinished, { queue, known }, this.#stopped);
    }
  }

  async #check(waiters: readonly Waiter[]): Promise<number | null> {
    const { core, queue } = this.#context;
    const { value } = await core.executor.run(itemOutcomes, {
      queue,
      ids: waiters.map(({ id }) => id),
    });
    const outcomes = new Map(value.outcomes.map((outcome) => [outcome.id, outcome]));
    for (const { id, resolve } of waiters) if (outcomes.has(id)) resolve(outcomes.get(id)!);
    return value.finished;
  }
}
