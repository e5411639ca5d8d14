/** Formats and parses values as text, JSON or hexadecimal bytes. */
import { textOf } from './bytes.ts';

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

/**
 * Encodes the user's input, and throws if it is invalid for the format. If the previous value was
 * compact JSON, the new one is compacted too.
 */
export function typedValue(typed: string, form: ValueForm, before: Uint8Array): Uint8Array {
  if (form === 'bytes') return bytesOfHex(typed);
  if (form === 'json') {
    JSON.parse(typed);
    const old = textOf(before) ?? '';
    if (old === tokensOf(old).join('')) return new TextEncoder().encode(tokensOf(typed).join(''));
  }
  return new TextEncoder().encode(typed);
}

/** Splits JSON into tokens, preserving their exact text. */
function tokensOf(text: string): string[] {
  return text.match(/"(?:[^"\\]|\\.)*"|[{}[\],:]|[^\s{}[\],:"]+/g) ?? [];
}

function isJson(text: string): boolean {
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
  const tokens = tokensOf(text);
  let depth = 0;
  let written = '';
  for (const [at, token] of tokens.entries()) {
    const next = tokens[at + 1];
    const line = (): string => `\n${'  '.repeat(depth)}`;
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
  if (!/^(?:[0-9a-fA-F]{2})*$/.test(digits)) throw new Error('00 – ff');
  return Uint8Array.from(digits.match(/../g) ?? [], (pair) => Number.parseInt(pair, 16));
}
