/** Server-sent events for Node's responses and for the web's. */
import { wrongValue } from '../../base/known-options.ts';
import { Feed } from './feed.ts';

/** A `Request`, or a request of Node or one of its frameworks. */
export interface EventRequest {
  readonly method?: string | undefined;
  readonly headers: object;
}

/** The part of Node's HTTP or HTTP/2 response that {@link eventStream} uses. */
export interface EventResponse {
  readonly destroyed?: boolean;
  writeHead(status: number, headers: Record<string, string>): unknown;
  write(text: string): boolean;
  end(): unknown;
  destroy(): unknown;
  on(event: 'close' | 'drain', listener: () => void): unknown;
}

/** `no-transform` turns `compression()` off, and the last header nginx's buffering. */
const streamHeaders = {
  'content-type': 'text/event-stream; charset=utf-8',
  'cache-control': 'no-store, no-transform',
  'x-accel-buffering': 'no',
};
const headersOf = (status: number): Record<string, string> =>
  status === 200 ? streamHeaders : { 'cache-control': 'no-store' };
const encoder = new TextEncoder();

/**
 * Sends an item's output or a live query as server-sent events, each with one value as JSON. An output
 * resumes after the request's `Last-Event-ID`, and gives 204 after its end and 404 for an unknown id.
 * The stream ends when the store begins to shut down, so that the browser moves to another replica.
 *
 * @throws QuorateError `invalid-config` for other arguments. Other failures are logged, and sent to the client.
 *
 * @example
 * ```ts
 * import { eventStream, memoryStore } from 'quorate/store';
 *
 * const answers = memoryStore().queue('answers');
 * const route = (request: Request, id: string) => eventStream(answers.output(id), request);
 * ```
 */
export function eventStream(
  events: AsyncIterable<unknown>,
  request: EventRequest,
): Promise<Response>;
/** Writes to Node's response, and resolves when that has ended. */
export function eventStream(
  events: AsyncIterable<unknown>,
  request: EventRequest,
  response: EventResponse,
): Promise<void>;
/** Both forms share the status and the text. */
export async function eventStream(
  events: AsyncIterable<unknown>,
  request: EventRequest,
  response?: EventResponse,
): Promise<unknown> {
  const headers = Object(request).headers;
  if (typeof headers !== 'object') throw wrongValue('the request', request, 'one with `headers`');
  if (response !== undefined && typeof Object(response).writeHead !== 'function')
    throw wrongValue('the response', response, "Node's, or left out to get a `Response`");
  const feed = new Feed(events);
  // In Node's headers, `get` is whatever the client has sent under that name.
  const lastEventId =
    typeof headers.get === 'function' ? headers.get('last-event-id') : headers['last-event-id'];
  // An HTTP/2 response has this state only in its stream.
  if (response?.destroyed || Object(response).stream?.destroyed) return undefined;
  response?.on('close', () => feed.close());
  const status = await feed.status(lastEventId || undefined);
  const hasBody = status === 200 && request.method !== 'HEAD';
  if (!hasBody) feed.close();
  if (response === undefined)
    return new Response(hasBody ? bodyOf(feed) : null, { status, headers: headersOf(status) });
  response.writeHead(status, headersOf(status));
  return hasBody ? writeTo(response, feed) : void response.end();
}

async function writeTo(response: EventResponse, feed: Feed): Promise<void> {
  let drained: PromiseWithResolvers<void> | undefined;
  response.on('drain', () => {
    drained?.resolve();
    drained = undefined;
  });
  const keptUp = await feed.send({
    write(text) {
      if (response.write(text)) return undefined;
      drained ??= Promise.withResolvers();
      return drained.promise;
    },
  });
  // A client that has stopped reading would hold up the shutdown.
  if (keptUp) response.end();
  else response.destroy();
}

/** Nothing starts until the body is read, so an unused response holds nothing. */
function bodyOf(feed: Feed): ReadableStream<Uint8Array> {
  let pulled: PromiseWithResolvers<void> | undefined;
  let isCancelled = false;
  const source = {
    pull(controller: ReadableStreamDefaultController<Uint8Array>) {
      if (pulled !== undefined) return pulled.resolve();
      const write = (text: string): Promise<void> => {
        pulled = Promise.withResolvers();
        if (!isCancelled) controller.enqueue(encoder.encode(text));
        return pulled.promise;
      };
      void feed.send({ write }).then(() => isCancelled || controller.close());
    },
    cancel() {
      isCancelled = true;
      feed.close();
    },
  };
  return new ReadableStream(source, { highWaterMark: 0 });
}
