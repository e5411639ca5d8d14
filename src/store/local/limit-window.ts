/**
 * One process's counts in one window of a limiter.
 *
 * Of all the store's totals that justified an admission, take the newest. With that process's debt, it
 * fits `points`. Every other process relied on an older total, so at most its slack is missing. That needs
 * two rules: points in flight count as owed, and no key is evicted, which would add another slack. A point
 * that is reported twice can only cause an early denial.
 */
import { after } from '../../ports/sleep.ts';
import { limitPrefix } from '../../primitives/record-keys.ts';
import { mayBeApplied } from '../backends/calls/failures.ts';
import { wireName } from '../backends/key-layout.ts';
import { type LimitAnswer, takeUntil } from '../counters/limit.ts';
import type { Core } from '../runtime/core.ts';
import { KeyCounts } from './key-counts.ts';
import type { ReportGate } from './report-gate.ts';

export interface Policy {
  readonly points: number;
  readonly slack: number;
  readonly waitMs: number;
  readonly keysMax: number;
  readonly allowsLate: boolean;
  /** Whether denied points are used up too, as in the rate-limit libraries. They are never reported. */
  readonly countsDenials: boolean;
}

export interface LimiterStats {
  inFlight: number;
  reports: number;
  late: number;
  overflows: number;
  /** When the log last said that `keysMax` was reached. */
  warnedMs: number | undefined;
}

interface Count {
  /** The store's last total. */
  known: number;
  /** Admitted, but not in `known`. Negative while reserved points are unused. */
  owed: number;
  /** The largest admitted call, which may be owed even if it exceeds the slack. */
  costMax: number;
  /** The points that this process has denied. */
  denied: number;
  report: 'none' | 'in-flight' | 'late';
  /** After a rejected report, no other is sent before this time. */
  retryAtMs: number;
  waiters: Set<Waiter> | undefined;
}

interface Waiter {
  readonly cost: number;
  readonly policy: Policy;
  settle(verdict: Verdict): void;
}

type Verdict = 'admit' | 'deny' | 'unknown';

const retryMs = 1_000;
const warnEveryMs = 60_000;

function usedOf({ known, owed, denied }: Count, { countsDenials }: Policy): number {
  return known + owed + (countsDenials ? denied : 0);
}

function verdictOf(count: Count, cost: number, policy: Policy): Verdict {
  if (usedOf(count, policy) + cost > policy.points) return 'deny';
  return count.owed <= 0 || count.owed + cost <= policy.slack ? 'admit' : 'unknown';
}

/** An evicted key gains at most one slack or call: the store has the rest of its count, and reminds this process. */
function activityOf(count: Count, { points, slack }: Policy): 'quiet' | 'reported' | 'busy' {
  // express-slow-down has a limit of 0, so even a single visit is a denial.
  const wasDenied = count.denied > (points === 0 ? 1 : 0);
  const hasDebt = count.report !== 'none' || count.owed > Math.max(slack, count.costMax);
  if (wasDenied || hasDebt) return 'busy';
  return count.known === 0 ? 'quiet' : 'reported';
}

export class LimitWindow {
  readonly name: string;
  readonly endsMs: number;
  readonly #core: Core;
  readonly #prefix: string;
  readonly #stats: LimiterStats;
  readonly #gate: ReportGate;
  readonly #counts = new KeyCounts<Count>();

  constructor(
    core: Core,
    { name, perMs, endsMs }: { name: string; perMs: number; endsMs: number },
    stats: LimiterStats,
    gate: ReportGate,
  ) {
    this.endsMs = endsMs;
    this.#core = core;
    this.name = name;
    // No escaped name contains `%!`, so these keys meet none of `limit()`.
    this.#prefix = `${limitPrefix}${wireName(name)}%!${perMs}:`;
    this.#stats = stats;
    this.#gate = gate;
  }

  take(key: string, cost: number, policy: Policy): LimitAnswer | Promise<LimitAnswer> {
    const known = this.#counts.get(key);
    if (known === undefined) wireName(key);
    const count = known ?? {
      known: 0,
      owed: 0,
      costMax: 0,
      denied: 0,
      report: 'none',
      retryAtMs: 0,
      waiters: undefined,
    };
    if (cost === 0) return this.#apply(count, cost, policy, 'admit');
    const verdict = verdictOf(count, cost, policy);
    const needsEntry = known === undefined && (verdict !== 'deny' || policy.countsDenials);
    const isCounted = !needsEntry || this.#add(key, count, policy);
    if (verdict === 'deny') return this.#apply(count, cost, policy, verdict);
    if (!isCounted) return this.#apply(count, cost, policy, 'unknown');
    const mustWait = verdict === 'unknown' || count.waiters !== undefined;
    const answer =
      mustWait && count.report !== 'late' && policy.waitMs > 0
        ? this.#wait(count, cost, policy)
        : this.#apply(count, cost, policy, verdict);
    if (count.report === 'none') this.#reportIfDue(key, count, policy, mustWait);
    return answer;
  }

  /** @returns false if the key has no space. With `whenLate: 'deny'`, the bound allows no eviction. */
  #add(key: string, count: Count, policy: Policy): boolean {
    const { keysMax, allowsLate } = policy;
    if (this.#counts.size >= keysMax) {
      const hasEvicted = allowsLate && this.#counts.evict((each) => activityOf(each, policy));
      this.#stats.overflows++;
      this.#warnOfOverflow(policy);
      if (!hasEvicted) return false;
    }
    this.#counts.add(key, count);
    return true;
  }

  #warnOfOverflow({ keysMax, allowsLate }: Policy): void {
    const nowMs = this.#core.clock.monotonicMs();
    if (nowMs - (this.#stats.warnedMs ?? Number.NEGATIVE_INFINITY) < warnEveryMs) return;
    this.#stats.warnedMs = nowMs;
    const text = allowsLate
      ? 'a limiter has too many keys, so it forgets quiet ones and may admit more: raise keysMax'
      : 'a limiter has too many keys, so it denies new ones: raise keysMax';
    this.#core.logger.warn({ limiter: this.name, keysMax }, text);
  }

  #apply(count: Count, cost: number, policy: Policy, verdict: Verdict): LimitAnswer {
    const allowed = verdict === 'unknown' ? policy.allowsLate : verdict === 'admit';
    if (allowed) {
      count.owed += cost;
      count.costMax = Math.max(count.costMax, cost);
    } else count.denied += cost;
    const used = usedOf(count, policy);
    const leftMs = allowed ? 0 : Math.max(1, Math.ceil(this.endsMs - this.#core.clock.wallMs()));
    return {
      allowed,
      used,
      remaining: Math.max(0, policy.points - used),
      resetAt: new Date(this.endsMs),
      retryAfterMs: leftMs,
    };
  }

  #wait(count: Count, cost: number, policy: Policy): Promise<LimitAnswer> {
    return new Promise((resolve) => {
      const settle = (verdict: Verdict): void => {
        cancel();
        count.waiters!.delete(waiter);
        if (count.waiters!.size === 0) count.waiters = undefined;
        resolve(this.#apply(count, cost, policy, verdict));
      };
      const cancel = after(this.#core.clock, policy.waitMs, () =>
        settle(verdictOf(count, cost, policy)),
      );
      const waiter = { cost, policy, settle };
      count.waiters ??= new Set();
      count.waiters.add(waiter);
    });
  }

  /** Decides the waiting calls in order. */
  #release(count: Count, which: 'all' | 'decided'): void {
    for (const { cost, policy, settle } of count.waiters ?? []) {
      const verdict = verdictOf(count, cost, policy);
      if (verdict === 'unknown' && which === 'decided') return;
      settle(verdict);
    }
  }

  #reportIfDue(key: string, count: Count, policy: Policy, isNeeded: boolean): void {
    if (!isNeeded && (count.owed <= 0 || count.owed < policy.slack / 2)) return;
    const needed = count.known === 0 ? 'first' : 'later';
    const isFull = this.#gate.isFull(isNeeded ? needed : 'early', this.#stats.inFlight);
    if (isFull && isNeeded) this.#stats.overflows++;
    if (isFull || this.#core.clock.monotonicMs() < count.retryAtMs) this.#release(count, 'all');
    else void this.#report(key, count, policy);
  }

  async #report(key: string, count: Count, policy: Policy): Promise<void> {
    const core = this.#core;
    const stats = this.#stats;
    const markLate = (): void => {
      if (count.report !== 'late') stats.late++;
      count.report = 'late';
      this.#release(count, 'all');
    };
    const cancel = after(core.clock, policy.waitMs, markLate);
    count.report = 'in-flight';
    stats.inFlight++;
    stats.reports++;
    this.#gate.inFlight++;
    const pause = count.known === 0 ? this.#gate.pause(policy.waitMs) : undefined;
    if (pause !== undefined) await pause;
    const { owed } = count;
    const { cost, points } = reportOf(count);
    try {
      const timeoutMs = Math.max(0, this.endsMs - core.clock.wallMs()) + policy.waitMs + 1;
      const quota = { cost, points, timeoutMs, resetAt: new Date(this.endsMs) };
      const { allowed, used } = await core.startCall('plain', () =>
        takeUntil(core, () => this.#prefix + wireName(key), quota),
      );
      if (allowed) acknowledge(count, cost);
      // A restore can lower the store's total.
      count.known = Math.max(count.known, used);
    } catch (error) {
      markLate();
      count.retryAtMs = core.clock.monotonicMs() + retryMs;
      // The store may have these points. `allow` risks that it lacks them, and `deny` that they count twice.
      if (mayBeApplied(error) && policy.allowsLate) acknowledge(count, owed);
      const task = { action: "report a limiter's points", fields: { limiter: this.name } };
      if (!core.client.closed.aborted) core.client.report(task, error);
    }
    cancel();
    stats.inFlight--;
    this.#gate.inFlight--;
    count.report = 'none';
    this.#release(count, 'decided');
    this.#reportIfDue(key, count, policy, count.waiters !== undefined);
  }
}

function acknowledge(count: Count, points: number): void {
  count.known += points;
  count.owed -= points;
}

/**
 * A report also reserves the points of the waiting calls, if all still fit in the store. Otherwise a burst
 * would need a round trip for each slack, and outlast `waitMs` although every report is on time.
 */
function reportOf({ known, owed, waiters }: Count): { cost: number; points: number } {
  let report = { cost: owed, points: Number.POSITIVE_INFINITY };
  for (const waiter of waiters ?? []) {
    const cost = report.cost + waiter.cost;
    const points = Math.min(report.points, waiter.policy.points);
    if (known + cost <= points) report = { cost, points };
  }
  return report;
}
