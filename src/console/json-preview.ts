/** A machine's keys and values as the console shows them. */
import { jsonText } from '../machine/json-text.ts';

/** Longer values are truncated. */
const textMax = 4_096;

export function jsonPreview(value: unknown): string {
  const text = jsonText(value);
  return text.length > textMax ? `${text.slice(0, textMax)} …` : text;
}
