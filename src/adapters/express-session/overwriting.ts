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

type Path = readonly string[];
type History = Pick<SessionMap<object>, 'readPrevious'>;

/**
 * What a request saves in place of overlapping saves, which may include a logout. Undefined if it saves nothing.
 * After a logout and a login, none of its changes apply, because they were meant for the previous user.
 */
export async function overwriting(
  history: History,
  base: Base | undefined,
  stored: Found<object>,
  { session: own, ttlMs }: Draft<object>,
): Promise<Draft<object> | undefined> {
  // Fastify, and `resave`, save every request.
  if (base && changedFields(base.value, own).length === 0)
    return { session: { ...stored.value, cookie: Object(own).cookie }, ttlMs };
  const loaded = { ...base?.value, cookie: undefined };
  const mayLogOut = removesValue(loaded, own);
  if (base && (await wasRefilled(history, { ...base, value: loaded }, stored, own)))
    return mayLogOut ? { session: own, ttlMs: 0, fields: [] } : undefined;
  // With no fields, a save never gives way to a later one.
  const fields = mayLogOut ? [] : undefined;
  return { session: keepingCleared(loaded, stored.value, own) as object, ttlMs, fields };
}

/** Whether other requests have cleared one of the base's values, set it again, and left the session different. */
async function wasRefilled(
  history: History,
  base: Base,
  stored: Found<object>,
  own: object,
): Promise<boolean> {
  const paths = filledPaths(base.value, stored.value, []);
  const replaced = paths.filter((path) => !isSameAt(path, base.value, stored.value));
  if (replaced.length === 0) return false;
  let newer = stored;
  for (let left = versionsMax; left > 0; left--) {
    if (newer.seen.revision <= base.revision) return false;
    const older = await history.readPrevious(newer.seen);
    if (older === undefined) break;
    const isCleared = (path: Path): boolean =>
      isBlank(valueAt(newer.value, path)) && !isBlank(valueAt(older.value, path));
    if (paths.some(isCleared)) return true;
    newer = older;
  }
  // Without the history, assume it wherever the save would bring an old value back.
  return replaced.some((path) => isSameAt(path, base.value, own));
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
