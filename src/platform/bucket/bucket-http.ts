/** Sends one request to an object store, and reads the whole response. It follows no redirects. */

import type { Agent, IncomingHttpHeaders, IncomingMessage } from 'node:http';
import { type CancelSignal, whenFired } from '../../base/cancel-signal.ts';
import { slicedHash } from '../crypto/sliced-hash.ts';
import { lookup } from '../io/system.ts';
import { http } from '../node-modules.ts';
import { systemCode } from '../system-errors.ts';

export interface HttpRequest {
  readonly method: 'GET' | 'PUT' | 'POST' | 'DELETE';
  /** The encoded path and query below the bucket's URL. */
  readonly target: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: Uint8Array;
  readonly signal: CancelSignal | undefined;
}

export interface HttpResponse {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly body: Uint8Array;
}

/** The limit on a response body: twice the size of the largest object. */
const responseBytesMax = 32 << 20;
/** The longest silence on a connection. It ends a request even if the caller passed no signal. */
const silenceMsMax = 60_000;
/**
 * The idle timeout of a pooled connection. It is shorter than servers' own, so that a request is
 * rarely sent on a connection that is closing.
 */
const idleMsMax = 4000;

export class BucketHttp {
  /** The connection pool. Its idle connections do not keep the process alive. */
  #agent: Agent | undefined;

  /** All URLs must have the same scheme. */
  async send(url: string, { method, headers, body, signal }: HttpRequest): Promise<HttpResponse> {
    if (signal?.aborted) throw signal.reason;
    const transport: Pick<typeof http, 'request' | 'Agent'> = url.startsWith('https:')
      ? process.getBuiltinModule('node:https')
      : http;
    this.#agent ??= new transport.Agent({ keepAlive: true, timeout: idleMsMax });
    const outgoing = transport.request(url, {
      method,
      headers,
      agent: this.#agent,
      timeout: silenceMsMax,
      lookup,
    });
    const unlisten = whenFired([signal], () => outgoing.destroy());
    try {
      const response = await new Promise<HttpResponse>((resolve, reject) => {
        outgoing.on('error', reject);
        outgoing.on('timeout', () => reject(new Error(`no response for ${silenceMsMax} ms`)));
        outgoing.on('response', (incoming) => {
          // MinIO closes the connection after it rejects an upload, without saying so.
          if (body !== undefined && incoming.statusCode! >= 300) outgoing.shouldKeepAlive = false;
          readResponse(incoming).then(resolve, reject);
        });
        outgoing.end(body);
      });
      // The store may have responded without reading the whole upload, so stop sending it.
      if (!outgoing.writableFinished) outgoing.destroy();
      return response;
    } catch (error) {
      outgoing.destroy();
      throw error;
    } finally {
      unlisten();
    }
  }
}

/** Rejects if the connection ends before the body does. */
async function readResponse(incoming: IncomingMessage): Promise<HttpResponse> {
  const { statusCode: status = 0, headers } = incoming;
  const chunks: Uint8Array[] = [];
  let length = 0;
  try {
    for await (const chunk of incoming as AsyncIterable<Uint8Array>) {
      length += chunk.length;
      if (length > responseBytesMax) break;
      chunks.push(chunk);
    }
  } catch (cause) {
    throw new Error(`the response was cut off after ${length} bytes`, { cause });
  }
  if (length > responseBytesMax) throw new Error(`the response exceeds ${responseBytesMax} bytes`);
  const isDelimited = headers['content-length'] ?? headers['transfer-encoding'];
  if (status === 200 && length > 0 && isDelimited === undefined)
    throw new Error('the response has no length, so it may be incomplete');
  const body = new Uint8Array(length);
  let at = 0;
  for (const chunk of chunks) {
    body.set(chunk, at);
    at += chunk.length;
  }
  return { status, headers, body };
}

/** In base64. */
export async function md5Of(body: Uint8Array): Promise<string> {
  return (await slicedHash('md5', body)).toString('base64');
}

/** URL-encodes as request signing does, so that the store sees the text that was signed. */
export function encode(text: string): string {
  const escaped = (character: string) => `%${character.charCodeAt(0).toString(16).toUpperCase()}`;
  return encodeURIComponent(text).replace(/[!'()*]/g, escaped);
}

/**
 * Falls back to the error code, because a failure to connect to several addresses has no message.
 */
export function reasonOf(cause: unknown): string {
  return Object(cause).message || systemCode(cause) || String(cause);
}
