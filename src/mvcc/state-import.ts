/**
 * Imports key history in revision order, with leases, into an empty store. Earlier history may have
 * been compacted, so versions and create revisions are taken from the input. The same input gives
 * the same store and hash on every member.
 */
import { compareBytes } from '../base/compare-bytes.ts';
import { QuorateError } from '../base/errors.ts';
import { storeKeyBytesMax } from '../ports/store.ts';
import type { LayeredStore } from '../storage/layered-store.ts';
import {
  type AuthRole,
  type AuthUser,
  authRowKey,
  authRows,
  encodeAuthMetadata,
  encodeRole,
  encodeUser,
} from './auth-table.ts';
import { entryAfter, entryOf, writeRecord } from './key-change.ts';
import { type Revision, recordPrefix } from './layout.ts';
import type { Lease } from './leases.ts';
import { leaseTtlSecondsMax } from './model.ts';
import { type PresentParts, partsOf } from './model-parts.ts';
import type { KeyState } from './record.ts';

export class StateImport {
  readonly #storage: LayeredStore;
  readonly #parts: PresentParts;
  #last: Revision = { main: 0, sub: -1 };

  /** @param compactRevision −1 if nothing was compacted */
  constructor(storage: LayeredStore, compactRevision: number) {
    this.#storage = storage;
    this.#parts = partsOf(storage);
    // Leave `compactedThrough` alone, so that the background cleanup still removes obsolete
    // records.
    this.#parts.metadata.compactRevision = compactRevision;
  }

  /**
   * Imports a lease. All leases must precede the keys.
   * @throws QuorateError `lease-exists`, `snapshot-damaged`
   */
  lease({ id, ttlSeconds, remainingSeconds }: Omit<Lease, 'revoking'>): void {
    if (id === 0n || ttlSeconds > leaseTtlSecondsMax || remainingSeconds > leaseTtlSecondsMax) {
      throw damaged(`invalid lease ${id} with a TTL of ${ttlSeconds} s`);
    }
    const { leases } = this.#parts;
    leases.grant(id, ttlSeconds);
    if (remainingSeconds > 0) leases.checkpoint(id, remainingSeconds);
  }

  /** @throws QuorateError `snapshot-damaged` if revisions are not strictly increasing. */
  reach(latest: Revision): void {
    const { main, sub } = this.#last;
    if (latest.main < main || (latest.main === main && latest.sub <= sub)) {
      throw damaged('its revisions are not in order');
    }
    this.#last = latest;
  }

  /** @throws as {@link StateImport.reach} */
  change(latest: Revision, key: Uint8Array, value: Uint8Array, state: KeyState): void {
    this.reach(latest);
    const parts = this.#parts;
    const { counts, leases } = parts;
    const before = entryOf(parts, key);
    const entry = entryAfter(parts, before, state, latest);
    writeRecord(parts, key, value, entry, before);
    const place = parts.index.set(key, entry);
    const wasLive = before !== undefined && !before.deleted;
    const leaseBefore = wasLive ? before.lease : 0n;
    if (leaseBefore !== 0n && leaseBefore !== state.lease) leases.detach(leaseBefore, place);
    // An old version of a key may name a lease that no longer exists, so attach only to existing
    // ones.
    const attaches = state.lease !== 0n && leaseBefore !== state.lease;
    if (attaches && leases.find(state.lease) !== undefined) {
      leases.attach(state.lease, key.slice(), place);
    }
    if (wasLive && state.deleted) counts.removed(key);
    else if (!wasLive && !state.deleted) counts.added(key);
  }

  /**
   * Imports a row of `quorate/store` state, which has no history.
   * @throws QuorateError `snapshot-damaged`
   */
  record(key: Uint8Array, value: Uint8Array): void {
    if (key[0] !== recordPrefix || key.length > storeKeyBytesMax)
      throw damaged('a store record has an invalid key');
    this.#storage.put(key.slice(), value.slice());
  }

  rules(rules: {
    readonly enabled: boolean;
    readonly revision: number;
    readonly users: readonly AuthUser[];
    readonly roles: readonly AuthRole[];
  }): void {
    for (const user of rules.users) {
      this.#storage.put(authRowKey(authRows.user, user.name), encodeUser(user));
    }
    for (const role of rules.roles) {
      const permissions = [...role.permissions].sort(
        (a, b) => compareBytes(a.key, b.key) || compareBytes(a.rangeEnd, b.rangeEnd),
      );
      this.#storage.put(authRowKey(authRows.role, role.name), encodeRole({ ...role, permissions }));
    }
    this.#storage.put(authRowKey(authRows.facts, ''), encodeAuthMetadata(rules));
  }

  /**
   * Completes the import. The caller must then flush the store.
   *
   * @param bump how much to raise the revision, so that clients that saw revisions later than the
   * snapshot's never see one reused
   * @returns the revision and the count of keys
   */
  finish(bump: { readonly by: number; readonly markCompacted: boolean }): {
    readonly revision: number;
    readonly keys: number;
  } {
    const { metadata, counts, index } = this.#parts;
    metadata.revision = Math.max(1, this.#last.main, metadata.compactRevision) + bump.by;
    if (!Number.isSafeInteger(metadata.revision)) throw damaged('its revisions are too high');
    if (bump.markCompacted) metadata.compactRevision = metadata.revision;
    metadata.layers = index.layers;
    metadata.save();
    counts.save();
    this.#storage.commit();
    return { revision: metadata.revision, keys: counts.total };
  }
}

function damaged(what: string): QuorateError {
  return new QuorateError('snapshot-damaged', `cannot import the state: ${what}`);
}
