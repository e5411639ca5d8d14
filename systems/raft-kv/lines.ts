/** The client protocol: one JSON object per line, on the same port as peer traffic. */
import type { Stream } from 'quorate';

const lineBytesMax = 2 ** 20;
/** A client that does not read its responses or events is disconnected. */
const unsentBytesMax = 8 * 2 ** 20;

export interface Request {
  readonly method: string;
  readonly params: Readonly<Record<string, unknown>>;
  /** Registers a listener for the client's disconnection. */
  onClosed(listener: () => void): void;
}

/** Handles a request. `more` sends additional results of a stream. */
export type Handler = (request: Request, more: (result: unknown) => void) => Promise<unknown>;

/** A response repeats its request's id, which may be an integer of 64 bits. */
function keepDigits(_key: string, value: unknown, { source }: { source?: string }): unknown {
  return typeof value === 'number' ? JSON.rawJSON(source!) : value;
}

function bigintAsNumber(_key: string, value: unknown): unknown {
  return typeof value === 'bigint' ? JSON.rawJSON(String(value)) : value;
}

/** Serves one client. A handler that returns undefined responds only through `more`. */
export function serve(stream: Stream, handle: Handler): void {
  const listeners: (() => void)[] = [];
  const decoder = new TextDecoder();
  const encoder = new TextEncoder();
  let rest = '';
  const responding = new Set<Promise<void>>();
  const send = (message: object): void => {
    stream.write([encoder.encode(`${JSON.stringify(message, bigintAsNumber)}\n`)]);
    if (stream.bufferedBytes > unsentBytesMax) stream.destroy();
  };
  const respond = async (line: string): Promise<void> => {
    let id: unknown = null;
    try {
      const {
        method,
        params = {},
        ...envelope
      } = JSON.parse(line, keepDigits) as Partial<Request> & { id?: unknown };
      id = envelope.id ?? null;
      if (typeof method !== 'string') throw new Error('a request has a method');
      const onClosed = (listener: () => void) => void listeners.push(listener);
      const result = await handle({ method, params, onClosed }, (part) =>
        send({ id, result: part }),
      );
      if (result !== undefined) send({ id, result });
    } catch (error) {
      send({ id, error: (error as Error).message });
    }
  };
  const accept = (line: string): void => {
    if (line.trim() === '') return;
    const response = respond(line).finally(() => responding.delete(response));
    responding.add(response);
  };
  stream.subscribe({
    received(bytes) {
      const lines = (rest + decoder.decode(bytes, { stream: true })).split('\n');
      rest = lines.pop()!;
      if (rest.length > lineBytesMax) return stream.destroy();
      for (const line of lines) accept(line);
    },
    // A client such as `nc` closes its sending side, and then waits for the responses.
    ended() {
      accept(rest);
      void Promise.all(responding).then(() => {
        const isSubscribed = listeners.length > 0;
        if (!isSubscribed) stream.end();
      });
    },
    closed() {
      for (const listener of listeners.splice(0)) listener();
    },
  });
}
