/**
 * What a message or change that an iterator yields costs of a slice. Iterators drain their buffers in
 * microtasks, so a thousand subscribers would otherwise block the event loop for seconds.
 */
import { sliceUs } from '../../ports/scheduler.ts';

/** A few milliseconds of work, without the consumers' own. */
export const deliveriesPerTurnMax = 1_000;
/** Each consumer decodes its own copy of a value. */
export const deliveredBytesPerTurnMax = 4 * 2 ** 20;

export function deliveryUs(bytes = 0, bytesPerTurnMax = deliveredBytesPerTurnMax): number {
  return Math.max(sliceUs / deliveriesPerTurnMax, (sliceUs * bytes) / bytesPerTurnMax);
}
