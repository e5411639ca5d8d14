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
  // In a JSON payload, quotes and backslashes are escaped.
  const forms = new Set([wanted, JSON.stringify(wanted).slice(1, -1)]);
  const pattern = new RegExp(Array.from(forms, (form) => RegExp.escape(form)).join('|'), 'iu');
  return ({ id, name = '', error = '', value, pushedMs = Number.NaN }) =>
    (sinceMs === undefined || pushedMs >= sinceMs) &&
    (untilMs === undefined || pushedMs < untilMs) &&
    (pattern.test(id) ||
      pattern.test(name) ||
      pattern.test(error) ||
      (value !== undefined && pattern.test(keyText(value))));
}
