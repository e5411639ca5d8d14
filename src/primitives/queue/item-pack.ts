/** Up to 16 queue items in one record. The stored layout must stay compatible. */
import { definedValues, isolate } from '../../base/prototypes.ts';
import type { ByteString } from '../byte-string.ts';
import { Composite } from '../records/records.ts';
import { itemStates } from './lifecycle.ts';
import { PlainItem, type RecordItem } from './queue-state.ts';

export const packItems = 16;

/** An item, `apart` if the item is stored in a record of its own, or null for an unused slot. */
export type Slot = RecordItem | 'apart' | null;

/**
 * The compact form of an item with only the usual fields. Times are relative to the pack's
 * `baseMs`, because small integers encode faster.
 */
type Brief = readonly [
  state: number,
  attempts: number,
  sequence: number,
  bytes: number,
  pushed: number,
  since: number,
  started?: number,
  by?: string,
];

/** `lengths` holds each payload's size, or -1 for none. The payloads form the record's body. */
export type StoredPack = readonly [baseMs: number, slots: (Slot | Brief)[], lengths: number[]];

/**
 * Packs copy these. V8 would allocate array literals in its old generation, because the packs of
 * finished items live long, although most others hold one item for milliseconds.
 */
const noSlots: readonly Slot[] = Array.from({ length: packItems }, () => null);
const noParts: readonly (Uint8Array | undefined)[] = Array.from({ length: packItems });

export class Pack extends Composite {
  readonly slots = noSlots.slice();
  readonly parts = noParts.slice();

  /** @param stem the ids of its items, without the final digit */
  constructor(stem: ByteString, stored?: StoredPack, body?: Uint8Array) {
    super();
    if (stored === undefined) return;
    const [baseMs, slots, lengths] = stored;
    for (let at = 0, offset = 0; at < packItems; at++) {
      const slot = slots[at] ?? null;
      const length = lengths[at] ?? -1;
      this.slots[at] = isBrief(slot) ? expand(stem + at.toString(16), slot, baseMs) : slot;
      if (length >= 0) this.parts[at] = body!.subarray(offset, offset + length);
      offset += Math.max(0, length);
    }
  }

  get isEmpty(): boolean {
    for (let at = packItems - 1; at >= 0; at--) if (this.slots[at] !== null) return false;
    return true;
  }

  override isolate(): void {
    isolate(this.slots);
  }

  toJSON(): StoredPack {
    const baseMs = this.slots.find(isItem)?.pushedMs ?? 0;
    return [
      baseMs,
      this.slots.map((slot) => (isItem(slot) ? abbreviate(slot, baseMs) : slot)),
      this.parts.map((part) => part?.length ?? -1),
    ];
  }
}

export const isItem = (slot: Slot): slot is RecordItem => slot !== null && slot !== 'apart';
const isBrief = (slot: Slot | Brief): slot is Brief => Array.isArray(slot);

function abbreviate(item: RecordItem, baseMs: number): RecordItem | Brief {
  if (item.hasSteps) return item;
  const { attempts, sequence, bytes, startedMs, by } = item;
  const fields = definedValues(item).length;
  const state = itemStates.indexOf(item.state);
  const pushed = item.pushedMs - baseMs;
  const since = item.sinceMs - baseMs;
  // Every item has seven fields, and nine once started. Any other count means fields that the
  // compact form would drop.
  if (fields === 7) return [state, attempts, sequence, bytes, pushed, since];
  if (fields !== 9 || startedMs === undefined || by === undefined) return item;
  return [state, attempts, sequence, bytes, pushed, since, startedMs - baseMs, by];
}

function expand(id: ByteString, brief: Brief, baseMs: number): RecordItem {
  const [state, attempts, sequence, bytes, pushed, since, started, by] = brief;
  const item = new PlainItem({ id }, sequence, baseMs + pushed, bytes);
  item.state = itemStates[state]!;
  item.attempts = attempts;
  item.sinceMs = baseMs + since;
  item.startedMs = started === undefined ? undefined : baseMs + started;
  item.by = by;
  return item;
}
