/** Publish and subscribe. All subscribers see one order, and can resume from an offset. */

import { CancelController, whenFired } from '../../base/cancel-signal.ts';
import { checkInteger, checkNumber, wireDuration } from '../../base/check-number.ts';
import type { QuorateError } from '../../base/errors.ts';
import { type NamesOf, readOptions } from '../../base/known-options.ts';
import { lastOffset, publish } from '../../primitives/topic.ts';
import type { Limits } from '../backends/calls/deadline.ts';
import { hasCode, isRejection } from '../backends/calls/failures.ts';
import { wireName } from '../backends/key-layout.ts';
import type { Core } from '../runtime/core.ts';
import { type CallOptions, callOptionNames } from '../runtime/options.ts';
import { type Retention, retentionNames, retentionOf } from '../runtime/retention.ts';
import {
  decoded,
  encodeValue,
  type Format,
  type FormatLike,
  formatOf,
  whenEncoded,
} from '../values/formats.ts';
import type { PreparedMessage } from '../writes/write-buffer.ts';
import { pacingOf } from './pacing.ts';
import { type Page, ReadAhead } from './read-ahead.ts';
import { TopicReader } from './topic-reader.ts';

/** Options of a topic. */
export interface TopicOptions {
  /** The latest publisher's retention applies. Default 10,000 messages, one hour and 32 MiB. */
  readonly keep?: Retention;
  /**
   * Removes the topic once it has no retained message and nothing was published for this long. The latest
   * publisher's value applies. Default: the topic's last offset is stored forever.
   */
  readonly removeAfterMs?: number | undefined;
}

/** Options of `subscribe()`. */
export interface SubscribeOptions {
  /** Start after this offset; 0 is before the first message. Default: the latest offset. */
  readonly after?: number | undefined;
  /** Ends the subscription. Default: none. */
  readonly signal?: AbortSignal | undefined;
  /**
   * Also limits the bytes that subscriptions decode in one turn of the event loop, not only the messages.
   * Large messages then take longer to arrive, and an abort or `close()` may come first. Default false.
   */
  readonly paced?: boolean | undefined;
}

/** A published message. */
export interface Message<Value> {
  /** Consecutive, from 1. A topic with `removeAfterMs` may start higher. */
  readonly offset: number;
  readonly value: Value;
}

/** An iterator of messages. It ends without an error when its signal fires or the store closes. */
export interface Subscription<Value> extends AsyncIterableIterator<Message<Value>> {
  /** Resolves with the offset after which it starts. It receives everything published from then on. */
  readonly ready: Promise<number>;
}

interface Start {
  readonly offset: number;
  /** The topic's last offset at that time. */
  readonly last: number;
  readonly reader: TopicReader;
}

const subscribeOptionNames: NamesOf<SubscribeOptions> = {
  after: 'number',
  signal: 'signal',
  paced: 'boolean',
};
const defaultRetention = { count: 10_000, ageMs: 3_600_000, bytes: 32 * 2 ** 20 };

/** An ordered stream of messages that every subscriber receives. */
export class Topic<Value, Given = Value> {
  /** The name given to `store.topic()`. */
  readonly name: string;
  readonly #core: Core;
  readonly #topic: string;
  readonly #format: Format<Value, Given>;
  readonly #retention: Required<Retention>;
  readonly #removeAfterMs: number | undefined;

  /** Use `Store.topic`. */
  constructor(core: Core, name: string, format: FormatLike<Value, Given>, options: TopicOptions) {
    options = readOptions(options, { keep: retentionNames, removeAfterMs: 'number' });
    const { removeAfterMs = Number.POSITIVE_INFINITY } = options;
    checkNumber('removeAfterMs', removeAfterMs);
    this.#removeAfterMs = Number.isFinite(removeAfterMs) ? wireDuration(removeAfterMs) : undefined;
    this.name = name;
    this.#core = core;
    this.#topic = wireName(name);
    this.#format = formatOf(format);
    this.#retention = retentionOf('keep', options.keep ?? {}, defaultRetention);
  }

  /** Appends a message once a majority has stored it. @returns its offset */
  publish(value: Given, options: CallOptions = {}): Promise<number> {
    return this.#core.startCall('value', () => {
      options = readOptions(options, callOptionNames);
      return whenEncoded(encodeValue(this.#format, value), (body) => this.append(body, options));
    });
  }

  /** Used by `writes.publish`; it does not publish anything by itself. */
  prepareMessage(value: Given): PreparedMessage {
    const message = {
      topic: this.#topic,
      retention: this.#retention,
      removeAfterMs: this.#removeAfterMs,
    };
    return { message, body: encodeValue(this.#format, value) };
  }

  /** @internal Publishes a message that is already encoded. */
  append(body: Uint8Array, limits: Limits): Promise<number> {
    const core = this.#core;
    const args = {
      topic: this.#topic,
      retention: this.#retention,
      removeAfterMs: this.#removeAfterMs,
    };
    return core.executor.runFor('value', publish, args, limits, [body]);
  }

  /**
   * Delivers each message once and in order, through outages.
   * @throws QuorateError `subscriber-behind` if the next message is no longer retained, `invalid-input`
   *   with `details.offset` if one does not match the format, `out-of-range` if `after` is in the future
   *   or a restore has removed messages that were delivered
   */
  subscribe(options: SubscribeOptions = {}): Subscription<Value> {
    options = readOptions(options, subscribeOptionNames);
    checkInteger('after', options.after, 0);
    return this.subscribeWithHistory(0, options);
  }

  /** @internal Also delivers up to `history` retained messages from before the start. */
  subscribeWithHistory(history: number, options: SubscribeOptions): Subscription<Value> {
    // Its flush at a shutdown must come before the subscription ends.
    pacingOf(this.#core);
    const stop = new CancelController();
    const unlisten = whenFired([options.signal, this.#core.phase.signal('ending')], (reason) =>
      stop.fire(reason),
    );
    whenFired([stop], unlisten);
    const started = this.#start(options.after, stop);
    const ready = started.then(({ offset }) => offset);
    // The iterator reports the same error to callers that do not use `ready`.
    ready.catch(() => {});
    const messages = this.#messages(started, history, stop, Boolean(options.paced));
    return {
      ready,
      next: () => messages.next(),
      return: () => {
        stop.fire(undefined);
        return messages.return();
      },
      [Symbol.asyncIterator]() {
        return this;
      },
    };
  }

  async #start(after: number | undefined, signal: CancelController): Promise<Start> {
    const core = this.#core;
    // No timeout: a retry could be ordered after this store's later publishes, which it would then
    // miss.
    const limits = { signal, timeoutMs: Number.POSITIVE_INFINITY };
    const { value: last, nowMs } = await this.#supervise(signal, () =>
      core.executor.run(lastOffset, this.#topic, limits),
    );
    const offset = after ?? last;
    // An offset of 0 means the start of the current topic, so an earlier removal cannot be a gap.
    const seenMs = offset === 0 || offset === last ? nowMs : undefined;
    const reader = new TopicReader(core, this.#topic, signal, offset, seenMs);
    if (offset > 0) await this.#supervise(signal, () => reader.anchor());
    return { offset, last, reader };
  }

  async *#messages(
    started: Promise<Start>,
    history: number,
    stop: CancelController,
    isPaced: boolean,
  ): AsyncGenerator<Message<Value>, void> {
    const { phase } = this.#core;
    const pacing = pacingOf(this.#core);
    // Closing the store still delivers what only waited for its turn.
    const isOver = (): boolean =>
      stop.aborted && !(pacing.isFlushing && stop.reason === phase.signal('ending').reason);
    try {
      const read = this.#pageReader(await started, history, stop);
      const pages = new ReadAhead(read, pacing.held, stop);
      while (!isOver()) {
        let page = await pages.next();
        if (page === undefined) return;
        for (let at = 0; at < page.bodies.length; at++) {
          if (isOver()) return;
          const turn = pacing.take(page.bodies[at]!.length, pages, isPaced);
          if (turn !== undefined) {
            await turn;
            pages.resume();
            if (isOver()) return;
          }
          const offset = page.after + at + 1;
          const subject = `message ${offset} of ${this.name}`;
          yield {
            offset,
            value: await decoded(this.#format, subject, page.bodies[at]!, { offset }),
          };
        }
        // A suspended generator retains its variables, even those that are out of scope.
        page = undefined;
      }
    } catch (error) {
      if (!stop.aborted) throw error;
    } finally {
      stop.fire(undefined);
    }
  }

  /** Returns a function that reads the next page. It skips history that is no longer retained. */
  #pageReader({ offset: start, last, reader }: Start, history: number, stop: CancelController) {
    let isHistory = history > 0;
    if (isHistory) reader.skipTo(Math.max(0, start - history));
    return async (): Promise<Page> => {
      const after = reader.offset;
      isHistory &&= after < start;
      let bodies: readonly Uint8Array[] = [];
      try {
        bodies = await this.#supervise(stop, () => reader.read());
      } catch (error) {
        if (!isHistory || !hasCode(error, 'subscriber-behind')) throw error;
        const oldest = Number((error as QuorateError).details?.oldestOffset);
        // A full topic keeps dropping its oldest messages, so on a retry skip half of the
        // remaining history to get ahead of that.
        const isRetry = after > Math.max(0, start - history);
        reader.skipTo(Math.min(start, isRetry ? Math.ceil((oldest + start) / 2) : oldest - 1));
      }
      const retention = reader.retention ?? this.#retention;
      const isPastBacklog = reader.offset >= last;
      return { after: reader.offset - bodies.length, bodies, retention, isPastBacklog };
    };
  }

  #supervise<T>(signal: CancelController, attempt: () => Promise<T>): Promise<T> {
    const task = {
      action: 'read a topic',
      fields: { topic: this.name },
      signal,
      isFinal: (error: unknown) => isRejection(error) || hasCode(error, 'out-of-range'),
    };
    return this.#core.client.supervise(task, attempt);
  }
}
