/** How Keyv's namespaces appear in stored keys. */

/** Marks a key whose namespace prefix was added by the adapter, not Keyv, so iteration can strip it. */
export const unprefixedMark = '\u001f';

/** How Keyv prefixes the keys of a namespace. */
export function beginningOf(namespace: string | undefined): string {
  return namespace === undefined ? '' : `${namespace}:`;
}

/** Colons are replaced, or the namespace `a:b` would be part of the namespace `a`. */
export function placeOf(namespace: string | undefined): string {
  return beginningOf(namespace?.replaceAll(':', unprefixedMark));
}
