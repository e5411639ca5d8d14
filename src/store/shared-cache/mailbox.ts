/** The messages between the processes of a shared cache. Any of them may be lost, late or unreadable. */
import type { CancelSignal } from '../../base/cancel-signal.ts';
import { randomId } from '../../ports/random.ts';
import { endOfTurn } from '../../ports/sleep.ts';
import type { ByteString } from '../../primitives/byte-string.ts';
import * as is from '../../primitives/shape.ts';
import { keyText } from '../backends/key-layout.ts';
import { type Link, linkOf } from '../channels/link.ts';
import { Subscriber } from '../channels/subscriber.ts';
import type { Core } from '../runtime/core.ts';
import { jsonBytes } from '../values/formats.ts';

const from = is.text;
/** Messages carry it in the fields `stamp` and `stamps`, as release 0.9 does. */
const writeId = is.count;
const shapes = [
  // Only for a process that has shown that it knows them. The bytes are those of the found values, in order.
  is.object({ from, type: is.oneOf(['ask-many']), stamps: is.list(writeId) }),
  is.object({
    from,
    type: is.oneOf(['values']),
    found: is.list(is.tuple(writeId, is.text, is.list(is.text), is.finite, is.text, is.count)),
    missing: is.list(writeId),
  }),
  is.object({ from, type: is.oneOf(['ask', 'inherited']), stamp: writeId }),
  is.object({ from, type: is.oneOf(['roll-call', 'bye']) }),
  is.object({ from, type: is.oneOf(['here']), startedAtMs: is.finite }),
  // A value's first message, and the rest of its bytes.
  is.object({
    from,
    type: is.oneOf(['value', 'inheritance']),
    stamp: writeId,
    key: is.text,
    tags: is.list(is.text),
    expiresAtMs: is.finite,
    proof: is.text,
    length: is.count,
  }),
  is.object({ from, type: is.oneOf(['part']), stamp: writeId, at: is.count }),
] as const;

export type Message = is.Infer<(typeof shapes)[number]>;
type Unsigned<Of> = Of extends unknown ? Omit<Of, 'from'> : never;

/** The recipient that stands for every process. */
export const everyone = '';
/** Outlasts a change of leader. */
const sendTimeoutMs = 4_000;
const manualTurnsMax = 500;
const lineFeed = 10;
const noBytes: Uint8Array = new Uint8Array();

/** On a manual clock, time passes only on request, so a peer gets a number of turns instead. */
export async function waitForPeer(core: Core, delayMs: number, ended: CancelSignal): Promise<void> {
  const { client, clock } = core;
  if (!client.backend.hasManualClock) return client.rest(delayMs, ended);
  for (let turns = 0; turns < manualTurnsMax && !ended.aborted; turns++) await endOfTurn(clock);
}

export class Mailbox {
  readonly id: string;
  readonly #core: Core;
  readonly #link: Link;
  readonly #channel: ByteString;
  readonly #receive: (message: Message, bytes: Uint8Array) => void;

  constructor(
    core: Core,
    channel: ByteString,
    receive: (message: Message, bytes: Uint8Array) => void,
  ) {
    this.id = randomId(core.client.backend.random);
    this.#core = core;
    this.#link = linkOf(core);
    this.#channel = channel;
    this.#receive = receive;
  }

  /** Resolves once it receives. Unlike a channel's subscription, it lasts until the store has closed. */
  async open(): Promise<void> {
    const subscribers = [everyone, this.id].map(
      (to) => new Subscriber(this.#channel + to, () => {}),
    );
    const stop = (): void => {
      for (const subscriber of subscribers) subscriber.stop(undefined);
    };
    const closing = this.#core.client.closed.subscribe(stop);
    for (const subscriber of subscribers) this.#link.subscribe(subscriber);
    try {
      await Promise.all(subscribers.map(({ ready }) => ready));
    } catch (error) {
      closing.cancel();
      stop();
      throw error;
    }
    const warn = (err: unknown): void =>
      this.#core.logger.warn(
        { err },
        'a shared cache can no longer exchange values with other processes',
      );
    for (const subscriber of subscribers) this.#deliver(subscriber).catch(warn);
  }

  /** A message is a line of JSON, followed by its bytes. Resolves to whether it has left this process. */
  async send(to: string, message: Unsigned<Message>, bytes = noBytes): Promise<boolean> {
    const line = jsonBytes({ from: this.id, ...message });
    const body = new Uint8Array(line.length + 1 + bytes.length);
    body.set(line);
    body[line.length] = lineFeed;
    body.set(bytes, line.length + 1);
    try {
      await this.#link.publish(this.#channel + to, body, { timeoutMs: sendTimeoutMs });
      return true;
    } catch (err) {
      this.#core.logger.debug({ err }, 'could not send a message of a shared cache');
      return false;
    }
  }

  async #deliver(subscriber: Subscriber): Promise<void> {
    for await (const { value: body } of subscriber.messages(
      this.#link.deliveries,
      (each) => each,
    )) {
      const end = body.indexOf(lineFeed);
      const message = parse(body.subarray(0, end));
      if (message && message.from !== this.id) this.#receive(message, body.subarray(end + 1));
    }
  }
}

/** A newer release may send other messages. Ignoring them costs only hits. */
function parse(line: Uint8Array): Message | undefined {
  try {
    const message: unknown = JSON.parse(keyText(line));
    return shapes.some((shape) => shape(message)) ? (message as Message) : undefined;
  } catch {
    return undefined;
  }
}
