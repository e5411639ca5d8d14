/**
 * Streams at most one update per second to each viewer.
 */
import { QuorateError } from '../base/errors.ts';
import type { CallOptions } from '../kv/api.ts';
import type { Clock } from '../ports/clock.ts';
import { sleep } from '../ports/sleep.ts';
import type { ChangeBuffer, WatchedRange } from './change-buffer.ts';
import type { PageRequest } from './exchange.ts';
import type { Fields } from './fields.ts';
import { type Update, updateEveryMs, watchesMax } from './protocol.ts';

/** Further viewers are rejected with `too-many-requests`. */
const viewersMax = 100;
/** An update is skipped for a viewer with more than this many bytes buffered. */
const unsentBytesMax = 2 ** 20;

/** Provides what viewers see. */
export interface UpdateSource {
  /** @throws the store's authorization errors, or `closing` */
  update(options: CallOptions): Promise<Update>;
  /** Undefined if there is no store. */
  watch(ranges: readonly WatchedRange[], options: CallOptions): ChangeBuffer | undefined;
}

/** Authenticates a viewer again, since access can be revoked while the stream is open. */
export type Identify = () => Promise<CallOptions>;

const encoder = new TextEncoder();

export class Viewers {
  readonly #clock: Clock;
  readonly #source: UpdateSource;
  readonly #open = new Set<PageRequest>();
  #isClosed = false;

  constructor(clock: Clock, source: UpdateSource) {
    this.#clock = clock;
    this.#source = source;
  }

  get count(): number {
    return this.#open.size;
  }

  /** Streams updates until the viewer disconnects or loses access. */
  async serve(request: PageRequest, fields: Fields, identify: Identify): Promise<void> {
    this.#checkLimit();
    const options = await identify();
    const first = await this.#source.update(options);
    if (this.#isClosed) return sendOnce(request, first);
    // Other viewers may have connected meanwhile.
    this.#checkLimit();
    const ranges = fields.has('watch') ? fields.list('watch', watchesMax) : [];
    const watched = ranges.map((range) => ({
      key: range.bytes('key'),
      rangeEnd: range.bytes('end'),
    }));
    const watching = watched.length === 0 ? undefined : this.#source.watch(watched, options);
    this.#open.add(request);
    try {
      request.beginStream('text/event-stream');
      send(request, first);
      while (!request.signal.aborted) {
        await sleep(this.#clock, updateEveryMs, [request.signal]);
        if (request.signal.aborted) return;
        if (request.exchange.bufferedBytes > unsentBytesMax) continue;
        // Collect the changes first and authorize afterwards, so that nothing written after access
        // was revoked is sent.
        const changes = watching?.take();
        const update = await this.#source.update(await identify());
        send(request, changes === undefined ? update : { ...update, changes });
      }
    } catch (error) {
      if (!request.streaming) throw error;
      // Just end the stream: the browser reconnects, and gets the error as the response to that
      // request.
      request.exchange.end();
    } finally {
      this.#open.delete(request);
      watching?.close();
    }
  }

  close(): void {
    this.#isClosed = true;
    for (const { exchange } of this.#open) exchange.reset('none');
  }

  #checkLimit(): void {
    if (this.#open.size < viewersMax) return;
    throw new QuorateError(
      'too-many-requests',
      `this process already has the maximum of ${viewersMax} console viewers`,
    );
  }
}

/**
 * Responds for a closed console. Browsers reconnect every second, so a new stream, or even a
 * keep-alive connection, would keep the application's server from closing.
 */
function sendOnce(request: PageRequest, update: Update): void {
  const { exchange } = request;
  const headers = exchange.request.version === 1 ? { connection: 'close' } : {};
  request.beginStream('text/event-stream', headers);
  send(request, update);
  exchange.end();
}

function send({ exchange }: PageRequest, update: Update): void {
  exchange.write(encoder.encode(`data: ${JSON.stringify(update)}\n\n`));
}
