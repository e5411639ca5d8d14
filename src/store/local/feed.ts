/**
 * Keeps a local copy up to date, and proves its age. An open watch proves nothing, because its member may
 * be cut off. So the feed notes the time and reads the revision linearizably. Once the watch has delivered
 * that revision, the copy holds every change from before the noted time.
 */
import { CancelController, type CancelSignal, whenFired } from '../../base/cancel-signal.ts';
import { QuorateError } from '../../base/errors.ts';
import { rangeRequest } from '../../mvcc/make-request.ts';
import type { KeyEvent } from '../../mvcc/request.ts';
import { nextBeat } from '../../ports/beats.ts';
import type { Clock } from '../../ports/clock.ts';
import type { BackendWatch } from '../backends/backend.ts';
import { hasCode } from '../backends/calls/failures.ts';
import type { RetryingClient } from '../backends/calls/retrying-client.ts';
import { SeenHistory } from '../keys/seen-history.ts';
import type { ByteRange } from '../writes/ranges.ts';

export interface Instant {
  readonly monotonicMs: number;
  readonly wallMs: number;
}

export const instantOf = (clock: Clock): Instant => ({
  monotonicMs: clock.monotonicMs(),
  wallMs: clock.wallMs(),
});

/** The monotonic clock stops while a machine is suspended, and the wall clock can be set back. */
export const msSince = (clock: Clock, then: Instant): number =>
  Math.max(clock.monotonicMs() - then.monotonicMs, clock.wallMs() - then.wallMs);

export interface Probe {
  readonly at: Instant;
  readonly revision: number;
  /** The range had no change after this revision. */
  readonly changedAt: number;
}

export interface FeedInit {
  readonly range: ByteRange;
  /** The revision of a single key proves a copy without the watch's progress, which etcd only hints at. */
  readonly isSingleKey: boolean;
  readonly staleMs: number;
  /** Completes "could not …" in the log. */
  readonly action: string;
  /** Replaces the copy with the state at the probe's revision. */
  reset(probe: Probe): void | Promise<void>;
  apply(event: KeyEvent): void;
  /** Called after the events of one or more whole revisions. */
  onApplied?(): void;
  /** Called before a watch resumes. @throws QuorateError `compacted` if the copy is of another history */
  verify?(signal: CancelSignal): Promise<void>;
}

/** Ten probes per `staleMs`, within these limits, leave most of it for an outage. */
const probeEveryMs = { min: 50, max: 1_000 };
const probeMsMax = 2_000;
const unprovenMax = 64;

export class Feed {
  /** The copy has every change up to this revision. */
  applied = 0;
  /** The copy has every change from before this time. */
  provenAt: Instant | undefined;
  readonly #client: RetryingClient;
  readonly #init: FeedInit;
  #unproven: Probe[] = [];
  #watch: BackendWatch | undefined;
  #probesSinceUse = 0;
  #used: CancelController | undefined;

  constructor(client: RetryingClient, init: FeedInit) {
    this.#client = client;
    this.#init = init;
  }

  /** Infinity without a proof. */
  get ageMs(): number {
    return this.provenAt ? msSince(this.#client.clock, this.provenAt) : Number.POSITIVE_INFINITY;
  }

  /** Call it for each lookup, because no timer fires in a paused process. */
  isFresh(): boolean {
    this.#probesSinceUse = 0;
    this.#used?.fire(undefined);
    return this.ageMs < this.#init.staleMs && !this.#client.closed.aborted;
  }

  /** Follows the range until the store closes. */
  start(): void {
    void this.#client.persist(this.#init, () => this.follow(this.#client.closed));
  }

  /**
   * Follows the range until `stop` fires. Rejects when changes were missed. The old copy then ages until
   * the store responds again.
   */
  async follow(stop: CancelSignal): Promise<void> {
    const client = this.#client;
    const first = await this.#probe(stop);
    const loading = this.#init.reset(first);
    if (loading !== undefined) {
      this.provenAt = undefined;
      await loading;
    }
    this.applied = first.revision;
    this.provenAt = first.at;
    this.#unproven = [];
    const history = new SeenHistory(client, this.#init.range.key);
    history.reached(first.revision);
    const signal = new CancelController();
    const unlisten = whenFired([stop], (reason) => signal.fire(reason));
    const isFinal = (error: unknown): boolean => hasCode(error, 'compacted');
    const task = { action: this.#init.action, signal, isFinal };
    let watches = 0;
    try {
      await Promise.race([
        client.supervise(task, () => this.#keepProbing(signal)),
        client.supervise(task, async () => {
          while (!signal.aborted) {
            if (watches++ > 0) {
              await history.verify(signal);
              await this.#init.verify?.(signal);
            }
            await this.#watchOnce(history, signal);
          }
        }),
      ]);
    } finally {
      unlisten();
      signal.fire(undefined);
    }
  }

  /** Resolves if the history must be verified before the watch goes on. */
  async #watchOnce(history: SeenHistory, signal: CancelSignal): Promise<void> {
    const ended = new CancelController();
    const watch = this.#client.backend.watch(
      { ...this.#init.range, startRevision: this.applied + 1 },
      {
        received: (events, revision) => {
          if (ended.aborted || signal.aborted) return true;
          for (const event of events)
            if (event.kv.modRevision > this.applied) this.#init.apply(event);
          history.reached(revision, events.at(-1));
          this.applied = Math.max(this.applied, revision);
          this.#prove();
          this.#init.onApplied?.();
          return true;
        },
        servedBy: (clusterId, mayHaveRestarted) => {
          if (!history.isFrom(clusterId) || mayHaveRestarted) ended.fire(undefined);
        },
        ended: (error) => ended.fire(error),
      },
    );
    this.#watch = watch;
    await new Promise((resolve) => whenFired([signal, ended], resolve));
    if (this.#watch === watch) this.#watch = undefined;
    watch.close();
    if (ended.reason !== undefined) throw ended.reason;
  }

  async #keepProbing(signal: CancelSignal): Promise<void> {
    for (await this.#rest(signal); !signal.aborted; await this.#rest(signal)) {
      const { applied } = this;
      const probe = await this.#probe(signal);
      if (signal.aborted) return;
      if (probe.revision < applied) {
        const text = `the store was restored: its revision fell from ${applied} to ${probe.revision}`;
        throw new QuorateError('compacted', text);
      }
      if (this.#unproven.length === unprovenMax) this.#unproven.pop();
      this.#unproven.push(probe);
      // Without a watch, the history is unverified, so its revisions may mean other changes.
      if (this.#watch === undefined) continue;
      this.#prove();
      if (this.#unproven.length > 0) this.#watch.progress?.();
    }
  }

  #rest(signal: CancelSignal): Promise<void> {
    const { clock, backend } = this.#client;
    // A test that skips days would otherwise spend minutes on probes.
    const isSkipping = ++this.#probesSinceUse > backend.idleProbesMax;
    this.#used = isSkipping ? new CancelController() : undefined;
    const { staleMs } = this.#init;
    const restMs = isSkipping ? staleMs / 2 : Math.min(staleMs / 10, probeEveryMs.max);
    // The probes of all copies then share a wake-up, and the leader's round of heartbeats.
    return nextBeat(clock, Math.max(Math.floor(restMs), probeEveryMs.min), [signal, this.#used]);
  }

  async #probe(signal: CancelSignal): Promise<Probe> {
    const { clock, backend } = this.#client;
    const at = instantOf(clock);
    const request = rangeRequest(this.#init.range.key, { keysOnly: true });
    const { revision, kvs } = await backend.call('range', request, {
      signal,
      timeoutMs: probeMsMax,
    });
    const changedAt = this.#init.isSingleKey ? (kvs[0]?.modRevision ?? 0) : revision;
    return { at, revision, changedAt };
  }

  #prove(): void {
    while (this.#unproven.length > 0 && this.#unproven[0]!.changedAt <= this.applied)
      this.provenAt = this.#unproven.shift()!.at;
  }
}
