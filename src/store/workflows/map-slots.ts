/**
 * Gives each item of a map its slot, which is part of its steps' idempotency keys. When a retry changes the
 * list, an item keeps its slot by value and occurrence, and an unseen one gets a slot that was never used.
 */

import { parseJson, stringifyJson } from '../../base/json.ts';
import { latin1 } from '../../base/latin1.ts';
import type { MapList } from '../../primitives/queue/step-keys.ts';
import { idHash } from '../items/derived-ids.ts';

const digestLength = 16;

export class MapSlots {
  readonly #path: string;
  readonly #earlier: MapList | undefined;
  /** Taken at the start, because a branch may change its item. Only a retry or a failure needs their digests. */
  readonly #texts: readonly string[];
  readonly #slots: readonly number[] | undefined;

  /** @param earlier the list that the map had when the run last failed */
  constructor(path: string, items: readonly unknown[], earlier: MapList | undefined) {
    this.#path = path;
    this.#earlier = earlier;
    this.#texts = items.map(textOf);
    this.#slots = earlier?.isOpen
      ? slotsByValue(earlier.digests, this.#texts.map(digestOf))
      : earlier?.slots;
  }

  slotOf(index: number): number {
    const slots = this.#slots;
    if (slots === undefined) return index;
    // Only a handler whose list differs between replays has more items than slots.
    return slots[index] ?? this.#earlier!.digests.length + index - slots.length;
  }

  /** What the store must know for the next retry. Undefined if it has that already. */
  changedList(): MapList | undefined {
    const earlier = this.#earlier;
    if (earlier !== undefined && !earlier.isOpen) return undefined;
    const digests = [...(earlier?.digests ?? [])];
    for (const [index, text] of this.#texts.entries())
      digests[this.slotOf(index)] ??= digestOf(text);
    return { path: this.#path, digests, slots: this.#slots };
  }
}

function slotsByValue(seen: readonly string[], digests: readonly string[]): number[] {
  const free = new Map<string, number[]>();
  for (let slot = seen.length - 1; slot >= 0; slot--) {
    const slots = free.get(seen[slot]!) ?? [];
    free.set(seen[slot]!, slots);
    slots.push(slot);
  }
  let unused = seen.length;
  return digests.map((digest) => free.get(digest)?.pop() ?? unused++);
}

/** Items that are not JSON count as equal, so they are matched by their order. */
function textOf(item: unknown): string {
  if (typeof item === 'bigint') return String(item);
  // As JSON, each byte would take several characters.
  if (item instanceof Uint8Array) return stringifyJson(latin1(item));
  try {
    return stringifyJson(item) ?? 'null';
  } catch {
    return 'null';
  }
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
