/**
 * A revalidation, and its form in the store. Tags share a fixed number of slots, with a key for each, which
 * bounds them without a cleanup. A slot holds its last revalidation, and earlier ones count for all of its tags.
 *
 * A value is `ID DEADLINE DATE`, and with a deadline also `REVISION DATE` of the last one that has expired the slot.
 * Release 0.9 writes and reads only the first two fields.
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

/** When something was written. Release 0.9 stored no date. */
export interface Written {
  readonly revision: number;
  readonly atMs: number | undefined;
}

export interface StoredRevalidation extends Revalidation {
  readonly written: Written;
  /** What is older than this has expired, for every tag of the slot. */
  readonly earlier: Written | undefined;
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

/** Whether its value depends on the one that it replaces. An expiry covers all earlier revalidations. */
export const keepsHistory = ({ deadlineMs }: Revalidation): boolean => deadlineMs > 0;

/** @param replaced the slot's value, if the revalidation {@link keepsHistory} */
export function bytesOf(
  revalidation: Revalidation,
  atMs: number,
  replaced?: StoredRevalidation,
): Uint8Array {
  const { id = '-', deadlineMs } = revalidation;
  if (!keepsHistory(revalidation)) return encoder.encode(`${id} 0 ${atMs}`);
  const isRepeat = replaced?.id === id && replaced.deadlineMs > atMs;
  const earlier = isRepeat ? replaced.earlier : replaced?.written;
  const soonestMs = isRepeat ? Math.min(deadlineMs, replaced.deadlineMs) : deadlineMs;
  const history = `${earlier?.revision ?? 0} ${earlier?.atMs ?? '-'}`;
  return encoder.encode(`${id} ${soonestMs} ${atMs} ${history}`);
}

/** Anything unreadable, such as an operator's deletion, expires the slot. */
export function parse({ key, value }: KeyValue): Revalidation {
  const slot = Number(latin1(key).slice(head.length));
  const [id = Number.NaN, deadlineMs = Number.NaN] = numbersIn(value);
  return slotOf(id) === slot && deadlineMs >= 0 ? { slot, id, deadlineMs } : wholeSlot(slot);
}

/** Like {@link parse}, for a reader that has not seen the slot's earlier values. */
export function parseWithHistory(kv: KeyValue): StoredRevalidation {
  const [, , atMs, revision, earlierMs] = numbersIn(kv.value);
  const written = { revision: kv.modRevision, atMs };
  const unknown = kv.version > 1 ? written : undefined;
  const known = revision ? { revision, atMs: earlierMs } : undefined;
  return { ...parse(kv), written, earlier: revision === undefined ? unknown : known };
}

export function numbersIn(value: Uint8Array): (number | undefined)[] {
  const fields = latin1(value).split(' ');
  return fields.map((text) =>
    text === '' || Number.isNaN(Number(text)) ? undefined : Number(text),
  );
}
