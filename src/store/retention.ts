/** How long queues keep finished items and topics keep messages. */
import { checkOptionsStrictly } from '../base/known-options.ts';
import { checkNumber, wireCount, wireDuration } from './check-number.ts';

/** The oldest entries are removed once any of these limits is exceeded. Each may be Infinity. */
export interface Retention {
  /** The most entries. */
  readonly count?: number;
  /** The greatest age. */
  readonly ageMs?: number;
  /** The most bytes of all entries together. */
  readonly bytes?: number;
}

/** @throws QuorateError `invalid-config` */
export function retentionOf(
  name: string,
  given: Retention,
  defaults: Required<Retention>,
): Required<Retention> {
  checkOptionsStrictly(given, { count: true, ageMs: true, bytes: true });
  for (const [field, value] of Object.entries(given)) checkNumber(`${name}.${field}`, value);
  const { count = defaults.count, ageMs = defaults.ageMs, bytes = defaults.bytes } = given;
  return { count: wireCount(count), ageMs: wireDuration(ageMs), bytes: wireCount(bytes) };
}
