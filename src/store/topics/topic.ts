/** Publish and subscribe. All subscribers see one order, and can resume from an offset. */
import { CancelController, whenFired } from '../../base/cancel-signal.ts';
import { QuorateError } from '../../base/errors.ts';
import { checkOptions, type NamesOf } from '../../base/known-options.ts';
import { lastOffset, publish, readTopic } from '../../primitives/topic.ts';
import { checkInteger } from '../check-number.ts';
import { wireName } from '../key-layout.ts';
import { decoded, type Format, type FormatLike, formatOf } from '../keys/formats.ts';
import { type Retention, retentionOf } from '../retention.ts';
import type { Core } from '../runtime/core.ts';
import type { Limits } from '../runtime/deadline.ts';
import { hasCode, isRejection } from '../runtime/failures.ts';
import { type CallOptions, callOptionNames } from '../runtime/options.ts';

/** Options of a topic. */
export interface TopicOptions {
  /** The latest publisher's retention applies. Default 10,000 messages, one hour and 32 MiB. */
  readonly keep?: Retention;
}

/** Options of `subscribe()`. */
export interface SubscribeOptions {
  /** Start after this offset; 0 is before the first message. Default: the latest offset. */
  readonly after?: number | undefined;
  /** Ends the subscription. Default: none. */
  readonly signal?: AbortSignal | undefined;
}

/** A published message. */
export interface Message<Value> {
  /** Consecutive, from 1. */
  readonly offset: number;
  readonly value: Value;
}

/** An iterator of messages. It ends without an error when its signal fires or the store closes. */
export interface Subscription<Value> extends AsyncIterableIterator<Message<Value>> {
  /** Resolves with the offset after which it starts. It receives everything published from then on. */
  readonly ready: Promise<number>;
}

const subscribeOptionNames: NamesOf<SubscribeOptions> = { after: true, signal: 'signal' };
const defaultRetention = { count: 10_000, ageMs: 3_600_000, bytes: 32 * 2 ** 20 };

/** An ordered stream of messages that every subscriber receives. */
export class Topic<Value, Given = Value> {
  /** The name given to `store.topic()`. */
  readonly name: string;
  readonly #core: Core;
  readonly #topic: string;
  readonly #format: Format<Value, Given>;
  readonly #retention: Required<Retention>;

  /** Use `Store.topic`. */
  constructor(core: Core, name: string, format: FormatLike<Value, Given>, options: TopicOptions) {
    checkOptions(options, { keep: 'object' });
    this.name = name;
    this.#core = core;
    this.#topic = wireName(name);
    this.#format = formatOf(format);
    this.#retention = retentionOf('keep', options.keep ?? {}, defaultRetention);
  }

  /** Appends a message once a majority has stored it. @returns its offset */
  async publish(value: Given, options: CallOptions = {}): Promise<number> {
    checkOptions(options, callOptionNames);
    return this.append(await this.#format.encode(value), options);
  }

  /** @internal Publishes a message that is already encoded. */
  async append(body: Uint8Array, limits: Limits): Promise<number> {
    const args = { topic: this.#topic, retention: this.#retention };
    return (await this.#core.executor.run(publish, args, limits, [body])).value;
  }

  /**
   * Delivers each message once and in order, through outages.
   * @throws QuorateError `subscriber-behind` if the next message is no longer retained, `invalid-input`
   *   with `details.offset` if one does not match the format, `out-of-range` if `after` is in the future
   */
  subscribe(options: SubscribeOptions = {}): Subscription<Value> {
    checkOptions(options, subscribeOptionNames);
    checkInteger('after', options.after, 0);
    return this.subscribeWithHistory(0, options);
  }

  /** @internal Also delivers up to `history` retained messages from before the start. */
  subscribeWithHistory(history: number, options: SubscribeOptions): Subscription<Value> {
    const stop = new CancelController();
    const unlisten = whenFired([options.signal, this.#core.tasks.ending], (reason) =>
      stop.fire(reason),
    );
    whenFired([stop], unlisten);
    const ready = this.#start(options.after, stop);
    // The iterator reports the same error to callers that do not use `ready`.
    ready.catch(() => {});
    const messages = this.#messages(ready, history, stop);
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

  async #start(after: number | undefined, signal: CancelController): Promise<number> {
    // Without a timeout the request stays ahead of this store's later messages, also during an outage.
    const limits = { signal, timeoutMs: Number.POSITIVE_INFINITY };
    const { value: last } = await this.#supervise(signal, () =>
      this.#core.executor.run(lastOffset, this.#topic, limits),
    );
    if (after === undefined || after <= last) return after ?? last;
    throw new QuorateError(
      'out-of-range',
      `cannot subscribe after offset ${after}: topic "${this.name}" ends at ${last}`,
      { details: { lastOffset: last } },
    );
  }

  async *#messages(
    ready: Promise<number>,
    history: number,
    stop: CancelController,
  ): AsyncGenerator<Message<Value>, void> {
    try {
      const start = await ready;
      for (let offset = Math.max(0, start - history); !stop.aborted; ) {
        const after = offset;
        let bodies: readonly Uint8Array[] = [];
        try {
          bodies = await this.#supervise(stop, () =>
            readShared(this.#core, this.#topic, after, stop),
          );
        } catch (error) {
          if (after >= start || !hasCode(error, 'subscriber-behind')) throw error;
          const oldest = Number((error as QuorateError).details?.oldestOffset);
          // A full topic keeps dropping its oldest messages, so a second attempt skips further.
          const isRetry = after > Math.max(0, start - history);
          offset = Math.min(start, isRetry ? Math.ceil((oldest + start) / 2) : oldest - 1);
        }
        for (const body of bodies) {
          if (stop.aborted) return;
          offset++;
          yield {
            offset,
            value: await decoded(this.#format, `message ${offset} of ${this.name}`, body, {
              offset,
            }),
          };
        }
      }
    } catch (error) {
      if (!stop.aborted) throw error;
    } finally {
      stop.fire(undefined);
    }
  }

  #supervise<T>(signal: CancelController, attempt: () => Promise<T>): Promise<T> {
    const task = {
      action: 'read a topic',
      fields: { topic: this.name },
      signal,
      isFinal: isRejection,
    };
    return this.#core.client.supervise(task, attempt);
  }
}

const polls = new WeakMap<Core, Map<string, Promise<readonly Uint8Array[]>>>();

/** Subscribers of one store that are at the same offset share one long poll. */
function readShared(
  core: Core,
  topic: string,
  after: number,
  stop: CancelController,
): Promise<readonly Uint8Array[]> {
  const running = polls.get(core) ?? new Map<string, Promise<readonly Uint8Array[]>>();
  const key = `${topic}/${after}`;
  const poll =
    running.get(key) ??
    core.executor
      .poll(readTopic, { topic, after }, core.client.closed)
      .then(({ blobs }) => blobs)
      .finally(() => running.delete(key));
  polls.set(core, running.set(key, poll));
  return new Promise((resolve, reject) => {
    void poll.then(resolve, reject).finally(whenFired([stop], () => resolve([])));
  });
}
