/** Runs consoles next to the member, for HTTP requests that another thread or process forwards. */
import { whenFired } from '../base/cancel-signal.ts';
import type { ReadConsolePage } from '../ports/console-page.ts';
import type { ExchangeEvents, HttpExchange } from '../ports/http.ts';
import type { Backend } from '../store/backends/backend.ts';
import type {
  ExchangeAction,
  ForwardedRequest,
  WorkerChannel,
} from '../store/backends/thread/protocol.ts';
import { Core } from '../store/runtime/core.ts';
import { BackendConsole } from './backend-console.ts';
import type { Rights } from './protocol.ts';

const highWaterBytes = 256 * 1024;
const timeouts = { timeoutMs: 10_000, sessionTtlMs: 10_000 };

export function serveConsoles(
  channel: WorkerChannel,
  backend: Backend,
  { instance, readPage }: { readonly instance: string; readonly readPage: ReadConsolePage },
): void {
  const { clock, logger } = backend;
  let core: Core | undefined;
  const consoles = new Map<number, BackendConsole>();
  const subscribers = new Map<number, ExchangeEvents>();
  const ids = new WeakMap<HttpExchange, number>();

  const authorize = (exchange: HttpExchange) =>
    channel.call('authorize', ids.get(exchange)!) as Promise<Rights>;

  const exchangeOf = ({ id, head }: ForwardedRequest): HttpExchange => {
    const act = (...action: ExchangeAction): void => {
      channel.call('httpAction', { id, action }).catch(failed);
    };
    const failed = (err: unknown): void => {
      if (!channel.ended.aborted) logger.warn({ err }, 'could not send a console response');
    };
    let bufferedBytes = 0;
    return {
      ...head,
      get bufferedBytes() {
        return bufferedBytes;
      },
      subscribe: (events) => void subscribers.set(id, events),
      pause: () => act('pause'),
      resume: () => act('resume'),
      respond: (status, headers) => act('respond', status, headers),
      respondOnly: (status, headers) => act('respondOnly', status, headers),
      end: (trailers) => act('end', trailers),
      reset: (reason) => act('reset', reason),
      write: (bytes) => {
        bufferedBytes += bytes.length;
        channel.call('httpWrite', { id, bytes }).then(() => {
          bufferedBytes -= bytes.length;
          if (bufferedBytes === 0) subscribers.get(id)?.drained?.();
        }, failed);
        return bufferedBytes < highWaterBytes;
      },
    };
  };

  whenFired([channel.ended], () => {
    for (const subscriber of subscribers.values()) subscriber.closed(false);
    for (const console of consoles.values()) console.close();
    core?.client.closed.fire(undefined);
  });
  channel.serve({
    openConsole: ({ id, hostNames }) => {
      core ??= new Core(backend, { instance, ...timeouts });
      const options = { hostNames, clock, readPage, authorize };
      consoles.set(id, new BackendConsole(core, options));
    },
    // A closed console stays in the map, because it must still respond to requests, as it does when
    // the member runs on the application's thread.
    closeConsole: (id) => consoles.get(id)?.close(),
    httpRequest: (request) => {
      const exchange = exchangeOf(request);
      ids.set(exchange, request.id);
      consoles.get(request.consoleId)!.handle(exchange);
    },
    httpBody: ({ id, bytes }) => subscribers.get(id)?.received(bytes),
    httpBodyEnded: (id) => subscribers.get(id)?.ended(),
    httpClosed: ({ id, whole }) => {
      subscribers.get(id)?.closed(whole);
      subscribers.delete(id);
    },
  });
}
