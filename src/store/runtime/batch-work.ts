/**
 * Estimates how long members take to apply a batch, in writes. A batch is one log entry, which blocks
 * every member's event loop until it is applied, and a single call can hold thousands of writes.
 */
import type { Changes } from '../../primitives/changes.ts';
import { batchCallsMax, isWireError, type WireResult } from '../../primitives/native/protocol.ts';
import { claimItems } from '../../primitives/queue/work.ts';
import type { Sized } from './pending-bytes.ts';

/** Each further queue has its own state and index pages to load and write back. */
const workPerQueue = 4;

interface Args {
  readonly queue?: string;
  readonly max?: number;
  readonly changes?: Changes;
  readonly unchanged?: readonly unknown[];
}

export class BatchWork {
  hasClaims = false;
  readonly #itemsPerClaim: number;
  #work = 0;
  #firstQueue: string | undefined;
  #otherQueues: Set<string> | undefined;

  /** @param itemsPerClaim how many items a claim is expected to get, if it asks for as many */
  constructor(itemsPerClaim: number) {
    this.#itemsPerClaim = itemsPerClaim;
  }

  /** Whether the batch takes as long as a full batch of puts. */
  get isFull(): boolean {
    return this.#work >= batchCallsMax;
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
        writes = Math.min(fields.max!, this.#itemsPerClaim);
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

/** The mean number of items that the claims of a batch got. Undefined if none succeeded. */
export function itemsPerClaim(calls: readonly Sized[], results: readonly WireResult[]) {
  let claims = 0;
  let items = 0;
  for (let at = 0; at < results.length; at++) {
    const result = results[at]!;
    if (calls[at]!.rule.name !== claimItems.name || isWireError(result)) continue;
    claims++;
    // Each item comes with one blob.
    items += result[2];
  }
  return claims === 0 ? undefined : Math.ceil(items / claims);
}

/** Ignores what the host has added to `Object.prototype`. */
function own<Fields extends object, Name extends keyof Fields>(fields: Fields, name: Name) {
  return Object.hasOwn(fields, name) ? fields[name] : undefined;
}
