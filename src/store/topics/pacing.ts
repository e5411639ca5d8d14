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
  readonly #messages: DeliveryBudget;
  readonly #bytes: DeliveryBudget;

  constructor(clock: Clock) {
    this.#messages = new DeliveryBudget(clock);
    this.#bytes = new DeliveryBudget(clock, messageBytesPerTurnMax);
  }

  /** True for the rest of the turn in which `flush` released waiting subscribers. */
  get isFlushing(): boolean {
    return this.#messages.isFlushing || this.#bytes.isFlushing;
  }

  /** Counts a message, whatever its size. If it returns a promise, wait for that first. */
  takeMessage(): Promise<void> | undefined {
    return this.#messages.take(0);
  }

  /** Counts a paced subscriber's message. If it returns a promise, wait for that and then resume `pages`. */
  take(bytes: number, pages: ReadAhead): Promise<void> | undefined {
    if (this.isFlushing) return undefined;
    const share = bytes > smallBytesMax && pages.mayWait ? pages.shareFor(bytes) : 0;
    pages.delivered(bytes);
    return share > 0 ? this.#bytes.take(share, pages) : this.takeMessage();
  }

  /** Lifts the limits for this turn, so that closing the store delivers what they held back. */
  flush(): void {
    this.#messages.flush();
    this.#bytes.flush();
  }
}
