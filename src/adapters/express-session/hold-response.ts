/**
 * Holds a response back until its session is stored, and replaces it with an error if that fails.
 * express-session sends the headers while it writes, and a browser follows a redirect at once. That request
 * would read the old session and bring back its stamp, with which later ones would trust a stale copy.
 */
import type onHeaders from 'on-headers';

export type Response = Parameters<typeof onHeaders>[0] & {
  /** Added by a compressor. */
  flush?(): unknown;
};

export interface Hold {
  /** Called once. Returns the session's write in flight, whose own caller reports its error. */
  beforeFirstByte(isEnding: boolean): Promise<unknown> | undefined;
  /** The `Set-Cookie` header of the response that replaces a failed one. */
  cookieOnFailure(): string | undefined;
}

/**
 * Beyond this, `write()` asks its caller to wait. It exceeds any stream's high-water mark, so passing the
 * data on leads to a real `drain`, also through a compressor.
 */
const heldBytesMax = 2 ** 20;

/**
 * @returns a function to call after the library's `end()`. Without a body, that sends nothing until the write
 *   has settled, when it would be too late to see it fail.
 */
export function holdResponse(response: Response, hold: Hold): () => void {
  // The stand-in response of a WebSocket's handshake is not a stream.
  if (typeof response.cork !== 'function') return () => {};
  let state: 'unsent' | 'held' | 'released' = 'unsent';
  let heldBytes = 0;
  const heldCalls: (() => unknown)[] = [];

  const release = (): void => {
    state = 'released';
    try {
      for (const call of heldCalls.splice(0)) call();
    } catch (error) {
      response.destroy(error as Error);
    }
  };
  const begin = (isEnding: boolean): void => {
    if (state !== 'unsent') return;
    const writing = hold.beforeFirstByte(isEnding);
    state = writing === undefined ? 'released' : 'held';
    writing?.then(release, () => fail(response, hold.cookieOnFailure(), release));
    // Later handlers must see that the request has been answered.
    if (writing !== undefined && !response.headersSent) response.writeHead(response.statusCode);
  };

  const holding =
    (method: 'write' | 'end' | 'flush', send: (...args: never[]) => unknown) =>
    (...args: unknown[]) => {
      begin(method === 'end');
      if (state === 'released') return Reflect.apply(send, response, args);
      heldCalls.push(() => Reflect.apply(send, response, args));
      if (method !== 'write') return response;
      heldBytes += Object(args[0]).length ?? 0;
      return heldBytes < heldBytesMax;
    };
  response.write = holding('write', response.write);
  response.end = holding('end', response.end);
  if (response.flushHeaders) response.flushHeaders = holding('flush', response.flushHeaders);
  if (response.flush) response.flush = holding('flush', response.flush);
  return () => begin(true);
}

/** Adds a cookie to headers that `writeHead()` has formatted, but not sent. Node has no method for that. */
export function addCookie(response: Response, cookie: string): void {
  const formatted: unknown = Reflect.get(response, '_header');
  if (typeof formatted === 'string')
    Reflect.set(
      response,
      '_header',
      formatted.replace(/\r\n$/, () => `Set-Cookie: ${cookie}\r\n\r\n`),
    );
}

/**
 * The headers can no longer be changed, so the error goes straight to the socket. Only closing it would make
 * a browser repeat the request by itself.
 */
function fail(response: Response, cookie: string | undefined, done: () => void): void {
  const { socket, req: request } = response;
  const destroy = (): void => {
    response.destroy();
    done();
  };
  response.statusCode = 500;
  // A test's or an adapter's stand-in response has no real socket.
  const isOpen = socket?.writable && typeof socket.setNoDelay === 'function';
  if (!isOpen || request?.httpVersionMajor !== 1) return destroy();
  const lines = ['HTTP/1.1 500 Internal Server Error', 'Connection: close', 'Content-Length: 0'];
  if (cookie !== undefined) lines.push(`Set-Cookie: ${cookie}`);
  socket.end(`${lines.join('\r\n')}\r\n\r\n`, destroy);
}
