/** Forwards the console's HTTP requests to the worker thread. `authorize` runs on the main thread. */
import type { CancelSignal } from '../../../base/cancel-signal.ts';
import type { HttpExchange } from '../../../ports/http.ts';
import type { Logger } from '../../../ports/logger.ts';
import type { ConsoleHost, HostedConsole } from '../backend.ts';
import type { MainChannel } from './protocol.ts';

type Authorize = (exchange: HttpExchange) => string | Promise<string>;

interface Forwarded {
  readonly exchange: HttpExchange;
  readonly authorize: Authorize;
  /** Writes that wait for the client to read. */
  readonly waiting: (() => void)[];
}

export class ConsoleProxy implements ConsoleHost {
  readonly #channel: MainChannel;
  readonly #ended: CancelSignal;
  readonly #logger: Logger;
  readonly #open = new Map<number, Forwarded>();

  constructor(channel: MainChannel, ended: CancelSignal, logger: Logger) {
    this.#channel = channel;
    this.#ended = ended;
    this.#logger = logger;
    ended.addEventListener('abort', () => {
      for (const { exchange } of this.#open.values()) exchange.reset('cancel');
      this.#open.clear();
    });
    channel.serve({
      authorize: (id) => {
        const open = this.#open.get(id);
        return open === undefined ? 'none' : open.authorize(open.exchange);
      },
      httpAction: ({ id, action: [method, ...args] }) => {
        const exchange = this.#open.get(id)?.exchange;
        if (exchange === undefined) return;
        try {
          Reflect.apply(exchange[method], exchange, args);
        } catch (error) {
          exchange.reset('internal');
          throw error;
        }
      },
      httpWrite: async ({ id, bytes }) => {
        const open = this.#open.get(id);
        if (open === undefined || open.exchange.write(bytes)) return;
        await new Promise<void>((resolve) => open.waiting.push(resolve));
      },
    });
  }

  open(hostNames: readonly string[], authorize: Authorize): HostedConsole {
    const id = this.#channel.nextId();
    this.#channel
      .call('openConsole', { id, hostNames })
      .catch((err: unknown) => this.#logger.error({ err }, 'could not open the console'));
    return {
      handle: (exchange) => this.#forward(id, { exchange, authorize, waiting: [] }),
      close: () => this.#channel.notify('closeConsole', id),
    };
  }

  #forward(consoleId: number, forwarded: Forwarded): void {
    const channel = this.#channel;
    const { exchange, waiting } = forwarded;
    const id = channel.nextId();
    const drained = (): void => {
      for (const resolve of waiting.splice(0)) resolve();
    };
    exchange.subscribe({
      received: (bytes) => channel.notify('httpBody', { id, bytes }),
      ended: () => channel.notify('httpBodyEnded', id),
      drained,
      closed: (whole) => {
        this.#open.delete(id);
        channel.notify('httpClosed', { id, whole });
        drained();
      },
    });
    if (this.#ended.aborted) return exchange.respondOnly(503, {});
    this.#open.set(id, forwarded);
    const { request, remote, secure, certificate } = exchange;
    const head = { request, remote, secure, certificate };
    channel.call('httpRequest', { id, consoleId, head }).catch((err: unknown) => {
      this.#logger.warn({ err }, 'could not forward a console request');
      exchange.reset('internal');
    });
  }
}
