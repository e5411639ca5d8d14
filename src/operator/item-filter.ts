/** Selects queue items, for the console's search and `quorate queue items`. */
import { keyText } from '../store/backends/key-layout.ts';

export interface ItemFilter {
  /** Part of the id, the name, the payload or the last error. Case and outer spaces do not matter. */
  readonly text?: string | undefined;
  /** The item was pushed at or after `sinceMs`, and before `untilMs`. */
  readonly sinceMs?: number | undefined;
  readonly untilMs?: number | undefined;
}

interface Searched {
  readonly id: string;
  readonly name?: string | undefined;
  readonly error: string | undefined;
  readonly value: Uint8Array | undefined;
  /** Undefined on plain etcd, where no item is within a time range. */
  readonly pushedMs: number | undefined;
}

export function matcherOf({
  text = '',
  sinceMs,
  untilMs,
}: ItemFilter): (item: Searched) => boolean {
  const wanted = text.trim();
  const forms = new Set([wanted, ...jsonFormsOf(wanted)]);
  const pattern = new RegExp(Array.from(forms, (form) => RegExp.escape(form)).join('|'), 'iu');
  return ({ id, name = '', error = '', value, pushedMs = Number.NaN }) =>
    (sinceMs === undefined || pushedMs >= sinceMs) &&
    (untilMs === undefined || pushedMs < untilMs) &&
    (pattern.test(id) ||
      pattern.test(name) ||
      pattern.test(error) ||
      (value !== undefined && pattern.test(keyText(value))));
}

/** The ways in which a JSON payload can hold a text. */
function jsonFormsOf(text: string): string[] {
  const escaped = JSON.stringify(text).slice(1, -1);
  // Python and PHP escape all but ASCII.
  const ascii = escaped.replace(
    /[\u0080-\uffff]/g,
    (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
  // The console shows JSON with spaces that the payload lacks.
  const compact = text.replace(/(":)\s+|\s+(?=")/g, '$1');
  return [escaped, ascii, compact];
}
