/** Reads size-limited console requests and writes responses with security headers. */
import { CancelController } from '../base/cancel-signal.ts';
import { QuorateError } from '../base/errors.ts';
import type { HttpExchange, HttpHeaders } from '../ports/http.ts';

const encoder = new TextEncoder();

/** Security headers for every response. They block sniffing, framing and cross-origin use. */
const securityHeaders = {
  'x-content-type-options': 'nosniff',
  'referrer-policy': 'no-referrer',
  'cross-origin-resource-policy': 'same-origin',
  'content-security-policy': "default-src 'none'; frame-ancestors 'none'",
  'cache-control': 'no-store',
} as const;

/** Sends a complete text response. */
export function respondText(
  exchange: HttpExchange,
  status: number,
  response: { readonly text: string; readonly type: string; readonly headers?: HttpHeaders },
): void {
  const body = encoder.encode(response.text);
  exchange.respond(status, {
    ...securityHeaders,
    'content-type': response.type,
    'content-length': String(body.length),
    ...response.headers,
  });
  if (body.length > 0 && exchange.request.method !== 'HEAD') exchange.write(body);
  exchange.end();
}

export function respondJson(
  exchange: HttpExchange,
  status: number,
  value: unknown,
  headers: HttpHeaders = {},
): void {
  respondText(exchange, status, { text: JSON.stringify(value), type: 'application/json', headers });
}

/** The limit for one body. It fits the default maximum value size in base64. */
const bodyBytesMax = 4 * 2 ** 20;
/** The combined limit for all bodies that are still being received. */
const receivingBytesMax = 32 * 2 ** 20;
let receivingBytes = 0;

/** A console request, with backpressure and detection of client disconnects. */
export class PageRequest {
  /** Fires when the exchange closes. */
  readonly signal = new CancelController();
  /**
   * The body as text. Rejects with `request-too-large`, `malformed-message` or `request-canceled`.
   */
  readonly body: Promise<string>;
  readonly exchange: HttpExchange;
  /** Whether the whole body has arrived. */
  hasBody = false;
  #chunks: Uint8Array[] = [];
  #bytes = 0;
  #drained: () => void = () => {};
  #streaming = false;

  /** Call synchronously in the request handler, so that no part of the body is missed. */
  constructor(exchange: HttpExchange) {
    this.exchange = exchange;
    this.body = new Promise((resolve, reject) => {
      let rejected = false;
      exchange.subscribe({
        received: (chunk) => {
          if (rejected || this.#appendChunk(chunk)) return;
          rejected = true;
          reject(
            new QuorateError('request-too-large', `the request body exceeds ${bodyBytesMax} bytes`),
          );
        },
        ended: () => {
          this.hasBody = true;
          const text = textOf(this.#chunks);
          this.#releaseChunks();
          if (text === undefined)
            reject(new QuorateError('malformed-message', 'the request body is not valid UTF-8'));
          else resolve(text);
        },
        drained: () => this.#drained(),
        closed: () => {
          this.#releaseChunks();
          reject(new QuorateError('request-canceled', 'the client disconnected'));
          this.signal.fire('the client disconnected');
          this.#drained();
        },
      });
    });
    // Some handlers never read the body; avoid an unhandled rejection.
    this.body.catch(() => {});
  }

  /** Whether a streaming response has started. */
  get streaming(): boolean {
    return this.#streaming;
  }

  /** Starts a streaming response, and asks proxies not to buffer it. */
  beginStream(type: string, headers: HttpHeaders = {}): void {
    this.#streaming = true;
    const fields = { 'content-type': type, 'x-accel-buffering': 'no', ...headers };
    this.exchange.respond(200, { ...securityHeaders, ...fields });
  }

  /** Writes a chunk. Resolves when the stream can take more, or has closed. */
  async write(bytes: Uint8Array): Promise<void> {
    if (this.exchange.write(bytes) || this.signal.aborted) return;
    await new Promise<void>((resolve) => {
      this.#drained = resolve;
    });
  }

  /** Buffers a chunk of the body. If that exceeds a limit, drops the body and returns false. */
  #appendChunk(chunk: Uint8Array): boolean {
    this.#chunks.push(chunk);
    this.#bytes += chunk.length;
    receivingBytes += chunk.length;
    if (this.#bytes <= bodyBytesMax && receivingBytes <= receivingBytesMax) return true;
    this.#releaseChunks();
    return false;
  }

  #releaseChunks(): void {
    receivingBytes -= this.#bytes;
    this.#bytes = 0;
    this.#chunks = [];
  }
}

function textOf(chunks: readonly Uint8Array[]): string | undefined {
  const decoder = new TextDecoder('utf-8', { fatal: true });
  try {
    const text = chunks.map((chunk) => decoder.decode(chunk, { stream: true })).join('');
    return text + decoder.decode();
  } catch {
    return undefined;
  }
}
