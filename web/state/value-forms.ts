/** Formats and parses values as text, JSON or hexadecimal bytes. */
import { textOf } from './bytes.ts';
import { differenceOf } from './difference.ts';

export const valueForms = ['text', 'json', 'bytes'] as const;
export type ValueForm = (typeof valueForms)[number];

/** The formats that can display a value, best first. */
export function formsOf(value: Uint8Array): ValueForm[] {
  const text = textOf(value);
  if (text === undefined) return ['bytes'];
  return /^\s*[[{]/.test(text) && isJson(text) ? ['json', 'text', 'bytes'] : ['text', 'bytes'];
}

/** Formats a value. Falls back to hexadecimal or plain text if it does not fit the format. */
export function shownAs(value: Uint8Array, form: ValueForm): string {
  const text = textOf(value);
  if (form === 'bytes' || text === undefined) return hexOf(value);
  return form === 'json' && isJson(text) ? indented(text) : text;
}

/** The input does not fit its format. */
export class FormError extends Error {
  readonly form: ValueForm;

  constructor(form: ValueForm, detail = '') {
    super(detail);
    this.form = form;
  }
}

/** A browser takes seconds to lay out the lines of more. */
const [indentedLengthMax, indentsMax] = [100_000, 40];

const lineEnd = /\r\n|\r|\n/g;
const mark = '\ufeff';

/** A value as a text area holds it. JSON is indented only if compacting it again gives the same bytes. */
export function editableText(value: Uint8Array, form: ValueForm): string {
  const text = textOf(value);
  if (form === 'bytes' || text === undefined) return hexOf(value);
  if (form === 'json' && isCompactJson(text)) return indented(text);
  return text.slice(text.startsWith(mark) ? 1 : 0).replace(lineEnd, '\n');
}

/**
 * The inverse of {@link editableText}, after an edit. What a text area cannot hold is taken from `before`:
 * the byte order mark, and the ending of each line.
 * @throws FormError
 */
export function typedValue(typed: string, form: ValueForm, before: Uint8Array): Uint8Array {
  if (form === 'bytes') return bytesOfHex(typed);
  const old = textOf(before) ?? '';
  if (form === 'json') {
    try {
      JSON.parse(typed);
    } catch (error) {
      throw new FormError(form, (error as Error).message);
    }
    if (old === '' || isCompactJson(old)) return new TextEncoder().encode(tokensOf(typed).join(''));
  }
  // A copy of the displayed value brings the mark along.
  const own =
    old.startsWith(mark) && !old.startsWith(mark, 1) && typed.startsWith(mark)
      ? typed.slice(1)
      : typed;
  const lines = withEndings(editableText(before, 'text'), own, old.match(lineEnd) ?? []);
  return new TextEncoder().encode((old.startsWith(mark) ? mark : '') + lines);
}

/** A changed line takes the ending of the one that it replaces, and a new line that of its neighbour. */
function withEndings(old: string, typed: string, endings: readonly string[]): string {
  if (new Set(endings).size <= 1) return typed.replaceAll('\n', endings[0] ?? '\n');
  const lines: { text: string; ending: string }[] = [];
  const replaced: number[] = [];
  let at = 0;
  for (const { kind, text } of differenceOf(old, typed)) {
    if (kind === 'same') replaced.length = 0;
    if (kind === 'removed') replaced.push(at++);
    else {
      const from = kind === 'same' ? at++ : (replaced.shift() ?? Math.max(0, at - 1));
      const ending = endings[from] ?? endings.at(-1)!;
      // After a CR, the LF of an empty line would only complete that ending.
      const isJoined = text === '' && ending === '\n' && lines.at(-1)?.ending === '\r';
      lines.push({ text, ending: isJoined ? '\r' : ending });
    }
  }
  return lines.map(({ text, ending }, i) => (i < lines.length - 1 ? text + ending : text)).join('');
}

const isCompactJson = (text: string): boolean => isJson(text) && text === tokensOf(text).join('');

/** Splits JSON into tokens, preserving their exact text. */
function tokensOf(text: string): string[] {
  return text.match(/"(?:[^"\\]|\\.)*"|[{}[\],:]|[^\s{}[\],:"]+/g) ?? [];
}

export function isJson(text: string): boolean {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

/**
 * Indents JSON without parsing it, which preserves duplicate keys and numbers too large for
 * JavaScript.
 */
function indented(text: string): string {
  if (text.length > indentedLengthMax) return text;
  const tokens = tokensOf(text);
  let depth = 0;
  let written = '';
  for (const [at, token] of tokens.entries()) {
    const next = tokens[at + 1];
    const line = (): string => `\n${'  '.repeat(Math.min(depth, indentsMax))}`;
    if (token === '{' || token === '[') {
      const isEmpty = next === '}' || next === ']';
      if (!isEmpty) depth++;
      written += isEmpty ? token : token + line();
    } else if (token === '}' || token === ']') {
      const isEmpty = tokens[at - 1] === '{' || tokens[at - 1] === '[';
      if (!isEmpty) depth--;
      written += isEmpty ? token : line() + token;
    } else if (token === ',') written += token + line();
    else written += token === ':' ? ': ' : token;
  }
  return written;
}

/** Sixteen bytes a line, in hexadecimal digits. */
function hexOf(bytes: Uint8Array): string {
  const lines: string[] = [];
  for (let at = 0; at < bytes.length; at += 16) {
    const row = [...bytes.subarray(at, at + 16)];
    lines.push(row.map((byte) => byte.toString(16).padStart(2, '0')).join(' '));
  }
  return lines.join('\n');
}

function bytesOfHex(text: string): Uint8Array {
  const digits = text.replace(/\s+/g, '');
  if (digits.length % 2 === 1 || /[^0-9a-f]/i.test(digits)) throw new FormError('bytes');
  return Uint8Array.fromHex(digits);
}
