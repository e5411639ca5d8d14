/** A worker's number of slots, which may follow a live setting. */

import { checkNumber } from '../../base/check-number.ts';
import { readNumber } from '../../base/known-options.ts';
import { has } from '../../base/prototypes.ts';
import type { Cancel } from '../../ports/callbacks.ts';
import type { QueueContext } from '../items/queue-context.ts';

/** A number that can change while a worker runs, such as a `Setting`. */
export interface LiveConcurrency {
  readonly value: number;
  /** Calls `listener` after each change of `value`, until the returned function is called. */
  onChange(listener: () => void): () => void;
}

const concurrencyMax = 10_000;

/** The valid values of `given`, rounded down. @throws QuorateError `invalid-config` for the first one */
export function concurrencyOf(
  { core, name }: Pick<QueueContext, 'core' | 'name'>,
  given: number | LiveConcurrency,
): LiveConcurrency {
  if (!isLive(given)) {
    const slots = readNumber('concurrency', given);
    checkNumber('concurrency', slots, { min: 1, max: concurrencyMax });
    return { value: Math.floor(slots), onChange: () => () => {} };
  }
  const read = (): number => {
    const slots = readNumber('concurrency', given.value);
    if (slots !== 0) checkNumber('concurrency', slots, { min: 1, max: concurrencyMax });
    return Math.floor(slots);
  };
  const update = (): void => {
    try {
      current.value = read();
    } catch (err) {
      core.logger.warn(
        { err, queue: name, concurrency: current.value },
        'a worker ignores an invalid concurrency, and keeps the previous one',
      );
    }
  };
  const current = {
    value: read(),
    onChange(listener: () => void): Cancel {
      // It may have changed while the worker was starting.
      update();
      const unlisten = given.onChange(() => {
        update();
        listener();
      });
      return () => typeof unlisten === 'function' && unlisten();
    },
  };
  return current;
}

function isLive(given: number | LiveConcurrency): given is LiveConcurrency {
  return typeof given === 'object' && given !== null && has(given, 'onChange');
}
