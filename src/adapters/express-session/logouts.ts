/** Recognizes a logout that saves the session instead of deleting it, as Passport's and Fastify's do. */
import { generationOf } from './generation.ts';
import { changedFields } from './merge.ts';

/** Leaves space for a message such as "You are logged out". */
const growthMax = 1_024;

/** Whether a record removes a value, brings the expiry forward or regenerates the session, and adds little. */
export function mayBeLogout(storedText: string, text: string): boolean {
  if (text.length > storedText.length + growthMax) return false;
  const [stored, next] = [JSON.parse(storedText), JSON.parse(text)];
  return (
    next.endsMs < stored.endsMs ||
    generationOf(stored.value, '') !== generationOf(next.value, '') ||
    removesValue({ ...stored.value, cookie: undefined }, next.value)
  );
}

/** What a request that read `loaded` saves in place of an overlapping save, which may have been a logout. */
export function overwriting(loaded: object | undefined, stored: object, own: object) {
  // Fastify, and `resave`, save every request. The logout may have been followed by another login.
  if (loaded && changedFields(loaded, own).length === 0)
    return { session: { ...stored, cookie: Object(own).cookie }, fields: undefined };
  const data = { ...loaded, cookie: undefined };
  // With no fields, a save never gives way to a later one.
  const fields = removesValue(data, own) ? [] : undefined;
  return { session: keepingCleared(data, stored, own) as object, fields };
}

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

function removesValue(before: unknown, after: unknown): boolean {
  if (!before) return false;
  if (!after) return true;
  if (typeof before !== 'object') return false;
  return Object.entries(before).some(([name, value]) => removesValue(value, Object(after)[name]));
}
