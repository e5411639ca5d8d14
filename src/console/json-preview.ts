/** A machine's keys and values as the console shows them, and as an operator types keys. */
import { jsonText } from '../machine/json-text.ts';
import { type Key, keyDepthMax } from '../machine/key.ts';

/** Longer values end in an ellipsis. Looking an entry up shows all of it. */
const textMax = 4_096;

export function jsonPreview(value: unknown): string {
  const text = jsonText(value);
  return text.length > textMax ? `${text.slice(0, textMax)} …` : text;
}

/** What a typed text can mean: that string, with or without its outer spaces, or the key that is shown like it. */
export function keysOfText(text: string): Key[] {
  return [...new Set([text, text.trim(), ...shownKeyOf(text)])];
}

function shownKeyOf(text: string): Key[] {
  try {
    const key = JSON.parse(text, (_, value) => {
      if (value?.$bigint !== undefined) return BigInt(value.$bigint);
      return value?.$bytes === undefined ? value : Uint8Array.fromBase64(value.$bytes);
    });
    return isKey(key, 0) ? [key] : [];
  } catch {
    // No key is shown like this.
    return [];
  }
}

function isKey(value: unknown, depth: number): value is Key {
  if (!Array.isArray(value)) return typeof value !== 'object' || value instanceof Uint8Array;
  return depth < keyDepthMax && value.every((each) => isKey(each, depth + 1));
}
