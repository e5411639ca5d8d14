/**
 * All watches of one member. Watches that are up to date get each change as soon as it is applied.
 * The others are *behind*: they read the store's history, a slice at a time, until they have caught
 * up.
 *
 * Every watch gets each matching event exactly once, in revision order, and none before its start.
 * All events of a revision arrive together, and a progress notification never reports a revision
 * before all events up to it were sent.
 */

import { QuorateError } from '../../base/errors.ts';
import { withAdditions } from '../../base/prototypes.ts';
import type { HistoryPart, HistoryRequest } from '../../mvcc/history.ts';
import type { KeyEvent, KeyEvents } from '../../mvcc/request.ts';
import type { Cancel } from '../../ports/callbacks.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Random } from '../../ports/random.ts';
import type { Caller, WatchSink, WatchStreamOptions } from '../api.ts';
import { EventFanout } from './event-fanout.ts';
import { RangeIndex } from './range-index.ts';
import { viewOf, type Watch } from './watch.ts';
import { batchBytesMax, Stream, type StreamHost } from './watch-stream.ts';

/** Where events come from. */
export interface WatchSource {
  readonly revision: number;
  readonly compactRevision: number;
  /** False while a snapshot is being installed, when history cannot be read. */
  readonly isComplete: boolean;
  /** Reads uncompacted events in order. Never splits a revision. */
  history(request: HistoryRequest): HistoryPart;
  check(caller: Caller | undefined, range: { key: Uint8Array; rangeEnd: Uint8Array }): void;
}

interface Subscriber {
  readonly stream: Stream;
  readonly watch: Watch;
}

/** The maximum number of streams per member. */
const streamsMax = 100_000;
/**
 * Limits on history reads per turn, so that catching up does not stall the event loop. An event
 * counts once per recipient, since a thousand watches may have missed the same one.
 */
const HISTORY_A_TURN = { eventsMax: 1000, recordsMax: 10_000, bytesMax: batchBytesMax };
/** Larger revisions are fanned out over several turns, this many events at a time. */
const GATHERED_A_TURN = 2000;
/** The maximum number of watches that share one scan of history. */
const WATCHES_PER_SCAN = 512;

export class WatchHub implements StreamHost {
  readonly #source: WatchSource;
  readonly #clock: Clock;
  readonly #streams = new Set<Stream>();
  readonly #index = new RangeIndex<Subscriber>();
  readonly #subscribers = new Map<Watch, Subscriber>();
  /** The last revision that was delivered. The source may be ahead within a turn. */
  #revision: number;
  /** The large revision being fanned out, not yet delivered, and the revisions queued after it. */
  #fanout: EventFanout<Subscriber> | undefined;
  #later: { readonly revision: number; readonly events: KeyEvents }[] = [];
  #catchUpDue = false;
  #closed = false;
  #leaderless = false;
  readonly #cancelProgress: Cancel[] = [];
  readonly figures = { eventsSent: 0 };

  constructor(init: {
    readonly source: WatchSource;
    readonly clock: Clock;
    readonly random: Random;
    readonly progressIntervalMs: number;
  }) {
    this.#source = init.source;
    this.#clock = init.clock;
    this.#revision = init.source.revision;
    this.#scheduleProgress(init.random, init.progressIntervalMs);
  }

  get revision(): number {
    return this.#revision;
  }

  get compactRevision(): number {
    return this.#source.compactRevision;
  }

  get streamCount(): number {
    return this.#streams.size;
  }

  get watchCount(): number {
    return this.#subscribers.size;
  }

  get behindCount(): number {
    let count = 0;
    for (const watch of this.#subscribers.keys()) if (watch.behind) count++;
    return count;
  }

  open(sink: WatchSink, options: WatchStreamOptions, identify = () => options.caller): Stream {
    const stream = new Stream(this, sink, options, identify);
    if (this.#closed || this.#streams.size >= streamsMax) {
      const code = this.#closed ? 'server-stopped' : 'too-many-requests';
      stream.end(new QuorateError(code, 'this member is not accepting new watch streams'));
    } else if (this.#leaderless && stream.requireLeader) stream.end(noLeader());
    else this.#streams.add(stream);
    return stream;
  }

  /** Delivers all events of a revision that was just applied. */
  applied(revision: number, events: KeyEvents): void {
    if (this.#fanout !== undefined) this.#later.push({ revision, events });
    else if (this.#subscribers.size === 0) this.#revision = revision;
    // A watch's listener may be the host's code.
    else if (events.length === 1) withAdditions(() => this.#appliedOne(revision, events.at(0)!));
    else withAdditions(() => this.#appliedSeveral(revision, events));
  }

  /** Advances to `revision` over revisions that have no events. */
  reached(revision: number): void {
    if (this.#fanout === undefined) this.#revision = revision;
    else this.#later.push({ revision, events: [] });
  }

  /** Called after a snapshot has replaced the state. Watches catch up from history. */
  replaced(): void {
    this.#fanout = undefined;
    this.#later = [];
    const before = this.#revision;
    this.#revision = this.#source.revision;
    for (const { stream, watch } of this.#subscribers.values()) {
      // A watch that was up to date has received everything up to the old revision.
      if (!watch.behind) watch.nextRevision = Math.max(watch.nextRevision, before + 1);
      if (watch.nextRevision <= this.#revision) stream.fallBehind(watch);
    }
    this.#scheduleCatchUp();
  }

  /** Checks every watch again after the access rules have changed. */
  rulesChanged(): void {
    for (const stream of [...this.#streams]) stream.recheck();
  }

  /** Called after a long time without a leader. Ends the streams that require one. */
  leaderless(): void {
    this.#leaderless = true;
    for (const stream of [...this.#streams]) if (stream.requireLeader) stream.end(noLeader());
  }

  /** Called when there is a leader again. */
  led(): void {
    this.#leaderless = false;
  }

  close(): void {
    this.#closed = true;
    for (const cancel of this.#cancelProgress.splice(0)) cancel();
    const error = new QuorateError('server-stopped', 'this member is closing');
    for (const stream of [...this.#streams]) stream.end(error);
  }

  // The methods below implement `StreamHost`.

  check(caller: Caller | undefined, range: { key: Uint8Array; rangeEnd: Uint8Array }): void {
    this.#source.check(caller, range);
  }

  added(stream: Stream, watch: Watch): void {
    const subscriber = { stream, watch };
    this.#subscribers.set(watch, subscriber);
    this.#index.add(watch.interval, watch.single, subscriber);
    // Start from history: the revision being delivered may already have skipped this watch's
    // events.
    if (this.#fanout !== undefined) stream.fallBehind(watch);
  }

  removed(_stream: Stream, watch: Watch): void {
    const subscriber = this.#subscribers.get(watch);
    if (subscriber === undefined) return;
    this.#subscribers.delete(watch);
    this.#index.remove(watch.interval, watch.single, subscriber);
  }

  resumed(_stream: Stream): void {
    this.#scheduleCatchUp();
  }

  closed(stream: Stream): void {
    this.#streams.delete(stream);
  }

  sent(events: number): void {
    this.figures.eventsSent += events;
  }

  /** The fast path for a revision with one event. All recipients share the same event array. */
  #appliedOne(revision: number, event: KeyEvent): void {
    const interested: Subscriber[] = [];
    this.#index.each(event.kv.key, (subscriber) => {
      if (!subscriber.watch.behind && subscriber.watch.wants(event)) interested.push(subscriber);
    });
    this.#revision = revision;
    let plain: readonly KeyEvent[] | undefined;
    let whole: readonly KeyEvent[] | undefined;
    for (const subscriber of interested) {
      if (subscriber.watch.request.prevKv) {
        whole ??= [viewOf(event, true)];
        this.#deliver(subscriber, whole, revision);
      } else {
        plain ??= [viewOf(event, false)];
        this.#deliver(subscriber, plain, revision);
      }
    }
  }

  #appliedSeveral(revision: number, events: KeyEvents): void {
    const fanout = new EventFanout(revision, events, this.#index);
    if (events.length > GATHERED_A_TURN) {
      this.#fanout = fanout;
      this.#continueFanout();
    } else {
      fanout.step();
      this.#deliverAll(fanout);
    }
  }

  /** Runs one fan-out step per turn. Later revisions are queued, to preserve the order. */
  #continueFanout(): void {
    this.#clock.after(0, () => {
      const fanout = this.#fanout;
      if (fanout === undefined || this.#closed) return;
      // The events belong to the old state. `replaced()` drops the fan-out after the installation.
      if (!this.#source.isComplete) return;
      // Compaction may remove the events being delivered, so drop them and let the watches catch up
      // from history, which cancels those that need them.
      if (this.#source.compactRevision > fanout.revision) return this.replaced();
      if (fanout.step(GATHERED_A_TURN)) return this.#continueFanout();
      this.#fanout = undefined;
      this.#deliverAll(fanout);
      for (const { revision, events } of this.#later.splice(0)) this.applied(revision, events);
      this.#scheduleCatchUp();
    });
  }

  #deliverAll({ revision, found }: EventFanout<Subscriber>): void {
    this.#revision = revision;
    for (const [subscriber, events] of found) {
      if (this.#subscribers.get(subscriber.watch) === subscriber)
        this.#deliver(subscriber, events, revision);
    }
  }

  #deliver({ stream, watch }: Subscriber, events: readonly KeyEvent[], revision: number): void {
    if (stream.flowing) stream.deliver(watch, events, revision);
    else {
      watch.nextRevision = Math.max(watch.nextRevision, revision);
      stream.fallBehind(watch);
    }
  }

  #scheduleCatchUp(): void {
    if (this.#catchUpDue || this.#closed) return;
    this.#catchUpDue = true;
    this.#clock.endOfTurn(() => {
      this.#catchUpDue = false;
      if (!this.#closed && this.#catchUp()) {
        // Yield to other work between slices.
        this.#clock.after(0, () => this.#scheduleCatchUp());
      }
    });
  }

  /** Sends one slice of history to the watches furthest behind. Returns whether to continue. */
  #catchUp(): boolean {
    // Catching up restarts after the snapshot installation or the fan-out.
    if (!this.#source.isComplete || this.#fanout !== undefined) return false;
    const waiting: Subscriber[] = [];
    for (const subscriber of this.#subscribers.values()) {
      if (subscriber.watch.behind && subscriber.stream.flowing) waiting.push(subscriber);
    }
    if (waiting.length === 0) return false;
    waiting.sort((a, b) => a.watch.nextRevision - b.watch.nextRevision);
    const { compactRevision } = this.#source;
    const group = waiting.slice(0, WATCHES_PER_SCAN).filter(({ stream, watch }) => {
      if (watch.nextRevision >= compactRevision) return true;
      stream.cancelCompacted(watch);
      return false;
    });
    if (group.length > 0) this.#walk(group);
    return true;
  }

  #walk(group: readonly Subscriber[]): void {
    const index = new RangeIndex<Subscriber>();
    for (const subscriber of group)
      index.add(subscriber.watch.interval, subscriber.watch.single, subscriber);
    const part = this.#source.history({
      from: group[0]!.watch.nextRevision,
      to: this.#revision,
      interest: (key) => index.count(key),
      ...HISTORY_A_TURN,
    });
    const gathered = new Map<Subscriber, KeyEvent[]>(group.map((subscriber) => [subscriber, []]));
    for (const event of part.events) {
      index.each(event.kv.key, (subscriber) => {
        if (subscriber.watch.wants(event)) gathered.get(subscriber)!.push(event);
      });
    }
    for (const [{ stream, watch }, events] of gathered) {
      // A watch whose stream has paused in the meantime keeps its position.
      if (!stream.flowing || !watch.behind) continue;
      stream.deliverSome(watch, events, part.next - 1);
      if (watch.nextRevision > this.#revision) stream.caughtUp(watch);
    }
  }

  #scheduleProgress(random: Random, intervalMs: number): void {
    // Jitter keeps members from all notifying their clients at the same moment.
    const delayMs = intervalMs * (1 + random.fraction() / 10);
    const cancel = this.#clock.after(delayMs, () => {
      this.#cancelProgress.splice(0);
      for (const stream of this.#streams) stream.periodicProgress();
      this.#scheduleProgress(random, intervalMs);
    });
    this.#cancelProgress.push(cancel);
  }
}

function noLeader(): QuorateError {
  return new QuorateError('no-leader', 'there is no leader');
}
