/**
 * A session is a lease that this process keeps alive. Locks, leaderships and claims end with it.
 *
 * The cluster counts the TTL from when it receives a renewal. This process counts from before it sent
 * it and keeps a margin, so `lost` fires before another process can take over, unless this one is paused.
 */
import { CancelController } from '../../base/cancel-signal.ts';
import { QuorateError } from '../../base/errors.ts';
import type { Cancel } from '../../ports/callbacks.ts';
import { after } from '../../ports/sleep.ts';
import type { BackgroundRenewal, Lease } from '../backends/backend.ts';
import { type Limits, storeClosed } from '../backends/calls/deadline.ts';
import { hasCode, mayBeApplied, withOutcome } from '../backends/calls/failures.ts';
import type { RetryingClient } from '../backends/calls/retrying-client.ts';
import { KeyNumbers } from './key-numbers.ts';
import { Receipts } from './optimistic/receipts.ts';

/** Fractions of the TTL: how early the session counts as lost, and how often it is renewed. */
const safetyMargin = 0.2;
const renewalInterval = 0.25;
/** A new lease of this age could be lost before its first renewal. */
const staleAfter = 0.6;
/** A timer that is this late shows a blocked event loop. */
const blockedAfter = 0.05;

export const leaseGone = 'the session lease expired or was revoked';

export class Session {
  readonly lease: bigint;
  /** The lease in hexadecimal. */
  readonly id: string;
  /** Fires with a `lock-lost` error when the session can no longer be relied on. */
  readonly lost = new CancelController();
  /** The session was lost because the cluster no longer has its lease. */
  isLeaseGone = false;
  /** The session was lost while this process was blocked or paused, perhaps by a handler. */
  wasBlocked = false;
  readonly receipts: Receipts;
  readonly numbers = new KeyNumbers();
  readonly #client: RetryingClient;
  readonly #ttlMs: number;
  readonly #background: BackgroundRenewal | undefined;
  #reliableUntilMs = 0;
  #cancelTimer: Cancel = () => {};

  /** @param sentMs monotonic time before the lease was requested */
  constructor(client: RetryingClient, { id, ttlSeconds, clusterId }: Lease, sentMs: number) {
    this.#client = client;
    this.lease = id;
    this.id = id.toString(16);
    this.receipts = new Receipts(id);
    this.#ttlMs = ttlSeconds * 1000;
    this.#background = client.backend.renewInBackground(id, this.#ttlMs * renewalInterval);
    this.#renewed(sentMs);
    void this.#keepAlive(sentMs, clusterId);
  }

  /**
   * Whether the session is still valid. Reads the clock, because a blocked process's timers are
   * late.
   */
  get alive(): boolean {
    if (this.#client.clock.monotonicMs() >= this.#reliableUntilMs) this.#expire();
    return !this.lost.aborted;
  }

  /** Stops renewing, and notifies everything that depends on the session. */
  lose(reason: string): void {
    if (this.lost.aborted) return;
    this.wasBlocked =
      this.#client.clock.monotonicMs() > this.#reliableUntilMs + this.#ttlMs * blockedAfter;
    this.#client.backend.logger.warn(
      { lease: this.id },
      `session lost, with its locks and claims: ${reason}`,
    );
    this.end(reason);
  }

  /** Like {@link Session.lose}, when the cluster reports that the lease is gone. */
  loseLease(): void {
    this.isLeaseGone ||= !this.lost.aborted;
    this.lose(leaseGone);
  }

  /** Like {@link Session.lose}, for an orderly shutdown. */
  end(reason: string): void {
    this.#cancelTimer();
    this.#background?.stop();
    this.lost.fire(new QuorateError('lock-lost', reason));
  }

  /**
   * Handles the error of a lock or claim request. If the request may have succeeded, the session is
   * ended, so that nothing stays held unnoticed.
   */
  failedToAcquire(error: unknown): void {
    if (hasCode(error, 'lease-not-found')) this.loseLease();
    else if (mayBeApplied(error)) this.lose('the outcome of a lock or claim request is unknown');
  }

  #expire(): void {
    if (this.lost.aborted) return;
    const nowMs = this.#client.clock.monotonicMs();
    const ageMs = this.#background?.ageMs() ?? Number.POSITIVE_INFINITY;
    if (ageMs < this.#ttlMs * (1 - safetyMargin)) return this.#renewed(nowMs - ageMs);
    this.lose(
      `the session was not renewed within its TTL of ${this.#ttlMs} ms, because the event loop was blocked or the cluster was unreachable`,
    );
  }

  #renewed(sentMs: number): void {
    const { clock } = this.#client;
    this.#reliableUntilMs = sentMs + this.#ttlMs * (1 - safetyMargin);
    this.#cancelTimer();
    this.#cancelTimer = after(clock, this.#reliableUntilMs - clock.monotonicMs(), () =>
      this.#expire(),
    );
  }

  async #keepAlive(grantedMs: number, clusterId: bigint | undefined): Promise<void> {
    const client = this.#client;
    const intervalMs = this.#ttlMs * renewalInterval;
    const signal = this.lost;
    for (let sentMs = grantedMs; ;) {
      await client.rest(sentMs + intervalMs - client.clock.monotonicMs(), signal);
      const ttlSeconds = await client.persist({ action: 'renew the session', signal }, () =>
        client.retry({ timeoutMs: intervalMs, signal }, (limits) => {
          sentMs = client.clock.monotonicMs();
          return client.backend.call('keepLease', this.lease, { ...limits, clusterId });
        }),
      );
      if (ttlSeconds === undefined || signal.aborted) return this.end('the store is closed');
      if (ttlSeconds <= 0) return this.loseLease();
      this.#renewed(sentMs);
    }
  }
}

/** Opens a store's session on first use, and a new one after it is lost. */
export class SessionKeeper {
  onOpened: (lease: bigint) => void = () => {};
  readonly #client: RetryingClient;
  readonly #ttlSeconds: number;
  readonly #grantNatively: (lease: string, ttlSeconds: number) => Promise<void>;
  #opening: Promise<Session> | undefined;
  #session: Session | undefined;
  #ended = false;

  constructor(
    client: RetryingClient,
    ttlMs: number,
    grantNatively: (lease: string, ttlSeconds: number) => Promise<void>,
  ) {
    this.#client = client;
    this.#ttlSeconds = Math.ceil(ttlMs / 1000);
    this.#grantNatively = grantNatively;
  }

  /** The session, if there is a live one. */
  get live(): Session | undefined {
    return this.#session?.alive ? this.#session : undefined;
  }

  async current(): Promise<Session> {
    const { live } = this;
    if (live !== undefined) return live;
    this.#opening ??= this.#open().finally(() => {
      this.#opening = undefined;
    });
    return this.#opening;
  }

  /** Revokes the lease, so that other instances need not wait for its TTL. */
  async end(limits: Limits): Promise<void> {
    this.#ended = true;
    const session = this.live;
    if (session === undefined) return;
    session.end('the store is closed');
    await this.#client.retry(limits, (attempt) =>
      this.#client.backend.call('revokeLease', session.lease, attempt),
    );
  }

  async #open(): Promise<Session> {
    const { backend, clock } = this.#client;
    let sentMs = 0;
    const lease = await this.#client
      .retry({}, async (limits) => {
        // Nothing renews a lease before its response is read. If a blocked event loop has delayed
        // that, request a new one, while nothing depends on it yet.
        for (;;) {
          if (this.#ended) throw storeClosed();
          sentMs = clock.monotonicMs();
          const granted = await backend.call('grantLease', this.#ttlSeconds, limits);
          const isFresh = clock.monotonicMs() - sentMs < granted.ttlSeconds * 1000 * staleAfter;
          if (isFresh || limits.signal.aborted) return granted;
        }
      })
      .catch((error: unknown) => this.#openInFullStore(error));
    this.onOpened(lease.id);
    this.#session = new Session(this.#client, lease, sentMs);
    return this.#session;
  }

  async #openInFullStore(failure: unknown): Promise<Lease> {
    if (!hasCode(failure, 'no-space')) throw failure;
    const { random } = this.#client.backend;
    const id = (BigInt(random.uint32() >>> 1) << 32n) | BigInt(random.uint32()) | 1n;
    const ttlSeconds = Math.max(2, this.#ttlSeconds);
    try {
      await this.#grantNatively(id.toString(16), ttlSeconds);
    } catch (error) {
      throw hasCode(error, 'native-store-required') ? failure : withOutcome(error, false);
    }
    return { id, ttlSeconds };
  }
}
