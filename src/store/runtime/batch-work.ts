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
  readonly #items: ItemEstimates;
  readonly #workMax: number;
  #work = 0;
  #chargedBytes = 0;
  #firstQueue: string | undefined;
  #otherQueues: Set<string> | undefined;

  constructor(items: ItemEstimates, workMax: number) {
    this.#workMax = workMax;
    this.#items = items;
  }

  get isFull(): boolean {
    return this.#work >= this.#workMax || this.#chargedBytes >= chargedBytesMax;
  }

  add({ rule, args, blobs }: Sized): void {
    // Every put, push and message has one blob.
    let writes = blobs.length;
    if (typeof args === 'object' && args !== null && !Array.isArray(args)) {
      const fields: Args = args;
      const changes = own(fields, 'changes');
      this.#addQueue(own(fields, 'queue'));
      if (rule.name === claimItems.name) {
        this.hasClaims = true;
        writes = Math.min(fields.max!, this.#items.perClaim);
      } else if (rule.name === purgeItems.name)
        writes = own(fields, 'until') === undefined ? this.#items.perPurge : purgedPerCall;
      else if (rule.name === deleteRange.name) {
        writes = keysInRange.get(args) ?? 0;
        this.#chargedBytes += rangeScanBytes + writes * keyChangeBytes;
      }
      if (changes !== undefined) writes += this.#addChanges(changes);
      writes = Math.max(writes, own(fields, 'unchanged')?.length ?? 0);
    }
    this.#work += Math.max(1, writes);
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

/** How many items a claim or purge will probably find. Only the member knows, so this follows its results. */
export class ItemEstimates {
  perClaim = batchCallsMax;
  perPurge = purgedPerCall;

  learn(calls: readonly Sized[], results: readonly WireResult[]): void {
    let claims = 0;
    let claimed = 0;
    let purges = 0;
    let purged = 0;
    for (let at = 0; at < results.length; at++) {
      const result = results[at]!;
      const { name } = calls[at]!.rule;
      if (name === claimItems.name && !isWireError(result)) {
        claims++;
        // Each item comes with one blob.
        claimed += result[2];
      } else if (name === purgeItems.name) {
        purges++;
        if (!isWireError(result)) purged += (result[0] as Purged | null)?.count ?? 0;
      }
    }
    if (claims > 0) this.perClaim = Math.ceil(claimed / claims);
    if (purges > 0) this.perPurge = Math.ceil(purged / purges);
  }

  /** Purges are rare, so one burst says little about the next. */
  endBurst(): void {
    this.perPurge = purgedPerCall;
  }
}

/** Ignores what the host has added to `Object.prototype`. */
function own<Fields extends object, Name extends keyof Fields>(fields: Fields, name: Name) {
  return Object.hasOwn(fields, name) ? fields[name] : undefined;
}
