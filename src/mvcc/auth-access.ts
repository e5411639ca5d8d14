/**
 * Computes the permissions that a request needs: the keys it reads and writes, including nested
 * transactions. Requesting the previous value counts as a read. Attaching a lease lets its revoker
 * delete the key, so it requires write access to all of the lease's keys.
 */
import type { AuthIdentity, AuthRules } from './auth-rules.ts';
import type { TxnOperation } from './request.ts';

const nothing = new Uint8Array();

/** The range of all keys, for operations that affect every key. */
const everything = { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0) };

/**
 * Authorizes one caller's request against the current state. All methods throw as
 * `AuthRules.checkUser` does.
 */
export class Access {
  readonly #rules: AuthRules;
  readonly #identity: AuthIdentity | undefined;
  readonly #leaseKeys: (lease: bigint) => Iterable<Uint8Array>;
  /** Caches the check, because a transaction can attach thousands of keys to one lease. */
  #allowedLeases: Set<bigint> | undefined;

  /** @param leaseKeys returns the keys attached to a lease */
  constructor(
    rules: AuthRules,
    identity: AuthIdentity | undefined,
    leaseKeys: (lease: bigint) => Iterable<Uint8Array>,
  ) {
    this.#rules = rules;
    this.#identity = identity;
    this.#leaseKeys = leaseKeys;
  }

  /** Checks a key-value request, including nested operations. */
  operation(request: TxnOperation): void {
    if (!this.#rules.enabled) return;
    const rules = this.#rules;
    rules.checkUser(this.#identity);
    if (rules.isRoot(this.#identity!.user)) return;
    switch (request.type) {
      case 'range':
        return rules.checkRange(this.#identity, 'read', request);
      case 'put': {
        const single = { key: request.key, rangeEnd: nothing };
        rules.checkRange(this.#identity, 'write', single);
        if (request.prevKv) rules.checkRange(this.#identity, 'read', single);
        if (request.lease !== 0n) this.lease(request.lease);
        return;
      }
      case 'delete-range':
        rules.checkRange(this.#identity, 'write', request);
        if (request.prevKv) rules.checkRange(this.#identity, 'read', request);
        return;
      case 'txn':
        for (const compare of request.compare) rules.checkRange(this.#identity, 'read', compare);
        for (const operation of request.success) this.operation(operation);
        for (const operation of request.failure) this.operation(operation);
    }
  }

  /** Checks permission to revoke a lease, keep it alive or attach a key to it. */
  lease(lease: bigint): void {
    if (this.#allowedLeases?.has(lease)) return;
    this.#ofLease('write', lease);
    this.#allowedLeases ??= new Set();
    this.#allowedLeases.add(lease);
  }

  /**
   * Checks permission to inspect a lease: its existence and TTL reveal something about its keys.
   */
  leaseKeys(lease: bigint): void {
    this.#ofLease('read', lease);
  }

  /** Checks permission to compact, which discards the history of all keys. */
  compact(): void {
    this.#rules.checkRange(this.#identity, 'write', everything);
  }

  #ofLease(access: 'read' | 'write', lease: bigint): void {
    if (!this.#rules.enabled) return;
    this.#rules.checkUser(this.#identity);
    if (this.#rules.isRoot(this.#identity!.user)) return;
    for (const key of this.#leaseKeys(lease)) {
      this.#rules.checkRange(this.#identity, access, { key, rangeEnd: nothing });
    }
  }
}
