/**
 * Gives each item of a map its slot, which is part of its steps' idempotency keys. When a retry changes the
 * list, an item keeps its slot by value and occurrence, and an unseen one gets a slot that was never used.
 */

import { parseJson, stringifyJson } from '../../base/json.ts';
import { journalSizeMax } from '../../primitives/workflow/journal.ts';
import type { MapList } from '../../primitives/workflow/step-keys.ts';
import { idHash } from '../writes/derived-ids.ts';
import { textOf } from './item-text.ts';

const digestLength = 16;
/** Covers any list that steps have returned. Items that share a large object can be far larger as JSON. */
const textsSizeMax = journalSizeMax;
/** Takes a few milliseconds. */
const digestsPerSlice = 500;

export class MapSlots {
  /** Whether the store has all that a retry needs to know. */
  readonly isStored: boolean;
  readonly #path: string;
  readonly #earlier: MapList | undefined;
  readonly #items: readonly unknown[];
  /** Of the first items, taken at the start, because a branch may change its item. */
  readonly #texts: readonly string[];
  readonly #slots: readonly number[] | undefined;

  /** @param earlier the list that the store has for the map */
  constructor(path: string, items: readonly unknown[], earlier: MapList | undefined) {
    this.isStored = earlier === undefined ? items.length === 0 : !earlier.isOpen;
    this.#path = path;
    this.#earlier = earlier;
    this.#items = items;
    this.#texts = this.isStored ? [] : firstTextsOf(items);
    this.#slots = earlier?.isOpen
      ? slotsByValue(
          earlier.digests,
          items.map((_, index) => this.#digestAt(index)),
        )
      : earlier?.slots;
  }

  slotOf(index: number): number {
    const slots = this.#slots;
    if (slots === undefined) return index;
    // Only a handler whose list differs between replays has more items than slots.
    return slots[index] ?? this.#earlier!.digests.length + index - slots.length;
  }

  /** @param pause lets the event loop run */
  async list(pause: () => Promise<unknown>): Promise<MapList> {
    const digests = [...(this.#earlier?.digests ?? [])];
    for (let index = 0; index < this.#items.length; index++) {
      if (index > 0 && index % digestsPerSlice === 0) await pause();
      digests[this.slotOf(index)] ??= this.#digestAt(index);
    }
    return { path: this.#path, digests, slots: this.#slots };
  }

  #digestAt(index: number): string {
    return digestOf(this.#texts[index] ?? textOf(this.#items[index]));
  }
}

function firstTextsOf(items: readonly unknown[]): string[] {
  const texts: string[] = [];
  let size = 0;
  for (const item of items) {
    if (size >= textsSizeMax) break;
    const text = textOf(item);
    texts.push(text);
    size += text.length;
  }
  return texts;
}

function slotsByValue(seen: readonly string[], digests: readonly string[]): number[] {
  const free = new Map<string, number[]>();
  for (let slot = seen.length - 1; slot >= 0; slot--) {
    const slots = free.getOrInsertComputed(seen[slot]!, () => []);
    slots.push(slot);
  }
  let unused = seen.length;
  return digests.map((digest) => free.get(digest)?.pop() ?? unused++);
}

/** The order of an object's fields does not count. Runs outlive releases: never change this. */
function digestOf(text: string): string {
  const canonical = text.includes('{') ? stringifyJson(parseJson(text, sortFields)) : text;
  return idHash.sha256Hex?.(canonical).slice(0, digestLength) ?? canonical;
}

function sortFields(_: string, value: unknown): unknown {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return value;
  return Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1)));
}
