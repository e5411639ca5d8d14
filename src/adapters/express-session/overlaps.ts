/**
 * Tells the saves that overlapped a request from those that its copy lacked. An exact read can miss the
 * former too, but never a save that was acknowledged before the request began.
 *
 * A local read sends no message, so revisions cannot order it and an acknowledgement. Instead, each save
 * records when it *settles*, in cluster time, and is not acknowledged before then. It counts as overlapping
 * only if the request provably began earlier. Doubt fails the request's save, and never loses the other.
 */
import { QuorateError } from '../../base/errors.ts';
import { sleep } from '../../ports/sleep.ts';
import type { Core } from '../../store/runtime/core.ts';
import type { CallOptions } from '../../store/runtime/options.ts';
import { LeaderClock } from './leader-clock.ts';
import { changedFields } from './merge.ts';
import type { Copy } from './mirror.ts';
import type { Found, Seen, SessionMap, Written } from './session-map.ts';

/** A request's read from the local copy. */
export interface LocalRead {
  readonly copy: Copy;
  readonly monotonicMs: number;
  /** The store's revision at the time, if this process is the whole store. */
  readonly storeRevision: number | undefined;
}

/** A save settles after as long as the slower recent ones took, within these limits. */
const settleMs = { min: 5, max: 50 };
/** A longer wait means that cluster time has gone back, as in a restore. */
const waitMsMax = 1_000;
/** A request that has missed more saves counts as outdated. */
const versionsMax = 200;
/** How often the leader is asked for the time, while its replies are too slow to decide. */
const readingsMax = 4;
/** The share of a slow save's duration that still counts after the next save. */
const decay = 0.8;

export class Overlaps {
  readonly #core: Core;
  readonly #map: SessionMap<object>;
  readonly #leader: LeaderClock;
  #slowSaveMs = 0;

  constructor(core: Core, map: SessionMap<object>, call: CallOptions) {
    this.#core = core;
    this.#map = map;
    this.#leader = new LeaderClock(core, call);
  }

  noteRead(copy: Copy): LocalRead {
    const { clock, backend } = this.#core.client;
    // A manual clock gives all events the same time.
    const storeRevision = backend.hasManualClock ? backend.currentRevision : undefined;
    return { copy, monotonicMs: clock.monotonicMs(), storeRevision };
  }

  /** When a save that is sent now settles. Any value is safe, because `settled` waits for it. */
  async settlesMs(): Promise<number | undefined> {
    if (this.#core.client.backend.hasManualClock) return undefined;
    const nowMs = await this.#leader.nowMs();
    return nowMs && Math.ceil(nowMs + Math.max(this.#slowSaveMs, settleMs.min));
  }

  /** Resolves once a save is stored and has settled. @throws QuorateError `timeout` */
  async settled(saving: Promise<Written | undefined>): Promise<Seen | undefined> {
    const { clock } = this.#core;
    const startMs = clock.monotonicMs();
    const written = await saving;
    const tookMs = Math.min(clock.monotonicMs() - startMs, settleMs.max);
    this.#slowSaveMs = Math.max(tookMs, this.#slowSaveMs * decay);
    if (written?.settlesMs === undefined) return written;
    this.#leader.observe(written.repliedMs);
    const waitMs = written.settlesMs - written.repliedMs;
    if (waitMs > waitMsMax) {
      const text = `the session's save was not confirmed, because the store's time went back by ${waitMs} ms: repeat the request`;
      throw new QuorateError('timeout', text, { maybeApplied: true });
    }
    // A timer can fire a millisecond early. Not even closing the store may shorten the wait.
    if (waitMs > 0) await sleep(clock, waitMs + 1);
    return written;
  }

  /** Whether every change of the data between the read and `stored` overlapped the request. */
  async wasCurrent(read: LocalRead, stored: Found<object>): Promise<boolean> {
    const { copy, storeRevision } = read;
    if (copy.provenMs !== undefined && copy.provenMs > read.monotonicMs) return true;
    const missed = await this.#changesSince(copy, stored);
    if (missed === undefined) return false;
    if (storeRevision === undefined) return this.#settleAfter(read.monotonicMs, missed);
    return missed.every(({ revision }) => revision > storeRevision);
  }

  /** The versions whose data differs from the copy's. Undefined if the store no longer has them all. */
  async #changesSince(copy: Copy, stored: Found<object>): Promise<Seen[] | undefined> {
    const loaded = JSON.parse(copy.text).value;
    const changes: Seen[] = [];
    let version: Found<object> | undefined = stored;
    for (let left = versionsMax; version?.value && left > 0; left--) {
      const { value, seen }: Found<object> = version;
      if (seen.revision <= copy.revision)
        return seen.revision === copy.revision ? changes : undefined;
      if (changedFields(loaded, value).length > 0) changes.push(seen);
      version = await this.#map.readPrevious(seen);
    }
    return undefined;
  }

  async #settleAfter(readMs: number, saves: readonly Seen[]): Promise<boolean> {
    if (saves.length === 0) return true;
    const settlesMs = Math.min(...saves.map((save) => save.settlesMs ?? 0));
    const oldest = saves.at(-1)!;
    for (let left = readingsMax; left > 0; left--) {
      const read = await this.#leader.timeAt(readMs);
      const isSameClock = read !== undefined && oldest.revision > read.sinceRevision;
      if (!isSameClock || read.earliestMs >= settlesMs) return false;
      if (read.latestMs < settlesMs) return true;
    }
    return false;
  }
}
