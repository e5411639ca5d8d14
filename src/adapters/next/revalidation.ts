/**
 * A revalidation, and its form in the store. Tags share a fixed number of slots, with a key for each, which
 * bounds them without a cleanup. A slot holds only its last revalidation, so where earlier ones may have been
 * missed, it stands for all of its tags.
 */
import { latin1 } from '../../base/latin1.ts';
import { xxhash32Of } from '../../base/xxhash32.ts';
import type { KeyValue } from '../../mvcc/request.ts';
import { ownPrefix } from '../../store/backends/key-layout.ts';

export interface Revalidation {
  readonly slot: number;
  /** Undefined expires every tag of the slot. */
  readonly id: number | undefined;
  /** Until then, older entries are served while they refresh. With 0, they expire at once. */
  readonly deadlineMs: number;
}

/** Written with every revalidation. It is also the prefix of the slots' keys. */
export const head = `${ownPrefix}next/`;

const slots = 2 ** 16;
const encoder = new TextEncoder();
const firstPathId = 2 ** 32;

/** The tag's hash, which also tells whether Next made it for a path. */
export const idOf = (tag: string): number =>
  (xxhash32Of(encoder.encode(tag)) >>> 0) + (tag.startsWith('_N_T_') ? firstPathId : 0);
export const isPath = (id: number): boolean => id >= firstPathId;
export const slotOf = (id: number): number => id % slots;
export const wholeSlot = (slot: number): Revalidation => ({ slot, id: undefined, deadlineMs: 0 });

/** One revalidation with at least the effect of two in the same slot. */
export function merged(earlier: Revalidation | undefined, later: Revalidation): Revalidation {
  if (earlier === undefined) return later;
  if (earlier.id !== later.id) return wholeSlot(later.slot);
  return { ...later, deadlineMs: Math.min(earlier.deadlineMs, later.deadlineMs) };
}

export const keyOf = ({ slot }: Revalidation): string => `${head}${slot}`;

export const bytesOf = ({ id, deadlineMs }: Revalidation): Uint8Array =>
  encoder.encode(id === undefined ? '' : `${id} ${deadlineMs}`);

/** Anything unreadable, such as an operator's deletion, expires the slot. */
export function parse({ key, value }: KeyValue): Revalidation {
  const slot = Number(latin1(key).slice(head.length));
  const [id = Number.NaN, deadlineMs = Number.NaN] = latin1(value).split(' ').map(Number);
  return slotOf(id) === slot && deadlineMs >= 0 ? { slot, id, deadlineMs } : wholeSlot(slot);
}
