/** Publish and subscribe without storage: at most once, and in each publisher's order. */
import { whenFired } from '../../base/cancel-signal.ts';
import { type NamesOf, readOptions } from '../../base/known-options.ts';
import { wireName } from '../backends/key-layout.ts';
import type { Core } from '../runtime/core.ts';
import { type CallOptions, callOptionNames, noOptions } from '../runtime/options.ts';
import { decoded, encodeValue, type Format, type FormatLike, formatOf } from '../values/formats.ts';
import { type Link, linkOf } from './link.ts';
import { Subscriber } from './subscriber.ts';

/** Options of a channel's `subscribe()`. */
export interface ChannelSubscribeOptions {
  /** Ends the subscription. Default: none. */
  readonly signal?: AbortSignal | undefined;
  /**
   * Called where messages may be missing, after a drop, a failover or a recovery. The subscription has
   * resumed by then, so this is the time to reload state. Default: none.
   */
  readonly onGap?: (() => unknown) | undefined;
}

/** A message of a channel. */
export interface ChannelMessage<Value> {
  readonly value: Value;
}

/** An iterator of messages. It ends without an error when its signal fires or the store closes. */
export interface ChannelSubscription<Value> extends AsyncIterableIterator<ChannelMessage<Value>> {
  /** Resolves once it receives the messages of other processes. Rejects if channels cannot be used. */
  readonly ready: Promise<void>;
}

const subscribeOptionNames: NamesOf<ChannelSubscribeOptions> = {
  signal: 'signal',
  onGap: 'function',
};

/** Messages for the current subscribers, which reach no disk or bucket. */
export class Channel<Value, Given = Value> {
  /** The name given to `store.channel()`. */
  readonly name: string;
  readonly #core: Core;
  readonly #link: Link;
  readonly #channel: string;
  readonly #format: Format<Value, Given>;
  /** Settles when the last message that an asynchronous format held up is queued. */
  #encoding: Promise<unknown> | undefined;

  /** Use `Store.channel`. */
  constructor(core: Core, name: string, format: FormatLike<Value, Given>) {
    this.name = name;
    this.#core = core;
    this.#link = linkOf(core);
    this.#channel = wireName(name);
    this.#format = formatOf(format);
  }

  /**
   * Resolves when the leader has the message, or it was dropped. Neither proves that it was received.
   *
   * @throws QuorateError `request-too-large` above 1 MiB, `native-store-required` on plain etcd,
   *   `access-denied`, `timeout`, `aborted`, `closing`
   */
  async publish(value: Given, options: CallOptions = noOptions): Promise<void> {
    if (this.#core.guard.isInCommand) return this.#core.guard.dropCall();
    options = readOptions(options, callOptionNames);
    const body = encodeValue(this.#format, value);
    const earlier = this.#encoding;
    if (ArrayBuffer.isView(body) && earlier === undefined)
      return this.#link.publish(this.#channel, body, options);
    const turn = Promise.allSettled([body, earlier]);
    const encoding = turn.then(() => {
      if (this.#encoding === encoding) this.#encoding = undefined;
    });
    this.#encoding = encoding;
    const [encoded] = await turn;
    if (encoded.status === 'rejected') throw encoded.reason;
    return this.#link.publish(this.#channel, encoded.value, options);
  }

  /**
   * Delivers the messages published from now on, including this store's own, and resumes after outages.
   *
   * @throws QuorateError while iterating: `invalid-input` if a message does not match the format,
   *   `native-store-required`, `access-denied`, `over-quota` beyond 100,000 subscriptions
   */
  subscribe(options: ChannelSubscribeOptions = noOptions): ChannelSubscription<Value> {
    const { phase, logger } = this.#core;
    options = readOptions(options, subscribeOptionNames);
    const reportGap = async (): Promise<void> => {
      try {
        await options.onGap?.();
      } catch (err) {
        logger.error({ err, channel: this.name }, "a subscription's onGap threw an exception");
      }
    };
    const subscriber = new Subscriber(this.#channel, reportGap);
    const unlisten = whenFired([options.signal ?? undefined, phase.signal('ending')], (reason) =>
      subscriber.stop(reason),
    );
    whenFired([subscriber.ended], unlisten);
    if (!subscriber.ended.aborted) this.#link.subscribe(subscriber);
    const subject = `a message of ${this.name}`;
    const decode = (body: Uint8Array) => decoded(this.#format, subject, body);
    const messages = subscriber.messages(this.#link.deliveries, decode);
    return {
      ready: subscriber.ready,
      next: () => messages.next(),
      return: () => {
        subscriber.stop(undefined);
        return messages.return();
      },
      [Symbol.asyncIterator]() {
        return this;
      },
    };
  }
}
