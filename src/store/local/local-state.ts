/** What a store's limiters, caches and session copies hold in this process. Handles of one name share it. */

import type { Core } from '../runtime/core.ts';
import { perStore } from '../runtime/per-store.ts';
import type { CachedValues } from './cached-values.ts';
import type { Feed } from './feed.ts';
import { type LimiterStats, LimitWindow } from './limit-window.ts';
import { ReportGate } from './report-gate.ts';

/** A cache or a copy of the sessions, as the metrics see it. */
export interface LocalCopy {
  readonly kind: 'cache' | 'sessions';
  readonly name: string;
  readonly hits: number;
  readonly misses: number;
  readonly bytes: number;
  readonly feed: Feed;
}

const sweepEveryMs = 10_000;
/** Beyond this many names, idle limiters also leave the metrics. */
const idleNamesMax = 1_000;
export const localStateOf = perStore((core) => new LocalState(core));

export class LocalState {
  readonly limiters = new Map<string, LimiterStats>();
  readonly caches = new Map<string, CachedValues>();
  readonly copies: LocalCopy[] = [];
  readonly #core: Core;
  readonly #windows = new Map<string, LimitWindow>();
  readonly #gate: ReportGate;
  #sweptMs = 0;

  constructor(core: Core) {
    this.#core = core;
    this.#gate = new ReportGate(core.client);
  }

  /** A limiter's current window. */
  window(name: string, perMs: number): LimitWindow {
    const id = `${perMs} ${name}`;
    const nowMs = this.#core.clock.wallMs();
    const known = this.#windows.get(id);
    // A small backward step of the clock must not reopen the previous window with empty counts.
    if (known && nowMs < known.endsMs && nowMs >= known.endsMs - 2 * perMs) return known;
    this.#sweep(nowMs);
    const stats = this.limiters.getOrInsertComputed(name, () => ({
      inFlight: 0,
      reports: 0,
      late: 0,
      overflows: 0,
      warnedMs: undefined,
    }));
    const endsMs = (Math.floor(nowMs / perMs) + 1) * perMs;
    const window = new LimitWindow(this.#core, { name, perMs, endsMs }, stats, this.#gate);
    this.#windows.set(id, window);
    return window;
  }

  /** Frees the counts of limiters that are no longer called. */
  #sweep(nowMs: number): void {
    if (Math.abs(nowMs - this.#sweptMs) < sweepEveryMs) return;
    this.#sweptMs = nowMs;
    for (const [id, { endsMs }] of this.#windows) if (endsMs <= nowMs) this.#windows.delete(id);
    if (this.limiters.size <= idleNamesMax) return;
    const active = new Set(Array.from(this.#windows.values(), ({ name }) => name));
    for (const name of this.limiters.keys()) if (!active.has(name)) this.limiters.delete(name);
  }
}
