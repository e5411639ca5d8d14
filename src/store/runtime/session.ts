/**
 * A session: what the store keeps of this process as long as it lives. It is a lease that is kept
 * alive; locks, leadership and receipts hang on it, and go when the process is gone.
 *
 * The cluster counts a lease's time from when it hears of it, this process from before it has sent
 * that, on its monotonic clock, and gives up while a part of the time is left. So `lost` fires before
 * anybody else can hold what hangs on the session, unless the process itself stood still, or clocks
 * run apart by more than that part.
 */
import { FiredSignal } from '../../base/cancel-signal.ts';
import { QuorateError } from '../../base/errors.ts';
import type { Cancel } from '../../ports/callbacks.ts';
import type { Lease } from '../backends/home.ts';
import { Numbers } from '../locks/numbers.ts';
import type { Asking, CallOptions } from './asking.ts';
import { Receipts } from './receipts.ts';

/** The part of a lease's time that is left when it is given up. */
const spareShare = 0.2;
/** Parts of a lease's time after which it is renewed. */
const renewalShare = 0.25;

export class Session {
  readonly lease: bigint;
  /** Fires, with the error `lock-lost`, when the session can no longer be relied on. */
  readonly lost = new FiredSignal();
  readonly receipts: Receipts;
  readonly numbers = new Numbers();
  readonly #asking: Asking;
  readonly #ttlMs: number;
  #reliableUntilMs = 0;
  #cancelEnd: Cancel = () => {};
  #cancelRenewal: Cancel = () => {};

  /** @param sentMs when the lease was asked for, by the monotonic clock */
  constructor(asking: Asking, { id, ttlSeconds }: Lease, sentMs: number) {
    this.#asking = asking;
    this.lease = id;
    this.receipts = new Receipts(id);
    this.#ttlMs = ttlSeconds * 1000;
    this.#renewed(sentMs);
    this.#watchTheTime();
    this.#renewLater();
  }

  /** Whether it can be relied on now: asked anew, for a process that stood still hears no timers. */
  get alive(): boolean {
    if (!this.lost.aborted && this.#asking.clock.monotonicMs() >= this.#reliableUntilMs) {
      this.lose('this process stood still, or could not reach the cluster, for too long');
    }
    return !this.lost.aborted;
  }

  /** Gives the session up, and all that hangs on it. */
  lose(reason: string): void {
    this.#cancelEnd();
    this.#cancelRenewal();
    this.lost.fire(new QuorateError('lock-lost', reason));
  }

  #renewed(sentMs: number): void {
    this.#reliableUntilMs = sentMs + this.#ttlMs * (1 - spareShare);
  }

  #watchTheTime(): void {
    if (!this.alive) return;
    const leftMs = Math.max(0, this.#reliableUntilMs - this.#asking.clock.monotonicMs());
    this.#cancelEnd = this.#asking.clock.after(leftMs, () => this.#watchTheTime());
  }

  #renewLater(): void {
    const delayMs = this.#ttlMs * renewalShare;
    this.#cancelRenewal = this.#asking.clock.after(delayMs, () => void this.#renew());
  }

  async #renew(): Promise<void> {
    const { home, clock } = this.#asking;
    while (!this.lost.aborted) {
      let sentMs = 0;
      try {
        const options = { timeoutMs: this.#ttlMs * renewalShare };
        const ttlSeconds = await this.#asking.ask(options, (limits) => {
          sentMs = clock.monotonicMs();
          return home.keepLease(this.lease, limits);
        });
        if (this.lost.aborted) return;
        if (ttlSeconds === 0) return this.lose('the cluster has given this process up');
        this.#renewed(sentMs);
        return this.#renewLater();
      } catch (error) {
        if (this.#asking.closed.aborted) return;
        home.logger.debug({ err: error }, 'a session could not be renewed yet');
      }
    }
  }
}

/** The session of a store: opened when it is first needed, and anew after it was lost. */
export class SessionKeeper {
  readonly #asking: Asking;
  readonly #ttlSeconds: number;
  #opening: Promise<Session> | undefined;
  #session: Session | undefined;

  constructor(asking: Asking, ttlMs: number) {
    this.#asking = asking;
    this.#ttlSeconds = Math.ceil(ttlMs / 1000);
  }

  /** The session that lives, or a new one. */
  async current(): Promise<Session> {
    if (this.#session?.alive === true) return this.#session;
    this.#opening ??= this.#open().finally(() => {
      this.#opening = undefined;
    });
    return this.#opening;
  }

  /** Ends what hangs on the session now, rather than when its time is up. */
  async end(options: CallOptions): Promise<void> {
    const session = this.#session;
    if (session === undefined || !session.alive) return;
    session.lose('the store has closed');
    const { home } = this.#asking;
    await this.#asking.ask(options, (limits) => home.revokeLease(session.lease, limits));
  }

  async #open(): Promise<Session> {
    const { home, clock } = this.#asking;
    let sentMs = 0;
    const lease = await this.#asking.ask({}, (limits) => {
      sentMs = clock.monotonicMs();
      return home.grantLease(this.#ttlSeconds, limits);
    });
    this.#session = new Session(this.#asking, lease, sentMs);
    return this.#session;
  }
}
