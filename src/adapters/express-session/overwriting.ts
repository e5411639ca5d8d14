/** Lets the later of two overlapping saves win, without undoing a logout. */
import { removesValue } from './logouts.ts';
import { changedFields } from './merge.ts';
import type { Draft } from './replace.ts';
import type { Found, SessionMap } from './session-map.ts';

/** How many missed saves are searched for a logout. */
const versionsMax = 1_000;

/** A session as a request read or last saved it. */
export interface Base {
  readonly value: object;
  /** The record that it first read or created. */
  readonly revision: number;
}

/** A version of the session in which another request has cleared values. */
interface Clearing {
  readonly value: object;
  readonly isOfLists: boolean;
}

/** What the missed saves up to a revision have cleared. */
interface Search {
  readonly revision: number;
  readonly clearings: Clearing[];
  /** False if some of them could not be read. */
  readonly isComplete: boolean;
}

type Path = readonly string[];

/**
 * The saves that one save has missed. Its later attempts read only the new ones: otherwise each would take
 * longer than the last, and never get ahead of a busy session's next save.
 */
export class MissedSaves {
  readonly #map: SessionMap<object>;
  /** By their paths. Each attempt adds at most one. */
  readonly #searches = new Map<string, Search>();

  constructor(map: SessionMap<object>) {
    this.#map = map;
  }

  /** Finds those that cleared one of `paths`, newest first. */
  async search(base: Base, stored: Found<object>, paths: readonly Path[]): Promise<Search> {
    const key = JSON.stringify(paths);
    const earlier = this.#searches.get(key);
    const sinceRevision = earlier?.revision ?? base.revision;
    const clearings: Clearing[] = [];
    let newer = stored;
    for (let left = versionsMax; left > 0 && newer.seen.revision > sinceRevision; left--) {
      const older = await this.#map.readPrevious(newer.seen);
      if (older === undefined) break;
      const cleared = paths.filter(
        (path) => isBlank(valueAt(newer.value, path)) && !isBlank(valueAt(older.value, path)),
      );
      const isOfLists = cleared.every((path) => isListAt(path, base.value));
      if (cleared.length > 0) clearings.push({ value: newer.value, isOfLists });
      newer = older;
    }
    const search = {
      revision: stored.seen.revision,
      clearings: [...clearings, ...(earlier?.clearings ?? [])],
      isComplete: newer.seen.revision <= sinceRevision && (earlier?.isComplete ?? true),
    };
    this.#searches.set(key, search);
    return search;
  }
}

/**
 * What a request saves in place of overlapping saves, which may include a logout. Undefined if it saves nothing.
 * After a logout and a login, none of its changes apply, because they were meant for the previous user.
 * A save that may be a logout itself is never dropped: it leaves cleared whatever the others have cleared.
 */
export async function overwriting(
  missed: MissedSaves,
  base: Base | undefined,
  stored: Found<object>,
  { session: own, ttlMs }: Draft<object>,
): Promise<Draft<object> | undefined> {
  // Fastify, and `resave`, save every request.
  if (base && changedFields(base.value, own).length === 0)
    return { session: { ...stored.value, cookie: Object(own).cookie }, ttlMs };
  const loaded = { ...base?.value, cookie: undefined };
  const mayLogOut = removesValue(loaded, own);
  const clearings = base ? await refilled(missed, { ...base, value: loaded }, stored, own) : [];
  if (clearings === undefined)
    return mayLogOut ? { session: own, ttlMs: 0, fields: [] } : undefined;
  // Carts and flash messages are emptied and refilled all the time, so a list is no sign of a login.
  if (!mayLogOut && clearings.some(({ isOfLists }) => !isOfLists)) return undefined;
  let session: unknown = own;
  for (const { value } of [...clearings, stored]) session = keepingCleared(loaded, value, session);
  // With no fields, a save never gives way to a later one.
  return { session: session as object, ttlMs, fields: mayLogOut ? [] : undefined };
}

/**
 * The missed saves that cleared one of the base's values, which has been set again since.
 * Undefined if the history is gone, and the save would bring a replaced value back.
 */
async function refilled(
  missed: MissedSaves,
  base: Base,
  stored: Found<object>,
  own: object,
): Promise<Clearing[] | undefined> {
  const isUntouched = (path: Path): boolean => isSameAt(path, base.value, own);
  const filled = filledPaths(base.value, stored.value, []);
  const replaced = filled.filter((path) => !isSameAt(path, base.value, stored.value));
  if (replaced.length === 0) return [];
  // A request that has changed a list keeps its own version of it.
  const paths = filled.filter((path) => !isListAt(path, base.value) || isUntouched(path));
  const { clearings, isComplete } = await missed.search(base, stored, paths);
  return isComplete || !replaced.some(isUntouched) ? clearings : undefined;
}

/** Where both have a value. */
function filledPaths(before: unknown, after: unknown, path: Path): Path[] {
  if (isBlank(before) || isBlank(after)) return [];
  if (!hasFields(before) || !hasFields(after)) return [path];
  return Object.keys(before).flatMap((name) =>
    filledPaths(before[name], after[name], [...path, name]),
  );
}

const valueAt = (session: unknown, path: Path): unknown =>
  path.reduce((value, name) => Object(value)[name], session);

const isListAt = (path: Path, session: object): boolean => Array.isArray(valueAt(session, path));

const isSameAt = (path: Path, one: object, other: object): boolean =>
  JSON.stringify(valueAt(one, path)) === JSON.stringify(valueAt(other, path));

/** Returns `own` without the values that another request has cleared since both read `loaded`. */
function keepingCleared(loaded: unknown, stored: unknown, own: unknown): unknown {
  if (!isBlank(loaded) && isBlank(stored)) return stored;
  if (!hasFields(loaded) || !hasFields(stored) || !hasFields(own)) return own;
  return Object.fromEntries(
    Object.entries(own).map(([name, value]) => [
      name,
      Object.hasOwn(loaded, name) ? keepingCleared(loaded[name], stored[name], value) : value,
    ]),
  );
}

const isBlank = (value: unknown): boolean => !value || (Array.isArray(value) && value.length === 0);

function hasFields(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}
