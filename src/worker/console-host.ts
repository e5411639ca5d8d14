/** Runs consoles next to the member, for HTTP requests that the main thread forwards. */
import { Console } from '../console/console.ts';
import type { Rights } from '../console/protocol.ts';
import { readConsolePage } from '../platform/http/console-page.ts';
import type { ExchangeEvents, HttpExchange } from '../ports/http.ts';
import type { KvBackend } from '../store/backends/kv-backend.ts';
import type { ExchangeAction, ForwardedRequest, WorkerChannel } from '../store/thread/protocol.ts';

const highWaterBytes = 256 * 1024;

export function serveConsoles(channel: WorkerChannel, { served, clock, logger }: KvBackend): void {
  const consoles = new Map<number, Console>();
  const subscribers = new Map<number, ExchangeEvents>();
  const ids = new WeakMap<HttpExchange, number>();

  const authorize = (exchange: HttpExchange) =>
    channel.call('authorize', ids.get(exchange)!) as Promise<Rights>;

  const exchangeOf = ({ id, head }: ForwardedRequest): HttpExchange => {
    const act = (...action: ExchangeAction): void => {
      channel.call('httpAction', { id, action }).catch(failed);
    };
    const failed = (err: unknown): void =>
      logger.warn({ err }, 'could not send a console response');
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

  channel.serve({
    openConsole: ({ id, hostNames }) => {
      consoles.set(
        id,
        new Console({ ...served, hostNames, clock, readPage: readConsolePage, authorize }),
      );
    },
    // It stays in the map: a closed console still answers requests, as it does without a thread.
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
