/**
 * A client's stream of watches. Events go straight to its sink. For a slow client nothing is
 * queued: the stream only remembers how far each watch has got, and reads the rest from history
 * once the sink accepts messages again.
 */
import { QuorateError } from '../../base/errors.ts';
import { keyInterval } from '../../mvcc/key-intervals.ts';
import type { KeyEvent } from '../../mvcc/request.ts';
import type {
  Caller,
  WatchCreateRequest,
  WatchResponse,
  WatchSink,
  WatchStream,
  WatchStreamOptions,
} from '../api.ts';
import { eventBytes, Watch } from './watch.ts';

/** The maximum number of watches per stream. */
export const watchesMax = 100_000;
/** The size of a response with several revisions. gRPC clients take 4 MiB by default. */
export const batchBytesMax = 2 ** 21;
const FRAGMENT_BYTES_MAX = 2 ** 21 + 2 ** 19;

/** What a stream needs of the hub. */
export interface StreamHost {
  readonly revision: number;
  readonly compactRevision: number;
  /** Throws if the caller may not read the range. */
  check(caller: Caller | undefined, range: { key: Uint8Array; rangeEnd: Uint8Array }): void;
  added(stream: Stream, watch: Watch): void;
  removed(stream: Stream, watch: Watch): void;
  /** Signals that the stream's lagging watches can receive more events. */
  resumed(stream: Stream): void;
  closed(stream: Stream): void;
  sent(events: number): void;
}

export class Stream implements WatchStream {
  readonly requireLeader: boolean;
  readonly watches = new Map<bigint, Watch>();
  readonly #host: StreamHost;
  readonly #sink: WatchSink;
  readonly #fragmentBytesMax: number;
  readonly #identify: () => Caller | undefined;
  /** The rest of a revision that is being sent in fragments. */
  #fragments: WatchResponse[] = [];
  #nextId = 0n;
  #paused = false;
  #closed = false;
  /** How many of the watches are behind. */
  #behind = 0;
  #progressRequested = false;

  /** @param identify returns the caller of a new watch, or throws */
  constructor(
    host: StreamHost,
    sink: WatchSink,
    options: WatchStreamOptions,
    identify: () => Caller | undefined,
  ) {
    this.#host = host;
    this.#sink = sink;
    this.#identify = identify;
    this.requireLeader = options.requireLeader ?? false;
    this.#fragmentBytesMax = options.fragmentBytesMax ?? FRAGMENT_BYTES_MAX;
  }

  /** Whether the sink takes messages. */
  get flowing(): boolean {
    return !this.#paused && !this.#closed;
  }

  create(request: WatchCreateRequest): void {
    if (this.#closed) return;
    let caller: Caller | undefined;
    try {
      caller = this.#admit(request);
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
      this.#send({ watchId: -1n, created: true, canceled: true, cancelReason: error });
      return;
    }
    const id = this.#idFor(request.watchId);
    const watch = Watch.from(id, request, this.#host.revision);
    watch.caller = caller;
    this.watches.set(id, watch);
    this.#send({ watchId: id, created: true });
    if (request.startRevision > 0 && watch.nextRevision < this.#host.compactRevision) {
      this.watches.delete(id);
      this.#compacted(watch);
      return;
    }
    this.#host.added(this, watch);
    if (watch.nextRevision <= this.#host.revision || !this.flowing) this.fallBehind(watch);
    if (watch.behind) this.#host.resumed(this);
  }

  cancel(watchId: bigint): void {
    const watch = this.watches.get(watchId);
    if (watch === undefined) return;
    this.#send({ watchId, canceled: true });
    this.#remove(watch);
  }

  progress(): void {
    this.#progressRequested = true;
    this.#sendProgress();
  }

  resume(): void {
    if (this.#closed || !this.#paused) return;
    this.#paused = false;
    this.#sendFragments();
    this.#sendProgress();
    if (this.#behind > 0) this.#host.resumed(this);
  }

  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    for (const watch of [...this.watches.values()]) this.#remove(watch);
    this.#host.closed(this);
  }

  /** Ends the stream from the server side, and reports the error to the sink. */
  end(error: QuorateError): void {
    if (this.#closed) return;
    this.close();
    this.#sink.ended(error);
  }

  // The methods below are called by the watch hub.

  /** Marks a watch as lagging: it must catch up from history, starting at its next revision. */
  fallBehind(watch: Watch): void {
    if (watch.behind) return;
    watch.behind = true;
    this.#behind++;
  }

  caughtUp(watch: Watch): void {
    if (!watch.behind) return;
    watch.behind = false;
    this.#behind--;
    this.#sendProgress();
  }

  /** Sends a watch its remaining events up to and including `revision`. */
  deliver(watch: Watch, events: readonly KeyEvent[], revision: number): void {
    watch.nextRevision = Math.max(watch.nextRevision, revision + 1);
    if (events.length === 0) return;
    watch.active = true;
    this.#host.sent(events.length);
    if (!watch.request.fragment) return this.#sendEvents(watch.id, events, revision);
    const parts = split(events, this.#fragmentBytesMax);
    this.#fragments = parts.map((part, at) => {
      return {
        ...blank,
        watchId: watch.id,
        events: part,
        fragment: at < parts.length - 1,
        revision,
      };
    });
    this.#sendFragments();
  }

  /**
   * Sends a watch that is behind the first revisions of `events`, as many as fit in a response.
   * @param events all its events up to and including `revision`
   */
  deliverSome(watch: Watch, events: readonly KeyEvent[], revision: number): void {
    const batch: KeyEvent[] = [];
    let bytes = 0;
    let revisionStart = 0;
    for (const event of events) {
      const { modRevision } = event.kv;
      if (modRevision !== batch.at(-1)?.kv.modRevision) revisionStart = batch.length;
      const view = watch.view(event);
      bytes += eventBytes(view);
      if (bytes > batchBytesMax && revisionStart > 0)
        return this.deliver(watch, batch.slice(0, revisionStart), modRevision - 1);
      batch.push(view);
    }
    this.deliver(watch, batch, revision);
  }

  /** Cancels a watch whose next revision has been compacted. */
  cancelCompacted(watch: Watch): void {
    // Send the cancellation first, because removing the watch may trigger a progress response.
    this.#compacted(watch);
    this.#remove(watch);
  }

  /** Cancels the watches whose caller has lost read permission. */
  recheck(): void {
    for (const watch of [...this.watches.values()]) {
      try {
        this.#host.check(watch.caller, watch.request);
      } catch (error) {
        if (!(error instanceof QuorateError)) throw error;
        this.#send({ watchId: watch.id, canceled: true, cancelReason: error });
        this.#remove(watch);
      }
    }
  }

  /** Sends progress to watches that requested it and had no events in the last interval. */
  periodicProgress(): void {
    for (const watch of this.watches.values()) {
      const due = watch.request.progressNotify && !watch.behind && !watch.active;
      watch.active = false;
      if (due && watch.nextRevision <= this.#host.revision + 1 && this.flowing) {
        this.#send({ watchId: watch.id });
      }
    }
  }

  #sendProgress(): void {
    if (!this.#progressRequested || this.#behind > 0 || !this.flowing) return;
    const { revision } = this.#host;
    for (const watch of this.watches.values()) if (watch.nextRevision > revision + 1) return;
    this.#progressRequested = false;
    this.#send({ watchId: -1n });
  }

  /** Returns the new watch's caller. The checks come in etcd's order. */
  #admit({ key: given, rangeEnd, startRevision, watchId }: WatchCreateRequest): Caller | undefined {
    if (startRevision < 0)
      throw new QuorateError('negative-watch-revision', 'the start revision must not be negative');
    const key = given.length === 0 ? Uint8Array.of(0) : given;
    const caller = this.#identify();
    this.#host.check(caller, { key, rangeEnd });
    if (keyInterval(key, rangeEnd) === undefined)
      throw new QuorateError('empty-watch-range', 'the range end must be greater than its start');
    if (watchId !== 0n && this.watches.has(watchId))
      throw new QuorateError('duplicate-watch-id', `watch ${watchId} already exists`);
    if (this.watches.size >= watchesMax)
      throw new QuorateError('too-many-watches', `a stream can have at most ${watchesMax} watches`);
    return caller;
  }

  #sendFragments(): void {
    while (this.flowing && this.#fragments.length > 0)
      if (!this.#sink.send(this.#fragments.shift()!)) this.#paused = true;
  }

  #idFor(wanted: bigint): bigint {
    if (wanted !== 0n) return wanted;
    while (this.watches.has(this.#nextId)) this.#nextId++;
    return this.#nextId++;
  }

  #compacted(watch: Watch): void {
    const { compactRevision } = this.#host;
    this.#send({ watchId: watch.id, canceled: true, compactRevision, revision: 0 });
  }

  #remove(watch: Watch): void {
    this.watches.delete(watch.id);
    this.caughtUp(watch);
    this.#host.removed(this, watch);
  }

  /** The hot path: builds the response without object spread. */
  #sendEvents(watchId: bigint, events: readonly KeyEvent[], revision: number): void {
    if (this.#closed) return;
    const response: WatchResponse = {
      revision,
      watchId,
      created: false,
      canceled: false,
      cancelReason: undefined,
      compactRevision: 0,
      fragment: false,
      events,
    };
    if (!this.#sink.send(response)) this.#paused = true;
  }

  #send(response: Partial<WatchResponse> & { readonly watchId: bigint }): void {
    if (this.#closed) return;
    // Clients expect nothing between the fragments of a revision.
    for (const fragment of this.#fragments.splice(0)) this.#sink.send(fragment);
    const complete = { ...blank, revision: this.#host.revision, ...response };
    if (!this.#sink.send(complete)) this.#paused = true;
  }
}

const noEvents: readonly KeyEvent[] = [];

const blank: Omit<WatchResponse, 'watchId'> = {
  revision: 0,
  created: false,
  canceled: false,
  cancelReason: undefined,
  compactRevision: 0,
  fragment: false,
  events: noEvents,
};

/** Splits events into fragments of up to `bytesMax` bytes, each with at least one event. */
function split(events: readonly KeyEvent[], bytesMax: number): readonly (readonly KeyEvent[])[] {
  const parts: KeyEvent[][] = [[]];
  let bytes = 0;
  for (const event of events) {
    const size = eventBytes(event);
    if (bytes + size > bytesMax && parts.at(-1)!.length > 0) {
      parts.push([]);
      bytes = 0;
    }
    parts.at(-1)!.push(event);
    bytes += size;
  }
  return parts;
}
