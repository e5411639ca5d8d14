/** Recognizes a logout that saves the session instead of deleting it, as Passport's and Fastify's do. */
import { generationOf } from './generation.ts';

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

function removesValue(before: unknown, after: unknown): boolean {
  if (!before) return false;
  if (!after) return true;
  if (typeof before !== 'object') return false;
  return Object.entries(before).some(([name, value]) => removesValue(value, Object(after)[name]));
}
