/** What a request has changed in its session, applied to the version that other requests have left. */

type Fields = Readonly<Record<string, unknown>>;

/** Three versions of a session, as plain JSON. */
export interface Versions {
  /** What the request read, or last saved. */
  readonly base: Fields;
  readonly own: Fields;
  readonly stored: Fields;
  /** The paths at which `own` has another object than `base` had, from {@link assignedPaths}. */
  readonly assigned?: ReadonlySet<string>;
}

/** The objects inside a session, by their paths. */
export type Objects = ReadonlyMap<string, object>;

const pathOf = (parent: string, name: string): string => `${parent}/${name.length}:${name}`;

/** Only their identity tells `flash = { text }` from `flash.text = text`. */
export function objectsOf(session: object): Objects {
  const objects = new Map<string, object>();
  const visit = (parent: object, parentPath: string): void => {
    for (const [name, value] of Object.entries(parent)) {
      if (!hasFields(value) || (parent === session && name === 'cookie')) continue;
      const path = pathOf(parentPath, name);
      objects.set(path, value);
      if (typeof value.toJSON !== 'function') visit(value, path);
    }
  };
  visit(session, '');
  return objects;
}

export function assignedPaths(before: Objects | undefined, after: Objects): ReadonlySet<string> {
  return new Set(
    after.keys().filter((path) => before?.has(path) && before.get(path) !== after.get(path)),
  );
}

/**
 * Objects are compared field by field, and all other values, including lists, as a whole. A change inside an
 * object that is gone is left out, because it could bring back a user who has logged out. A new object in its
 * place, such as the next flash message, is not. The cookie stays the stored one.
 */
export function withChanges({ base, own, stored, assigned }: Versions): Fields {
  function changedObject(path: string, base: Fields, own: Fields, stored: Fields): Fields {
    // Maps, because a field can be named `__proto__`.
    const [before, after] = [new Map(Object.entries(base)), new Map(Object.entries(own))];
    const result = new Map(Object.entries(stored));
    for (const name of new Set([...before.keys(), ...after.keys()])) {
      const value = changedValue(
        pathOf(path, name),
        before.get(name),
        after.get(name),
        result.get(name),
      );
      if (value === undefined) result.delete(name);
      else result.set(name, value);
    }
    return Object.fromEntries(result);
  }

  function changedValue(path: string, base: unknown, own: unknown, stored: unknown): unknown {
    if (hasFields(own) && hasFields(stored))
      return changedObject(path, hasFields(base) ? base : {}, own, stored);
    if (hasFields(own) && hasFields(base) && !assigned?.has(path)) return stored;
    return JSON.stringify(base) === JSON.stringify(own) ? stored : own;
  }

  return changedObject('', { ...base, cookie: undefined }, { ...own, cookie: undefined }, stored);
}

function hasFields(value: unknown): value is Fields {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}
