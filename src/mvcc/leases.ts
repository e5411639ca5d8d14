/**
 * The replicated state of leases: the granted TTL, the last checkpointed remaining time, and the
 * attached keys, which are deleted with the lease. The leader's clock decides expiry.
 *
 * Leases are read from the store on demand, because there may be a million.
 */
import { ByteReader, ByteWriter } from '../base/binary.ts';
import { compareBytes } from '../base/compare-bytes.ts';
import { type ErrorCode, QuorateError } from '../base/errors.ts';
import type { StoreView } from '../ports/store.ts';
import type { StoreEditor } from '../storage/staged-layer.ts';
import { attachmentPrefix, indexPrefix, leaseBytes, leaseId, leasePrefix } from './layout.ts';
import type { LeaseRevokeRequest } from './request.ts';

/** The replicated state of a lease. */
export interface Lease {
  readonly id: bigint;
  readonly ttlSeconds: number;
  /** The remaining TTL at the last checkpoint. 0 means no checkpoint: the full TTL remains. */
  readonly remainingSeconds: number;
  /**
   * Whether it is being revoked over several transactions because it has many keys. No more keys
   * can be attached.
   */
  readonly revoking: boolean;
}

/** Limits which of a lease's keys are read. */
export interface KeySelection {
  readonly keysMax?: number | undefined;
  /** The short keys in this range are left out. */
  readonly skipped?: { readonly from: Uint8Array; readonly to: Uint8Array };
}

export class Leases {
  readonly #storage: StoreEditor;
  /**
   * The keys that the next revocation deletes, cached. Cleared when any key is attached or
   * detached.
   */
  #found: { readonly request: LeaseRevokeRequest; readonly keys: Uint8Array[] } | undefined;

  constructor(storage: StoreEditor) {
    this.#storage = storage;
  }

  find(id: bigint): Lease | undefined {
    const bytes = this.#storage.get(leaseKey(id));
    return bytes && decodeLease(id, bytes);
  }

  /**
   * Returns the lease, if keys may be attached to it.
   * @throws QuorateError `lease-not-found`
   */
  usable(id: bigint): Lease {
    const lease = this.find(id);
    if (lease === undefined || lease.revoking) throw refusal('lease-not-found', id);
    return lease;
  }

  /** All leases, ordered by encoded id. The store must not change during iteration. */
  all(): IterableIterator<Lease> {
    return allLeases(this.#storage);
  }

  /** @throws QuorateError `lease-exists`; `lease-not-found` for id 0, which means none. */
  grant(id: bigint, ttlSeconds: number): void {
    if (id === 0n) throw refusal('lease-not-found', id);
    if (this.find(id) !== undefined) throw refusal('lease-exists', id);
    this.#set({ id, ttlSeconds, remainingSeconds: 0, revoking: false });
  }

  /**
   * Records the remaining TTL, so that a new leader does not restart it. Ignores unknown leases.
   */
  checkpoint(id: bigint, remainingSeconds: number): void {
    const lease = this.find(id);
    if (lease !== undefined && !lease.revoking) this.#set({ ...lease, remainingSeconds });
  }

  /** Whether the next revocation has at least `many` keys. */
  revokesMany(request: LeaseRevokeRequest, many: number): boolean {
    const keys = this.keys(request.id, { keysMax: many });
    this.#found = keys.length < many ? { request, keys } : undefined;
    return keys.length >= many;
  }

  /**
   * Starts or continues a revocation. Returns at most `keysMax` sorted keys to delete now. If there
   * are more, the lease remains until they are deleted too.
   *
   * @throws QuorateError `lease-not-found`
   */
  revoke(
    request: LeaseRevokeRequest,
    keysMax: number,
  ): { readonly keys: Uint8Array[]; readonly more: boolean } {
    const { id } = request;
    const found = this.#found?.request === request ? this.#found.keys : undefined;
    this.#found = undefined;
    const lease = this.find(id);
    if (lease === undefined) throw refusal('lease-not-found', id);
    const keys = found ?? this.keys(id, { keysMax: keysMax + 1 });
    const more = keys.length > keysMax;
    if (more) {
      keys.length = keysMax;
      this.#set({ ...lease, revoking: true });
    } else this.#storage.remove(leaseKey(id));
    return { keys: keys.sort(compareBytes), more };
  }

  /**
   * Up to `keysMax` of the lease's keys: short keys in order, then those that the index splits up.
   */
  keys(id: bigint, { keysMax = Infinity, skipped }: KeySelection = {}): Uint8Array[] {
    const start = attachmentKey(id, new Uint8Array(0));
    const end = attachmentKey(id, Uint8Array.of(0xff));
    const placeOf = (key: Uint8Array) => attachmentKey(id, Uint8Array.of(indexPrefix, ...key));
    const ranges = skipped
      ? [
          { from: start, to: placeOf(skipped.from) },
          { from: placeOf(skipped.to), to: end },
        ]
      : [{ from: start, to: end }];
    const keys: Uint8Array[] = [];
    for (const range of ranges) {
      for (const { key, value } of this.#storage.range(range)) {
        if (keys.length >= keysMax) return keys;
        keys.push(key[start.length] === indexPrefix ? key.subarray(start.length + 1) : value);
      }
    }
    return keys;
  }

  /**
   * @param place the store key of the key's index entry, which unlike `key` has a bounded length
   */
  attach(id: bigint, key: Uint8Array, place: Uint8Array): void {
    this.#found = undefined;
    this.#storage.put(attachmentKey(id, place), place[0] === indexPrefix ? nothing : key);
  }

  detach(id: bigint, place: Uint8Array): void {
    this.#found = undefined;
    this.#storage.remove(attachmentKey(id, place));
  }

  #set({ id, ttlSeconds, remainingSeconds, revoking }: Lease): void {
    const writer = new ByteWriter(20).number(ttlSeconds).number(remainingSeconds).flag(revoking);
    this.#storage.put(leaseKey(id), writer.finish());
  }
}

/** All leases of a state. */
export function* allLeases(view: StoreView): IterableIterator<Lease> {
  const from = Uint8Array.of(leasePrefix);
  for (const { key, value } of view.range({ from, to: Uint8Array.of(leasePrefix + 1) })) {
    yield decodeLease(leaseId(key, 1), value);
  }
}

const nothing = new Uint8Array(0);

function leaseKey(id: bigint): Uint8Array {
  const key = new Uint8Array(9);
  key[0] = leasePrefix;
  key.set(leaseBytes(id), 1);
  return key;
}

function attachmentKey(id: bigint, place: Uint8Array): Uint8Array {
  const key = new Uint8Array(9 + place.length);
  key[0] = attachmentPrefix;
  key.set(leaseBytes(id), 1);
  key.set(place, 9);
  return key;
}

function decodeLease(id: bigint, bytes: Uint8Array): Lease {
  const reader = new ByteReader(bytes);
  const ttlSeconds = reader.number();
  const remainingSeconds = reader.number();
  return { id, ttlSeconds, remainingSeconds, revoking: reader.flag() };
}

function refusal(code: ErrorCode, id: bigint): QuorateError {
  return new QuorateError(code, `lease ${id}: ${code}`);
}
