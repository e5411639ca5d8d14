/**
 * Estimates how long members take to apply a batch, in writes. A batch is one log entry, which blocks
 * every member's event loop until it is applied, and a single call can hold thousands of writes.
 */
import type { Changes } from '../../primitives/changes.ts';
import { deleteRange } from '../../primitives/keys.ts';
import {
  budgetBytes,
  keyChangeBytes,
  rangeScanBytes,
} from '../../primitives/native/entry-budget.ts';
import { batchCallsMax, isWireError, type WireResult } from '../../primitives/native/protocol.ts';
import { listItems, type Page } from '../../primitives/queue/inspect.ts';
import { type Purged, purgedPerCall, purgeItems } from '../../primitives/queue/manage.ts';
import { claimItems } from '../../primitives/queue/work.ts';
import type { Sized } from './pending-bytes.ts';

/** Each further queue has its own state and index pages to load and write back. */
const workPerQueue = 4;
/** A member cuts a batch short at its budget, which costs a round trip. A part that ends earlier does not. */
const chargedBytesMax = (7 / 8) * budgetBytes;

interface Args {
  readonly queue?: string;
  readonly max?: number;
  readonly limit?: number;
  readonly until?: string;
  readonly changes?: Changes;
  readonly unchanged?: readonly unknown[];
}

const keysInRange = new WeakMap<object, number>();

/** Notes how many keys a range deletion was seen to cover. Members would reject a field for that. */
export function covering<RangeArgs extends object>(keys: number, args: RangeArgs): RangeArgs {
  keysInRange.set(args, keys);
  return args;
}

export class BatchWork {
  hasClaims = false;
  /** Whether its results tell `ItemEstimates` anything. */
  hasEstimates = false;
  readonly #items: ItemEstimates;
  #work = 0;
  #chargedBytes = 0;
  #firstQueue: string | undefined;
  #otherQueues: Set<string> | undefined;

  constructor(items: ItemEstimates) {
    this.#items = items;
  }

  get isFull(): boolean {
    return this.#work >= batchCallsMax || this.#chargedBytes >= chargedBytesMax;
  }

  /** Other reads cost little, or the size of the response bounds them. */
  addRead({ rule, args }: Sized): void {
    if (rule.name !== listItems.name) return;
    this.#work += Math.max(1, this.#estimate(rule.name, (args as Args).limit!));
  }

  addWrite({ rule, args, blobs }: Sized): void {
    // Every put, push and message has one blob.
    let writes = blobs.length;
    if (typeof args === 'object' && args !== null && !Array.isArray(args)) {
      const fields: Args = args;
      const changes = own(fields, 'changes');
      this.#addQueue(own(fields, 'queue'));
      if (rule.name === claimItems.name) {
        this.hasClaims = true;
        writes = this.#estimate(rule.name, fields.max!);
      } else if (rule.name === purgeItems.name)
        writes =
          own(fields, 'until') === undefined
            ? this.#estimate(rule.name, purgedPerCall)
            : purgedPerCall;
      else if (rule.name === deleteRange.name) {
        writes = keysInRange.get(args) ?? 0;
        this.#chargedBytes += rangeScanBytes + writes * keyChangeBytes;
      }
      if (changes !== undefined) writes += this.#addChanges(changes);
      writes = Math.max(writes, own(fields, 'unchanged')?.length ?? 0);
    }
    this.#work += Math.max(1, writes);
  }

  #estimate(operation: string, itemsMax: number): number {
    this.hasEstimates = true;
    return this.#items.of(operation, itemsMax);
  }

  /** Returns the number of writes that have no blob. */
  #addChanges(changes: Changes): number {
    const events = own(changes, 'events') ?? [];
    for (const { queue } of own(changes, 'pushes') ?? []) this.#addQueue(queue);
    for (const { queue } of events) this.#addQueue(queue);
    return events.length + (own(changes, 'deletes')?.length ?? 0);
  }

  #addQueue(queue: string | undefined): void {
    this.#firstQueue ??= queue;
    if (queue === undefined || queue === this.#firstQueue || this.#otherQueues?.has(queue)) return;
    this.#otherQueues ??= new Set();
    this.#otherQueues.add(queue);
    this.#work += workPerQueue;
  }
}

/** How many items a result holds, for the operations whose work depends on that. */
const itemCounters = new Map<string, (value: unknown, blobs: number) => number>([
  [claimItems.name, (_, blobs) => blobs],
  [purgeItems.name, (value) => (value as Purged | null)?.count ?? 0],
  [listItems.name, (value) => (value as Page | null)?.items?.length ?? 0],
]);

/** How many items a call will probably find. Only the member knows, so this follows its results. */
export class ItemEstimates {
  readonly #averages = new Map<string, number>();

  of(operation: string, itemsMax: number): number {
    return Math.min(itemsMax, this.#averages.get(operation) ?? itemsMax);
  }

  learn(calls: readonly Sized[], results: readonly WireResult[]): void {
    for (const [operation, itemsIn] of itemCounters) {
      let count = 0;
      let items = 0;
      for (let at = 0; at < results.length; at++) {
        const result = results[at]!;
        if (calls[at]!.rule.name !== operation || isWireError(result)) continue;
        count++;
        items += itemsIn(result[0], result[2]);
      }
      if (count > 0) this.#averages.set(operation, Math.ceil(items / count));
    }
  }

  /** Purges and listings are rare, so one burst says little about the next. */
  endBurst(): void {
    this.#averages.delete(purgeItems.name);
    this.#averages.delete(listItems.name);
  }
}

/** Ignores what the host has added to `Object.prototype`. */
function own<Fields extends object, Name extends keyof Fields>(fields: Fields, name: Name) {
  return Object.hasOwn(fields, name) ? fields[name] : undefined;
}
