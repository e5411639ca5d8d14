/**
 * The outcomes that a copy keeps for idempotency keys, and the records of the calls that produced them.
 *
 * A call's record (the digests of its input, and the jobs that hold its key) is stored apart from its
 * outcome. Suppose that one commit, at revision 7, runs `pay` for a request and for a job:
 *
 * | Key | Value |
 * |---|---|
 * | `result/pay/a` | the request's outcome |
 * | `result/pay/b` | the job's outcome |
 * | `call/result/pay/b` | the *own* record of `b`, which names the job |
 * | `call/ID` | the *shared* record, for the commit's outcomes that have no own one |
 *
 * An outcome finds its shared record by the revision, so that record stays until the last key of revision
 * 7 is gone. An own record counts only if it has the outcome's revision: release 0.7 stored outcomes alone.
 * A machine of 0.8 without `strict` kept the shared record in `control/commit/ID`.
 */
import { latin1Bytes } from '../../base/latin1.ts';
import { thawValue } from '../../machine/frozen-value.ts';
import { decodeValue } from '../../machine/value-reader.ts';
import type { ByteString } from '../../primitives/byte-string.ts';
import { resultHeapBytes } from './heap-size.ts';
import { folders } from './layout.ts';

export interface Kept {
  /** As `encodeOutcome` returns it. */
  readonly outcome: Uint8Array;
  /** Includes the digest of the first call's input. Empty if that is unknown. */
  readonly digests: readonly number[];
  /** The jobs that need the key until they have succeeded. Undefined if the caller has chosen its lifetime. */
  readonly holders: readonly string[] | undefined;
  /** Whether the first call may have come from a machine that accepted another input for its key. */
  readonly isLenient: boolean;
}

/** Without `holders`, the caller has chosen the lifetime. */
export type CallRecord = readonly [
  digests: readonly number[],
  holders?: readonly string[] | undefined,
  isStrict?: boolean,
];

interface Stored {
  readonly value: unknown;
  readonly revision: number;
  readonly bytes: number;
}

const unknownCall: CallRecord = [[], []];
const ownRecords = folders.call + folders.result;

export class KeptResults {
  heapBytes = 0;
  /** Outcomes and records, by key. */
  readonly #stored = new Map<ByteString, Stored>();
  /** By revision: how many of a commit's keys remain, and its shared record. */
  readonly #commits = new Map<number, { keys: number; record?: Stored }>();
  /** The keys of the outcomes that each job holds. */
  readonly #held = new Map<string, Set<ByteString>>();

  get(key: ByteString): (Kept & { readonly revision: number }) | undefined {
    const stored = this.#stored.get(key);
    const outcome = thawValue(stored?.value);
    if (!(outcome instanceof Uint8Array)) return undefined;
    const { revision } = stored!;
    const own = this.#stored.get(folders.call + key);
    const isOwn = own?.revision === revision;
    const record = isOwn ? own : this.#commits.get(revision)?.record;
    const [digests, holders, isStrict] = recordOf(record);
    const isLenient = isOwn ? isStrict !== true : typeof record?.value === 'string';
    return { outcome, digests, holders, isLenient, revision };
  }

  heldBy(work: string): ReadonlySet<ByteString> | undefined {
    return this.#held.get(work);
  }

  /** Stores an outcome, a record, or a commit's key that holds one. Undefined deletes it. */
  take(key: ByteString, stored: Stored | undefined): void {
    const before = this.#stored.get(key);
    this.heapBytes += resultHeapBytes(stored) - resultHeapBytes(before);
    if (stored === undefined) this.#stored.delete(key);
    else this.#stored.set(key, stored);
    if (key.startsWith(ownRecords))
      return this.#indexHolders(key.slice(folders.call.length), before, stored);
    if (before !== undefined) this.#leaveCommit(before);
    if (stored !== undefined) this.#joinCommit(stored, !key.startsWith(folders.result));
  }

  #joinCommit(stored: Stored, isRecord: boolean): void {
    const commit = this.#commits.getOrInsertComputed(stored.revision, () => ({ keys: 0 }));
    commit.keys++;
    if (isRecord) commit.record = stored;
  }

  #leaveCommit({ revision }: Stored): void {
    if (--this.#commits.get(revision)!.keys === 0) this.#commits.delete(revision);
  }

  #indexHolders(key: ByteString, before: Stored | undefined, after: Stored | undefined): void {
    for (const work of holdersIn(before)) {
      const keys = this.#held.get(work);
      if (keys?.delete(key) && keys.size === 0) this.#held.delete(work);
    }
    for (const work of holdersIn(after))
      this.#held.set(work, (this.#held.get(work) ?? new Set<ByteString>()).add(key));
  }
}

function recordOf(stored: Stored | undefined): CallRecord {
  const value = stored?.value;
  try {
    // The record of a commit's key stays encoded, because only a repeat reads it.
    const record = typeof value === 'string' ? decodeValue(latin1Bytes(value)) : value;
    return Array.isArray(record) ? (record as unknown as CallRecord) : unknownCall;
  } catch {
    // A later release has written it.
    return unknownCall;
  }
}

const holdersIn = (stored: Stored | undefined): readonly string[] => recordOf(stored)[1] ?? [];
