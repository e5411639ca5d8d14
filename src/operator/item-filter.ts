/** Selects queue items, for the console's search and `quorate queue items`. */
import { keyText } from '../store/backends/key-layout.ts';
import { describeRecorded } from '../store/items/recorded-failure.ts';

export interface ItemFilter {
  /** Part of the id, the name, the payload, or an error of the item or a step, with its causes. Case and outer spaces do not matter. */
  readonly text?: string | undefined;
  /** The item was pushed at or after `sinceMs`, and before `untilMs`. */
  readonly sinceMs?: number | undefined;
  readonly untilMs?: number | undefined;
}

interface Searched {
  readonly id: string;
  readonly name?: string | undefined;
  readonly error: string | undefined;
  readonly stack: string | undefined;
  readonly steps: readonly { readonly failure?: string | undefined }[] | undefined;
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
  // Without the stack's frames, whose paths would match in every failed item.
  const isIn = ({ error = '', stack = '' }: Pick<Searched, 'error' | 'stack'>): boolean =>
    pattern.test(error) || pattern.test(stack.replace(/^ +at .*/gm, ''));
  return ({ id, name = '', error, stack, steps = [], value, pushedMs = Number.NaN }) =>
    (sinceMs === undefined || pushedMs >= sinceMs) &&
    (untilMs === undefined || pushedMs < untilMs) &&
    (pattern.test(id) ||
      pattern.test(name) ||
      isIn({ error, stack }) ||
      steps.some(({ failure }) => failure !== undefined && isIn(describeRecorded(failure))) ||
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
