/**
 * The outcomes that a copy keeps for idempotency keys, and the records of the calls that produced them.
 *
 * A record is in another key, because release 0.7 rejects an outcome with further bytes. That release
 * writes no records, so one counts only if it has the revision of its outcome.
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
}

/** Without `holders`, the caller has chosen the lifetime. */
export type CallRecord = readonly [digests: readonly number[], holders?: readonly string[]];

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
  /** By revision: the record that a commit's outcomes share. It stays while any of its keys does. */
  readonly #shared = new Map<number, { keys: number; record?: Stored }>();
  /** The keys of the outcomes that each job holds. */
  readonly #held = new Map<string, Set<ByteString>>();

  get(key: ByteString): (Kept & { readonly revision: number }) | undefined {
    const stored = this.#stored.get(key);
    const outcome = thawValue(stored?.value);
    if (!(outcome instanceof Uint8Array)) return undefined;
    const { revision } = stored!;
    const own = this.#stored.get(folders.call + key);
    const [digests, holders] = recordOf(
      own?.revision === revision ? own : this.#shared.get(revision)?.record,
    );
    return { outcome, digests, holders, revision };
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
      return this.#index(key.slice(folders.call.length), before, stored);
    if (before !== undefined && --this.#shared.get(before.revision)!.keys === 0)
      this.#shared.delete(before.revision);
    if (stored === undefined) return;
    const shared = this.#shared.getOrInsertComputed(stored.revision, () => ({ keys: 0 }));
    shared.keys++;
    if (!key.startsWith(folders.result)) shared.record = stored;
  }

  #index(key: ByteString, before: Stored | undefined, after: Stored | undefined): void {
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
