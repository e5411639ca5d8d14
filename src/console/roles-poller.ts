/**
 * Polls the member roles of a cluster that manages its own membership. The leader reports them, so
 * the wait is bounded: console updates must keep flowing when there is no leader.
 */
import type { ManagedStatus } from '../member/cluster/manager.ts';
import type { Clock } from '../ports/clock.ts';
import { waitAtMost } from '../ports/sleep.ts';
import { type Update, updateEveryMs } from './protocol.ts';

/** How long an update waits for the roles. */
const waitMs = 500;
/**
 * Older roles are not shown, because showing a wrong fault tolerance is worse than showing none.
 */
const rolesAgeMsMax = 3_000;

export class RolesPoller {
  readonly #clock: Clock;
  readonly #fetch: () => Promise<ManagedStatus | undefined>;
  #isManaged: boolean;
  #latest: { readonly status: ManagedStatus; readonly atMs: number } | undefined;
  #polledMs = Number.NEGATIVE_INFINITY;
  #isInFlight = false;
  #refreshOrTimeout: Promise<void> = Promise.resolve();

  /** @param isManaged whether the cluster is already known to manage its own membership */
  constructor(clock: Clock, fetch: () => Promise<ManagedStatus | undefined>, isManaged: boolean) {
    this.#clock = clock;
    this.#fetch = fetch;
    this.#isManaged = isManaged;
  }

  /** Returns the latest roles. Concurrent viewers share one request. Never rejects. */
  async current(): Promise<Pick<Update, 'managed'>> {
    const clock = this.#clock;
    if (!this.#isInFlight && clock.monotonicMs() - this.#polledMs >= updateEveryMs / 2) {
      this.#refreshOrTimeout = waitAtMost(clock, waitMs, this.#refresh());
    }
    await this.#refreshOrTimeout;
    const latest = this.#latest;
    if (latest !== undefined && clock.monotonicMs() - latest.atMs < rolesAgeMsMax)
      return { managed: latest.status };
    return this.#isManaged ? { managed: 'unknown' } : {};
  }

  async #refresh(): Promise<void> {
    this.#isInFlight = true;
    this.#polledMs = this.#clock.monotonicMs();
    // A failure is reported to the viewer, as `unknown`.
    const status = await this.#fetch().catch(() => undefined);
    this.#latest = status && { status, atMs: this.#clock.monotonicMs() };
    this.#isManaged ||= status !== undefined;
    this.#isInFlight = false;
  }
}
