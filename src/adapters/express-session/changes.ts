/** What a request has changed in its session, applied to the version that other requests have left. */

type Fields = Readonly<Record<string, unknown>>;

/** Three versions of a session, as plain JSON. */
export interface Versions {
  /** What the request read, or last saved. */
  readonly base: Fields;
  readonly own: Fields;
  readonly stored: Fields;
}

/**
 * Objects are compared field by field, and all other values, including lists, as a whole. A change inside an
 * object that is gone is left out, because it could bring back a user who has logged out.
 * The cookie stays the stored one.
 */
export function withChanges({ base, own, stored }: Versions): Fields {
  return changedObject({ ...base, cookie: undefined }, { ...own, cookie: undefined }, stored);
}

function changedObject(base: Fields, own: Fields, stored: Fields): Fields {
  // Maps, because a field can be named `__proto__`.
  const [before, after] = [new Map(Object.entries(base)), new Map(Object.entries(own))];
  const result = new Map(Object.entries(stored));
  for (const name of new Set([...before.keys(), ...after.keys()])) {
    const value = changedValue(before.get(name), after.get(name), result.get(name));
    if (value === undefined) result.delete(name);
    else result.set(name, value);
  }
  return Object.fromEntries(result);
}

function changedValue(base: unknown, own: unknown, stored: unknown): unknown {
  if (!hasFields(own)) return JSON.stringify(base) === JSON.stringify(own) ? stored : own;
  if (hasFields(stored)) return changedObject(hasFields(base) ? base : {}, own, stored);
  return hasFields(base) ? stored : own;
}

function hasFields(value: unknown): value is Fields {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}
