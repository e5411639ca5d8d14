/**
 * Acquires and releases result tickets in batches. A ticket makes the cluster keep an item's
 * outcome for a `result()` caller, even if retention removes the item.
 */
import type { ByteString } from '../../primitives/byte-string.ts';
import { awaitItems, stopAwaiting, ticketsPerCall } from '../../primitives/queue/awaiting.ts';
import { hasCode, isTransient } from '../backends/calls/failures.ts';
import type { QueueContext } from '../items/queue-context.ts';

/**
 * Returns tickets (handles that keep an outcome for `result()`) for a prefix of `ids`, at least
 * one. A ticket is 0 if there is no such item, or if the cluster issues none: the result is then
 * available for as long as it is retained.
 * @throws QuorateError if a retry can succeed
 */
export async function takeTickets(
  { core, queue, name }: QueueContext,
  ids: readonly ByteString[],
): Promise<readonly number[]> {
  try {
    return (await core.executor.run(awaitItems, { queue, ids })).value;
  } catch (err) {
    if (isTransient(err)) throw err;
    if (!hasCode(err, 'native-store-required'))
      core.logger.debug({ err, queue: name }, 'could not protect a result from retention');
    return ids.map(() => 0);
  }
}

/** Releases tickets that are no longer needed, in one batch per turn of the event loop. */
export class TicketReturns {
  readonly #context: QueueContext;
  readonly #tickets: number[] = [];

  constructor(context: QueueContext) {
    this.#context = context;
  }

  add(ticket: number): void {
    if (ticket !== 0 && this.#tickets.push(ticket) === 1)
      this.#context.core.clock.endOfTurn(() => this.#send());
  }

  /**
   * No retry: callers share a ticket, so releasing it twice could drop it for another caller. A
   * ticket that is never released expires.
   */
  #send(): void {
    const { core, queue, name } = this.#context;
    while (this.#tickets.length > 0) {
      const tickets = this.#tickets.splice(-ticketsPerCall);
      core.executor.run(stopAwaiting, { queue, tickets }).catch((err: unknown) => {
        core.logger.debug({ err, queue: name }, 'could not release an awaited result');
      });
    }
  }
}
