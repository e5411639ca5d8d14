/** Converts keys and values between bytes, base64 and editable text. */
import type { Base64 } from '../../src/console/protocol.ts';

const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });
const encoder = new TextEncoder();

export function bytesOf(base64: Base64): Uint8Array {
  return Uint8Array.fromBase64(base64);
}

export function base64OfText(text: string): Base64 {
  return encoder.encode(text).toBase64();
}

/** Whether the byte is a control character other than tab, LF and CR. */
function isControl(byte: number): boolean {
  return (byte < 0x20 && byte !== 9 && byte !== 10 && byte !== 13) || byte === 0x7f;
}

/** Decodes bytes as text. Returns undefined for invalid UTF-8 or non-printable characters. */
export function textOf(bytes: Uint8Array): string | undefined {
  try {
    const text = decoder.decode(bytes);
    return bytes.some(isControl) ? undefined : text;
  } catch {
    return undefined;
  }
}

/**
 * Formats bytes as one line of text, which differs visibly for different bytes. It has `\xNN` for bytes
 * that are not text or show nothing, and `\\` for a backslash.
 */
export function lineOf(bytes: Uint8Array): string {
  // A browser shows no space at either end, and only one of several.
  return escaped(bytes).replace(/^ | $|(?<= ) |(?! )\p{Zs}/gu, escapeOf);
}

function escaped(bytes: Uint8Array): string {
  const text = textOf(bytes);
  if (text !== undefined) return text.replace(/[\\\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu, escapeOf);
  return Array.from(bytes, (byte) =>
    byte === 0x5c
      ? '\\\\'
      : byte >= 0x20 && byte < 0x7f
        ? String.fromCharCode(byte)
        : hexEscape(byte),
  ).join('');
}

const escapes: Readonly<Record<string, string>> = {
  '\\': '\\\\',
  '\n': '\\n',
  '\r': '\\r',
  '\t': '\\t',
};

const hexEscape = (byte: number): string => `\\x${byte.toString(16).padStart(2, '0')}`;

export const escapeOf = (character: string): string =>
  escapes[character] ?? Array.from(encoder.encode(character), hexEscape).join('');

/** The inverse of {@link lineOf}. */
export function bytesOfLine(line: string): Uint8Array {
  const parts = line.split(/(\\(?:\\|n|r|t|x[0-9a-fA-F]{2}))/);
  const bytes = parts.flatMap((part, at) => {
    if (at % 2 === 0) return [...encoder.encode(part)];
    if (part[1] === 'x') return [Number.parseInt(part.slice(2), 16)];
    return [part === '\\n' ? 10 : part === '\\r' ? 13 : part === '\\t' ? 9 : 0x5c];
  });
  return Uint8Array.from(bytes);
}
