/** Checks the options of `queue.reschedule()`, and sends its command. */

import { checkNumber, durationMsMax, wireDuration } from '../../base/check-number.ts';
import { QuorateError } from '../../base/errors.ts';
import { readOptions } from '../../base/known-options.ts';
import { rescheduleItem } from '../../primitives/queue/reschedule.ts';
import { wireName } from '../backends/key-layout.ts';
import { ifGiven, readTime, timeOf } from '../items/options.ts';
import type { QueueContext } from '../items/queue-context.ts';
import { fenceOf, type WriteOptions, writeOptionNames } from '../runtime/options.ts';
import type { StoredSettings } from './stored-settings.ts';

/** Options of `reschedule()`. Pass `delayMs` or `runAt`. With both, the later time counts. */
export interface RescheduleOptions extends WriteOptions {
  /** How long from now the item may start. 0 makes it due at once. Default: none. */
  readonly delayMs?: number;
  /** When the item may start, by this process's clock. Default: none. */
  readonly runAt?: Date | number;
}

export async function reschedule(
  { core: { clock }, queue }: QueueContext,
  settings: StoredSettings,
  id: string,
  options: RescheduleOptions,
): Promise<boolean> {
  options = readOptions(options, { ...writeOptionNames, delayMs: 'number', runAt: readTime });
  const leastMs = options.delayMs;
  checkNumber('delayMs', leastMs, { max: durationMsMax });
  const runAtMs = ifGiven('runAt', options.runAt, (_, at) => timeOf(at, clock.wallMs()));
  if ((leastMs ?? runAtMs) === undefined)
    throw new QuorateError('invalid-config', 'reschedule() needs `delayMs` or `runAt`');
  if (typeof id !== 'string' || id === '') return false;
  const args = {
    queue,
    id: wireName(id),
    // Computed when the call is sent, which can be much later.
    get delayMs() {
      return wireDuration(Math.max(leastMs ?? 0, (runAtMs ?? 0) - clock.wallMs()));
    },
    holding: fenceOf(options.holding),
  };
  return (await settings.afterPush(rescheduleItem, args, options)).value;
}
