/** Decides when a subscriber may decode its next message, so that no turn decodes much. */

import type { Clock } from '../../ports/clock.ts';
import { Lane } from '../../ports/scheduler.ts';
import { deliveriesPerTurnMax, deliveryUs } from '../runtime/delivery-budget.ts';
import { perStore } from '../runtime/per-store.ts';
import { HeldPages, type ReadAhead } from './read-ahead.ts';

/** A few milliseconds of parsing dense JSON. The last message of a turn may exceed this. */
export const messageBytesPerTurnMax = 512 * 1024;
/** Up to this size, the limit on deliveries also keeps a turn within the limit on bytes. */
const smallBytesMax = messageBytesPerTurnMax / deliveriesPerTurnMax;

/** Shared by the subscribers of a store. */
export class TopicPacing {
  readonly held = new HeldPages();
  /** Separate, so that small messages do not queue after large ones. */
  readonly #messages: Lane;
  readonly #bytes: Lane;

  constructor(clock: Clock) {
    this.#messages = new Lane(clock);
    this.#bytes = new Lane(clock);
  }

  /** True for the rest of the turn in which `flush` released waiting subscribers. */
  get isFlushing(): boolean {
    return this.#messages.isFlushing || this.#bytes.isFlushing;
  }

  /**
   * Counts a message. If it returns a promise, wait for that and then resume `pages`.
   * @param countsBytes whether a large message also counts by its size
   */
  take(bytes: number, pages: ReadAhead, countsBytes: boolean): Promise<void> | undefined {
    if (this.isFlushing) return undefined;
    const { mayWait, isCatchingUp } = pages;
    const isLarge = countsBytes && bytes > smallBytesMax && mayWait && !isCatchingUp;
    const share = isLarge ? pages.shareFor(bytes) : 0;
    pages.delivered(bytes);
    if (share > 0) return this.#bytes.take(deliveryUs(share, messageBytesPerTurnMax), pages);
    // A stored backlog can be too long for one turn, so it waits even if it cannot read ahead.
    if (isCatchingUp) return this.#messages.take(deliveryUs(), mayWait ? pages : undefined);
    // A long turn is better than a subscriber that misses messages because it had to wait.
    return mayWait ? this.#messages.take(deliveryUs(), pages) : undefined;
  }

  /** Lifts the limits for this turn, so that closing the store delivers what they held back. */
  flush(): void {
    this.#messages.flush();
    this.#bytes.flush();
  }
}

export const pacingOf = perStore(({ clock, phase }) => {
  const pacing = new TopicPacing(clock);
  phase.signal('ending').subscribe(() => pacing.flush());
  return pacing;
});
