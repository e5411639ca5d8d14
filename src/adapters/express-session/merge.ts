/**
 * Applies a request's changes to a session that another request has changed. That is safe only if the request
 * read nothing that changed: the result is then the same as if it had run afterwards.
 */
import type { Versions } from './changes.ts';
import type { FieldUse } from './field-use.ts';

/** The names of the fields that differ, except `cookie`. */
export function changedFields(before: object, after: object): string[] {
  const [old, current] = [new Map(Object.entries(before)), new Map(Object.entries(after))];
  return [...new Set([...old.keys(), ...current.keys()])].filter(
    (name) =>
      name !== 'cookie' && JSON.stringify(old.get(name)) !== JSON.stringify(current.get(name)),
  );
}

/**
 * Undefined if the request may have read a field that has changed.
 *
 * @param use undefined if unknown, and then every field counts as read
 */
export function merge(versions: Versions, use: FieldUse | undefined): object | undefined {
  const { base, own, stored } = versions;
  const missed = changedFields(base, stored);
  // An assignment counts even if it changed nothing here, or another login's value would stay beside ours.
  const assigned = missed.filter((name) => use?.assigned.has(name));
  const fields = [...new Set([...changedFields(base, own), ...assigned])];
  // Tests of a field's presence and deletions of an absent one cannot be seen, so they are assumed where
  // they would do harm: the field is gone, or the request may have meant to replace or clear the new one.
  const isIndependent = fields.every((name) => Object.hasOwn(own, name) && !missed.includes(name));
  const mayHaveRead = (name: string): boolean => {
    const [wasAdded, wasRemoved] = [!Object.hasOwn(base, name), !Object.hasOwn(stored, name)];
    return !use || use.hasRead(name) || wasRemoved || (wasAdded && !isIndependent);
  };
  if (fields.length > 0 && missed.some(mayHaveRead)) return undefined;

  const merged = new Map(Object.entries(stored));
  for (const name of fields) {
    if (Object.hasOwn(own, name)) merged.set(name, own[name]);
    else merged.delete(name);
  }
  return Object.fromEntries(merged);
}
