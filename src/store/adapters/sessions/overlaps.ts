/**
 * Tells the changes that overlapped a request from those that its copy lacked. An exact read can miss the
 * former too, but never a save that was acknowledged before the request began.
 *
 * No exact test exists. A local read sends no message, so the reader gets the same messages, stamps and
 * revisions whether a save was acknowledged just before it or just after. A later check cannot date the read.
 * Only a round trip before each read, or a save that waits for every copy, would order the two.
 *
 * So each save records when it settles, and is not acknowledged before then. A request that began earlier
 * than that overlapped it. If a save takes longer, a request that begins meanwhile counts as outdated.
 */
import type { RetryingClient } from '../../runtime/retrying-client.ts';
import { changedFields } from './merge.ts';
import type { Copy } from './mirror.ts';
import type { Found, Seen, SessionMap } from './session-map.ts';

/** A request's read from the local copy. */
export interface LocalRead {
  readonly copy: Copy;
  readonly wallMs: number;
  readonly monotonicMs: number;
  /** The store's revision at the time, if this process is the whole store. */
  readonly storeRevision: number | undefined;
}

/** A save settles after as long as the slower recent ones took, within these limits. */
const settleMs = { min: 5, max: 50 };
/** A request that has missed more saves counts as outdated. */
const versionsMax = 200;
/** The share of a slow save's duration that still counts after the next save. */
const decay = 0.8;

export class Overlaps {
  readonly #client: RetryingClient;
  readonly #map: SessionMap<object>;
  #slowSaveMs = 0;

  constructor(client: RetryingClient, map: SessionMap<object>) {
    this.#client = client;
    this.#map = map;
  }

  noteRead(copy: Copy): LocalRead {
    const { clock, backend } = this.#client;
    // A manual clock gives all events the same time.
    const storeRevision = backend.hasManualClock ? backend.currentRevision : undefined;
    return { copy, wallMs: clock.wallMs(), monotonicMs: clock.monotonicMs(), storeRevision };
  }

  /** When a save that is sent now settles. */
  settlesMs(): number {
    const { clock, backend } = this.#client;
    const delayMs = Math.max(this.#slowSaveMs, settleMs.min);
    return Math.floor(clock.wallMs() + (backend.hasManualClock ? 0 : delayMs));
  }

  /** Resolves once a save is stored and has settled. */
  async settled(saving: Promise<Seen | undefined>): Promise<Seen | undefined> {
    const { clock } = this.#client;
    const startMs = clock.monotonicMs();
    const seen = await saving;
    const tookMs = Math.min(clock.monotonicMs() - startMs, settleMs.max);
    this.#slowSaveMs = Math.max(tookMs, this.#slowSaveMs * decay);
    const leftMs = (seen?.settlesMs ?? 0) - clock.wallMs();
    // A timer can fire a millisecond early.
    if (leftMs > 0) await this.#client.rest(Math.min(leftMs, settleMs.max) + 1);
    return seen;
  }

  /** Whether every change of the data between the read and `stored` overlapped the request. */
  async wasCurrent(read: LocalRead, stored: Found<object>): Promise<boolean> {
    const { copy } = read;
    if (copy.provenMs !== undefined && copy.provenMs > read.monotonicMs) return true;
    const loaded = JSON.parse(copy.text).value;
    let version: Found<object> | undefined = stored;
    for (let left = versionsMax; version?.value && left > 0; left--) {
      const { value, seen }: Found<object> = version;
      if (seen.revision <= copy.revision) return seen.revision === copy.revision;
      if (changedFields(loaded, value).length > 0 && !this.#overlaps(read, seen)) return false;
      version = await this.#map.readPrevious(seen);
    }
    return false;
  }

  #overlaps(read: LocalRead, { revision, settlesMs }: Seen): boolean {
    if (read.storeRevision !== undefined) return revision > read.storeRevision;
    if (settlesMs === undefined) return false;
    const isWritersClockAhead = settlesMs > this.#client.clock.wallMs() + settleMs.max;
    return settlesMs > read.wallMs && !isWritersClockAhead;
  }
}
