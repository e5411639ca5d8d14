/** Decides when a subscriber may decode its next message, so that no turn decodes much. */
import type { Clock } from '../../ports/clock.ts';
import { DeliveryBudget, deliveriesPerTurnMax } from '../runtime/delivery-budget.ts';
import { HeldPages, type ReadAhead } from './read-ahead.ts';

/** A few milliseconds of parsing dense JSON. The last message of a turn may exceed this. */
export const messageBytesPerTurnMax = 512 * 1024;
/** Up to this size, the limit on deliveries also keeps a turn within the limit on bytes. */
const smallBytesMax = messageBytesPerTurnMax / deliveriesPerTurnMax;

/** Shared by the subscribers of a store. */
export class TopicPacing {
  readonly held = new HeldPages();
  /** Separate, so that small messages do not queue after large ones. */
  readonly #small: DeliveryBudget;
  readonly #large: DeliveryBudget;

  constructor(clock: Clock) {
    this.#small = new DeliveryBudget(clock);
    this.#large = new DeliveryBudget(clock, messageBytesPerTurnMax);
  }

  /** True for the rest of the turn in which `flush` released waiting subscribers. */
  get isFlushing(): boolean {
    return this.#small.isFlushing || this.#large.isFlushing;
  }

  /** Counts a message. If it returns a promise, wait for that and then resume `pages`. */
  take(bytes: number, pages: ReadAhead): Promise<void> | undefined {
    if (!pages.mayWait || this.isFlushing) return undefined;
    return (bytes > smallBytesMax ? this.#large : this.#small).take(bytes, pages);
  }

  /** Lifts the limits for this turn, so that closing the store drops nothing that they held back. */
  flush(): void {
    this.#small.flush();
    this.#large.flush();
  }
}
