/** How long queues keep finished items and topics keep messages. */

import { checkNumber, wireCount, wireDuration } from '../../base/check-number.ts';
import type { NamesOf } from '../../base/known-options.ts';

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
  for (const [field, value] of Object.entries(given)) checkNumber(`${name}.${field}`, value);
  const { count = defaults.count, ageMs = defaults.ageMs, bytes = defaults.bytes } = given;
  return { count: wireCount(count), ageMs: wireDuration(ageMs), bytes: wireCount(bytes) };
}

export const retentionNames: NamesOf<Retention> = {
  count: 'number',
  ageMs: 'number',
  bytes: 'number',
};
