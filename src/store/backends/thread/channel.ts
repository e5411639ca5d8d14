/** Typed calls and notifications between two threads or processes, in both directions. */
import { CancelController, whenFired } from '../../../base/cancel-signal.ts';
import { ChurnMap } from '../../../base/churn-map.ts';
import { QuorateError } from '../../../base/errors.ts';
import type { ThreadPort } from '../../../ports/thread.ts';
import type { AttemptLimits } from '../backend.ts';
import { aborted } from '../calls/deadline.ts';
import { movedWith, pack, unpack } from './cloning.ts';

type Port = Pick<ThreadPort, 'onMessage'> & {
  post(message: Message, moved?: readonly ArrayBuffer[]): void;
};
type Input<Method> = Method extends (input: infer Value) => unknown ? Value : never;
type Output<Method> = Method extends (input: never) => infer Value ? Awaited<Value> : never;
type Handlers<Api> = {
  readonly [Name in keyof Api]?: (
    input: Input<Api[Name]>,
    limits: AttemptLimits,
  ) => Output<Api[Name]> | Promise<Output<Api[Name]>>;
};
type Call = [kind: 'call', id: number, name: string, input: unknown, timeoutMs: number];
type Message =
  | Call
  | [kind: 'notify', name: string, input: unknown]
  | [kind: 'abort', id: number]
  | [kind: 'resolve' | 'reject', id: number, value: unknown];

/** Serves the methods of `Local` and calls those of `Remote`. */
export class Channel<Local, Remote> {
  readonly #port: Port;
  /** Fires with the error given to {@link Channel.end}. */
  readonly ended = new CancelController();
  readonly #handlers: Record<string, (input: unknown, limits?: AttemptLimits) => unknown> = {};
  readonly #pending = new ChurnMap<
    number,
    Record<'resolve' | 'reject', (value: unknown) => void> & { unlisten(): void }
  >();
  readonly #running = new ChurnMap<number, CancelController>();
  #lastId = 0;

  constructor(port: Port) {
    this.#port = port;
    port.onMessage((message) => {
      // `node --watch` and preloaded modules may post their own messages.
      if (Array.isArray(message) && !this.ended.aborted) this.#receive(message as Message);
    });
  }

  serve(handlers: Handlers<Local>): void {
    Object.assign(this.#handlers, handlers);
  }

  nextId(): number {
    return ++this.#lastId;
  }

  notify<Name extends keyof Remote & string>(name: Name, input: Input<Remote[Name]>): void {
    this.#port.post(['notify', name, pack(input)], movedWith(input));
  }

  /** An aborted call still waits for the other thread, which knows whether it may have been applied. */
  call<Name extends keyof Remote & string>(
    name: Name,
    input: Input<Remote[Name]>,
    { signal, timeoutMs = Number.POSITIVE_INFINITY }: Partial<AttemptLimits> = {},
  ): Promise<Output<Remote[Name]>> {
    if (this.ended.aborted) return Promise.reject(this.ended.reason);
    if (signal?.aborted) return Promise.reject(aborted(signal.reason));
    const id = this.nextId();
    return new Promise<unknown>((resolve, reject) => {
      this.#port.post(['call', id, name, pack(input), timeoutMs], movedWith(input));
      const unlisten = whenFired([signal], () => this.#port.post(['abort', id]));
      this.#pending.set(id, { resolve, reject, unlisten });
    }) as Promise<Output<Remote[Name]>>;
  }

  /** Fails pending and future calls, and cancels running ones, because the other end is gone. */
  end(error: QuorateError): void {
    const { code, message, cause } = error;
    for (const { reject, unlisten } of this.#pending.values()) {
      unlisten();
      reject(new QuorateError(code, message, { cause, maybeApplied: true }));
    }
    this.#pending.clear();
    this.ended.fire(error);
    for (const running of this.#running.values()) running.fire(error);
  }

  #receive(message: Message): void {
    if (message[0] === 'call') void this.#handleCall(message);
    else if (message[0] === 'notify') this.#handlers[message[1]]!(unpack(message[2]));
    else if (message[0] === 'abort') this.#running.get(message[1])?.fire(aborted(undefined));
    else {
      const [outcome, id, value] = message;
      const pending = this.#pending.take(id);
      pending?.unlisten();
      pending?.[outcome](unpack(value));
    }
  }

  async #handleCall([, id, name, input, timeoutMs]: Call): Promise<void> {
    const signal = new CancelController();
    this.#running.set(id, signal);
    try {
      const output = await this.#handlers[name]!(unpack(input), { signal, timeoutMs });
      this.#port.post(['resolve', id, pack(output)], movedWith(output));
    } catch (error) {
      this.#port.post(['reject', id, pack(error)]);
    } finally {
      this.#running.take(id);
    }
  }
}
