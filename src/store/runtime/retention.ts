/** How long queues keep finished items and topics keep messages. */

import { checkNumber, wireCount, wireDuration } from '../../base/check-number.ts';
import { checkOptionsStrictly, wrongValue } from '../../base/known-options.ts';

/** The oldest entries are removed once any of these limits is exceeded. Each may be Infinity. */
export interface Retention {
  /** The maximum number of entries. Default: see the option that takes this retention. */
  readonly count?: number;
  /** The maximum age of an entry. Default: see the option that takes this retention. */
  readonly ageMs?: number;
  /** The maximum total size. Default: see the option that takes this retention. */
  readonly bytes?: number;
}

/** @throws QuorateError `invalid-config` */
export function retentionOf(
  name: string,
  given: Retention,
  defaults: Required<Retention>,
): Required<Retention> {
  if (typeof given !== 'object')
    throw wrongValue(name, given, 'an object such as { count, ageMs, bytes }');
  checkOptionsStrictly(given, { count: true, ageMs: true, bytes: true });
  for (const [field, value] of Object.entries(given)) checkNumber(`${name}.${field}`, value);
  const { count = defaults.count, ageMs = defaults.ageMs, bytes = defaults.bytes } = given;
  return { count: wireCount(count), ageMs: wireDuration(ageMs), bytes: wireCount(bytes) };
}
