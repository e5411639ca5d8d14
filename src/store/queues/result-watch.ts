/** Waits for the outcomes of items. All `result()` calls of a store on one queue share one long poll. */

import { CancelController } from '../../base/cancel-signal.ts';
import { QuorateError } from '../../base/errors.ts';
import type { ByteString } from '../../primitives/byte-string.ts';
import { ticketsPerCall } from '../../primitives/queue/awaiting.ts';
import { itemOutcomes, type Outcome, whenFinished } from '../../primitives/queue/inspect.ts';
import { Deadline } from '../backends/calls/deadline.ts';
import { hasCode, isRejection } from '../backends/calls/failures.ts';
import { wireName } from '../backends/key-layout.ts';
import { decodeDetails, reviveError } from '../items/error-details.ts';
import type { QueueContext } from '../items/queue-context.ts';
import type { CallOptions } from '../runtime/options.ts';
import { perStore } from '../runtime/per-store.ts';
import { awaitedQueuesOf } from './awaited-queues.ts';
import { resultNotKept } from './handling.ts';
import { TicketReturns, takeTickets } from './result-tickets.ts';

interface Waiter {
  readonly id: ByteString;
  /**
   * The number under which the cluster keeps the outcome for this waiter. Undefined until it is
   * registered; 0 if it has none, and looks the item up by id.
   */
  ticket?: number;
  isAnswered?: boolean;
  resolve(outcome: Outcome): void;
  reject(error: unknown): void;
}

const idsPerQuery = 250;
/**
 * Each finished item makes all waiters check again. With many waiters, the watch pauses this many
 * times as long as a check took, so that checks take at most a fifth of the time.
 */
const restFactor = 4;
const restMsMax = 1_000;
const watchesOf = perStore(() => new Map<ByteString, ResultWatch>());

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
  const ofStore = watchesOf(core);
  const watch = ofStore.getOrInsertComputed(queue, () => new ResultWatch(context));
  let waiter!: Waiter;
  const outcome = new Promise<Outcome>((resolve, reject) => {
    waiter = { id: wireId, resolve, reject };
  });
  watch.add(waiter);
  awaitedQueuesOf(core).set(queue, true);
  try {
    const { state, result, error, stack, errorDetails } = await deadline.for(outcome);
    if (state === undefined)
      throw new QuorateError(
        'item-not-found',
        `${subject} does not exist or is no longer retained`,
      );
    if (state === 'failed')
      throw new QuorateError('item-failed', `${subject} failed: ${error}`, {
        details: { id, error, ...decodeDetails(errorDetails) },
        cause: reviveError(error ?? '', stack, errorDetails),
      });
    if (state === 'cancelled') throw new QuorateError('item-cancelled', `${subject} was cancelled`);
    if (result === resultNotKept)
      throw new QuorateError(
        'answer-not-kept',
        `${subject} has completed, but its result was too large or not JSON, or is no longer retained`,
      );
    return result === undefined ? undefined : JSON.parse(result);
  } catch (error) {
    throw hasCode(error, 'timeout')
      ? new QuorateError('timeout', `${subject} did not finish within ${options.timeoutMs} ms`)
      : error;
  } finally {
    deadline.end();
    if (watch.remove(waiter)) ofStore.delete(queue);
    awaitedQueuesOf(core).set(queue, ofStore.has(queue));
  }
}

class ResultWatch {
  readonly #context: QueueContext;
  readonly #waiters = new Set<Waiter>();
  readonly #stopped = new CancelController();
  readonly #returns: TicketReturns;
  /** Waiters that have not been registered with the cluster yet. */
  #arrivals: Waiter[] = [];
  #following = false;

  constructor(context: QueueContext) {
    this.#context = context;
    this.#returns = new TicketReturns(context);
  }

  add(waiter: Waiter): void {
    this.#waiters.add(waiter);
    if (this.#arrivals.push(waiter) > 1) return;
    void Promise.resolve().then(() => {
      const arrivals = this.#arrivals;
      this.#arrivals = [];
      for (let at = 0; at < arrivals.length; at += ticketsPerCall) {
        const waiters = arrivals.slice(at, at + ticketsPerCall);
        this.#supervise(() => this.#admit(waiters)).catch((error: unknown) => {
          for (const { reject } of waiters) reject(error);
        });
      }
    });
  }

  async #admit(waiters: readonly Waiter[]): Promise<void> {
    for (;;) {
      const rest = waiters.filter((each) => each.ticket === undefined && this.#waiters.has(each));
      if (rest.length === 0) break;
      const tickets = await takeTickets(
        this.#context,
        rest.map(({ id }) => id),
      );
      for (const [at, ticket] of tickets.entries()) {
        if (this.#waiters.has(rest[at]!)) rest[at]!.ticket = ticket;
        else this.#returns.add(ticket);
      }
    }
    if (!this.#following) return this.#startFollowing();
    // Check the new waiters now, because their items may have finished before the running poll
    // began.
    while ((await this.#check(waiters)) === null);
  }

  #startFollowing(): void {
    this.#following = true;
    this.#supervise(() => this.#follow()).catch((error: unknown) => {
      this.#following = false;
      for (const { reject } of this.#waiters) reject(error);
    });
  }

  /** Removes a waiter. Returns whether it was the last one, which stops the watch. */
  remove(waiter: Waiter): boolean {
    this.#waiters.delete(waiter);
    this.#returns.add(waiter.ticket ?? 0);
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
      const known = await this.#checkAll();
      if (known >= 0) await core.executor.poll(whenFinished, { queue, known }, this.#stopped);
    }
  }

  /**
   * Returns the total of finished items, or -1 if a response was cut short. It is a separate method, so
   * that the long poll does not retain the waiters that got their results.
   */
  async #checkAll(): Promise<number> {
    const { clock, client } = this.#context.core;
    const waiters = [...this.#waiters].filter(({ ticket }) => ticket !== undefined);
    const startedMs = clock.monotonicMs();
    let known = Number.POSITIVE_INFINITY;
    // Check at least once, even without waiters: the long poll needs the total.
    for (let at = 0; at === 0 || at < waiters.length; at += idsPerQuery)
      known = Math.min(known, (await this.#check(waiters.slice(at, at + idsPerQuery))) ?? -1);
    if (known < 0) return known;
    const restMs = Math.min(restFactor * (clock.monotonicMs() - startedMs), restMsMax);
    const left = waiters.filter(({ isAnswered }) => !isAnswered).length;
    // Pause only after a pass in which few waiters got a result. A productive pass is worth its cost.
    if (left > idsPerQuery && left > 0.9 * waiters.length && restMs > 0)
      await client.rest(restMs, this.#stopped);
    return known;
  }

  /** Returns the total of finished items, or null if the response was cut short. */
  async #check(given: readonly Waiter[]): Promise<number | null> {
    const { core, queue } = this.#context;
    const waiters = given.filter((each) => !each.isAnswered && this.#waiters.has(each));
    const tickets = waiters.map(({ ticket = 0 }) => ticket);
    const { value } = await core.executor.run(itemOutcomes, {
      queue,
      ids: waiters.map(({ id }) => id),
      tickets: tickets.some(Boolean) ? tickets : undefined,
    });
    const keyOf = ({ id, ticket = 0 }: Waiter | Outcome): string => `${ticket}/${id}`;
    const outcomes = new Map(value.outcomes.map((outcome) => [keyOf(outcome), outcome]));
    for (const waiter of waiters) {
      const outcome = outcomes.get(keyOf(waiter));
      if (outcome === undefined) continue;
      waiter.isAnswered = true;
      waiter.resolve(outcome);
    }
    return value.finished;
  }
}
