/** Formats commands, results and states as text of bounded length. */
import { isDate, isError, isMap, isSet } from '../../base/type-checks.ts';

/** The default maximum length of a result or command. */
const defaultCharactersMax = 120;

export function cut(text: string, charactersMax = defaultCharactersMax): string {
  return text.length <= charactersMax ? text : `${text.slice(0, charactersMax)}…`;
}

/** How much unchanged text is shown before the first change. */
const contextCharactersMax = 60;

/** Truncates a long state to the part that differs from `before`. */
export function cutAroundChange(text: string, before: string, charactersMax: number): string {
  if (text.length <= charactersMax) return text;
  let same = 0;
  while (same < text.length && text[same] === before[same]) same++;
  const from = same - contextCharactersMax;
  const isChangeVisible = from <= 0 || same < charactersMax / 2;
  if (isChangeVisible || same === text.length) return cut(text, charactersMax);
  // Start at a value boundary, if there is one.
  const comma = text.indexOf(', ', from);
  return `…${cut(text.slice(comma < 0 || comma >= same ? from : comma), charactersMax)}`;
}

/** How many of the innermost stack frames are shown. */
const stackLinesMax = 6;

/** Formats a thrown value with the top of its stack trace. */
export function shownError(error: unknown): string {
  if (!isError(error)) return String(error);
  const lines = (error.stack ?? '').split('\n').filter((line) => /^\s+at /.test(line));
  return [String(error), ...lines.slice(0, stackLinesMax)].join('\n');
}

/** Formats bytes as text, or as their length if they are binary. */
export function shownBytes(bytes: Uint8Array): string {
  const text = new TextDecoder().decode(bytes);
  // biome-ignore lint/suspicious/noControlCharactersInRegex: they identify binary data
  const isText = !/[\u0000-\u0008\ufffd]/.test(text);
  return isText ? cut(text) : `${bytes.length} bytes`;
}

/** Formats a value like source code, including types that JSON lacks. */
export function shownValue(value: unknown): string {
  if (typeof value === 'bigint') return `${value}n`;
  if (value === undefined) return 'undefined';
  if (isDate(value)) return value.toString() === 'Invalid Date' ? 'no date' : value.toISOString();
  if (value instanceof Uint8Array) return `${value.length} bytes`;
  if (isMap(value)) {
    return `{${[...value].map(([key, each]) => `${shownValue(key)}: ${shownValue(each)}`).join(', ')}}`;
  }
  if (isSet(value) || Array.isArray(value)) return `[${[...value].map(shownValue).join(', ')}]`;
  if (typeof value === 'object' && value !== null) {
    const fields = Object.entries(value).map(([name, each]) => `${name}: ${shownValue(each)}`);
    return fields.length === 0 ? '{}' : `{ ${fields.join(', ')} }`;
  }
  return JSON.stringify(value);
}
