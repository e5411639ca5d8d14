/**
 * The options of a push that release 0.6 added. They are stored with the item, and pass to its successor
 * and to its next history. A field that is added here travels the same way.
 */
import * as is from '../shape.ts';

export const versionMax = 2 ** 48 - 1;
export const versionShape = is.between(1, versionMax);
export const backoffShape = is.oneOf(['fixed', 'exponential']);
export const itemNameLengthMax = 256;

export const traitFields = {
  /** The highest version that pushed the item or recorded a call in it. See `newer-code.ts`. */
  version: is.optional(versionShape),
  /** See `incarnation.ts`. */
  incarnation: is.optional((text): text is string => is.name(text) && text.length <= 128),
  name: is.optional((text): text is string => is.text(text) && text.length <= itemNameLengthMax),
  /** These two override the worker's policy. */
  retryMs: is.optional(is.duration),
  backoff: is.optional(backoffShape),
  keepCompleted: is.optional(is.oneOf([false])),
  keepFailed: is.optional(is.oneOf([false])),
};

export type Traits = { [Name in keyof typeof traitFields]?: is.Infer<(typeof traitFields)[Name]> };

const names = Object.keys(traitFields) as (keyof Traits)[];

/** Only the traits that are set, or undefined if there are none. */
export function traitsOf(item: Readonly<Traits>): Traits | undefined {
  let traits: Record<string, unknown> | undefined;
  for (const name of names) {
    if (!Object.hasOwn(item, name) || item[name] === undefined) continue;
    traits ??= {};
    traits[name] = item[name];
  }
  return traits;
}
