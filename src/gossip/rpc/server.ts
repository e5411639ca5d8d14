/**
 * Serves Serf's agent RPC, so that the stock `serf` command works.
 *
 * It is unencrypted and gives full control of the agent, so bind it to loopback or require a key.
 * Each connection has bounded input and output buffers, and slow clients are disconnected.
 */
import type { QuorateError } from '../../base/errors.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Crypto } from '../../ports/crypto.ts';
import type { Patterns } from '../../ports/patterns.ts';
import type { Address, Listener, Stream, Streams } from '../../ports/streams.ts';
import type { RpcAgent } from './agent.ts';
import { RpcSession } from './session.ts';

/** The maximum number of concurrent clients. */
const connectionsMax = 64;

/** How long a client has to read its last responses when the server closes. */
const lingerMs = 1_000;

/** The maximum number of bytes buffered for a slow client. */
const bufferedBytesMax = 8 * 1024 * 1024;

/** The options and dependencies of the RPC server. */
export interface RpcServerOptions {
  readonly agent: RpcAgent;
  readonly address: Address;
  /** The key that clients must present. If absent, no authentication is required. */
  readonly authKey?: string | undefined;
  readonly streams: Streams;
  readonly crypto: Crypto;
  readonly patterns: Patterns;
  readonly clock: Clock;
  /** Called when the listener fails permanently. */
  readonly failed: (error: QuorateError) => void;
}

/** A running server. */
export interface RpcServer {
  /** The listening address, with the port that was actually bound. */
  readonly address: Address;
  /** Flushes and closes all connections, and frees the port. */
  close(): Promise<void>;
}

/** Starts the server. Rejects with the codes of {@link Streams.listen}. */
export function serveRpc(options: RpcServerOptions): Promise<RpcServer> {
  const { crypto, authKey } = options;
  const open = new Set<Stream>();
  /**
   * Connections that sent `leave`. Shutdown lets the client close them, because Serf's client may
   * report an error if the end of the stream arrives together with the response.
   */
  const leaving = new WeakSet<Stream>();
  let emptied = (): void => {};
  const checkAuthKey =
    authKey === undefined
      ? undefined
      : (key: string): boolean => crypto.equal(digest(crypto, key), digest(crypto, authKey));
  const accepted = (stream: Stream): void => {
    open.add(stream);
    const session = new RpcSession({
      agent: {
        ...options.agent,
        leave: () => {
          leaving.add(stream);
          return options.agent.leave();
        },
      },
      patterns: options.patterns,
      checkAuthKey,
      send: (bytes) => {
        stream.write([bytes]);
      },
      close: () => stream.end(),
    });
    stream.subscribe({
      received: (bytes) => session.receive(bytes),
      ended: () => stream.end(),
      closed: () => {
        open.delete(stream);
        session.closed();
        if (open.size === 0) emptied();
      },
    });
  };
  const close = async (listener: Listener): Promise<void> => {
    const freed = new Promise<void>((resolve) => listener.close(() => resolve()));
    const empty = new Promise<void>((resolve) => {
      emptied = resolve;
      if (open.size === 0) resolve();
    });
    for (const stream of open) if (!leaving.has(stream)) stream.end();
    const cut = options.clock.after(lingerMs, () => {
      for (const stream of open) stream.destroy();
    });
    await Promise.all([freed, empty]);
    cut();
  };
  return new Promise((resolve, reject) => {
    options.streams.listen(
      { address: options.address, connectionsMax, bufferedBytesMax },
      { accepted, failed: options.failed },
      (listener) => {
        if (listener instanceof Error) reject(listener);
        else resolve({ address: listener.address, close: () => close(listener) });
      },
    );
  });
}

/** Keys are compared by digest, so that timing does not reveal even their length. */
function digest(crypto: Crypto, key: string): Uint8Array {
  return crypto.sha256(new TextEncoder().encode(key));
}
