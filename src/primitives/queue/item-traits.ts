/**
 * The options of a push that are stored with the item. They pass to its successor
 * and to its next history. A field that is added here travels the same way.
 */
import * as is from '../shape.ts';

export const versionMax = 2 ** 48 - 1;
export const versionShape = is.between(1, versionMax);
export const backoffShape = is.oneOf(['fixed', 'exponential']);
export const itemNameLengthMax = 256;

const retryDefaultsShape = is.object({
  attempts: is.optional(is.between(1, Number.MAX_SAFE_INTEGER)),
  retryMs: is.optional(is.duration),
  backoff: is.optional(backoffShape),
});
export type RetryDefaults = is.Infer<typeof retryDefaultsShape>;

/** The bits of a policy's `unset`. */
export const unsetBits = { attempts: 1, retryMs: 2, backoff: 4 } as const;

export const traitFields = {
  /** The highest version that pushed the item or recorded a call in it. See `newer-code.ts`. */
  version: is.optional(versionShape),
  /** See `incarnation.ts`. */
  incarnation: is.optional((text): text is string => is.name(text) && text.length <= 128),
  name: is.optional((text): text is string => is.text(text) && text.length <= itemNameLengthMax),
  /** These two override the worker's policy. */
  retryMs: is.optional(is.duration),
  backoff: is.optional(backoffShape),
  /** The retry options of the producer's queue that the push has not set. They apply unless the worker sets its own. */
  retryDefaults: is.optional(retryDefaultsShape),
  keepCompleted: is.optional(is.oneOf([false])),
  keepFailed: is.optional(is.oneOf([false])),
  tenant: is.optional(is.name),
};

export type Traits = { [Name in keyof typeof traitFields]?: is.Infer<(typeof traitFields)[Name]> };

const names = Object.keys(traitFields) as (keyof Traits)[];

/** A job passes here five times, and named fields are read far quicker than those of a list. A test checks that none is missing. */
function mayHaveTraits(item: Readonly<Traits>): boolean {
  const { version, incarnation, name, retryMs, backoff, retryDefaults } = item;
  const some = version ?? incarnation ?? name ?? retryMs ?? backoff ?? retryDefaults;
  return (some ?? item.keepCompleted ?? item.keepFailed ?? item.tenant) !== undefined;
}

/** Only the traits that are set, or undefined if there are none. */
export function traitsOf(item: Readonly<Traits>): Traits | undefined {
  if (!mayHaveTraits(item)) return undefined;
  let traits: Record<string, unknown> | undefined;
  for (const name of names) {
    if (!Object.hasOwn(item, name) || item[name] === undefined) continue;
    traits ??= {};
    traits[name] = item[name];
  }
  return traits;
}
