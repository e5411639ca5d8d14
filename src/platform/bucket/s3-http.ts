/** Sends one signed request to an S3-compatible store, and reads the whole response. */
import { createHash, getFips, subtle } from 'node:crypto';
import type { Agent, IncomingHttpHeaders, IncomingMessage } from 'node:http';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { AwsV4Signer } from 'aws4fetch';
import { type CancelSignal, whenFired } from '../../base/cancel-signal.ts';
import type { BucketCredentials } from '../../ports/bucket.ts';
import { builtinModule, http } from '../node-modules.ts';
import type { S3Settings } from './s3-settings.ts';

export interface S3Request {
  readonly method: 'GET' | 'PUT' | 'DELETE';
  /** The encoded path and query below the bucket's URL. */
  readonly target: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: Uint8Array;
  readonly signal: CancelSignal | undefined;
}

export interface S3Response {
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
/** S3 tolerates 15 minutes, and some stores only five. */
const skewMsMax = 240_000;
const hashBytesPerTurn = 1 << 18;

export class S3Http {
  readonly #settings: S3Settings;
  readonly #transport: Pick<typeof http, 'request' | 'Agent'>;
  /** The connection pool. Its idle connections do not keep the process alive. */
  readonly #agent: Agent;
  /** How far the store's clock is ahead of this machine's. */
  #skewMs = 0;

  constructor(settings: S3Settings) {
    this.#settings = settings;
    this.#transport = settings.base.startsWith('https:') ? builtinModule('node:https') : http;
    this.#agent = new this.#transport.Agent({ keepAlive: true, timeout: idleMsMax });
  }

  /** Follows no redirects. Repeats a request only if it was rejected and signed with a wrong time. */
  async send(request: S3Request, credentials: BucketCredentials): Promise<S3Response> {
    const assumedMs = this.#skewMs;
    const response = await this.#sendOnce(request, credentials);
    if (![400, 401, 403].includes(response.status)) return response;
    const skewMs = serverTimeMs(response) - Date.now();
    if (!(Math.abs(skewMs - assumedMs) > skewMsMax)) return response;
    this.#skewMs = skewMs;
    return this.#sendOnce(request, credentials);
  }

  async #sendOnce(request: S3Request, credentials: BucketCredentials): Promise<S3Response> {
    const { method, body, signal } = request;
    const url = this.#settings.base + request.target;
    const headers = await this.#signedHeaders(url, request, credentials);
    if (signal?.aborted) throw signal.reason;
    const options = { method, headers, agent: this.#agent, timeout: silenceMsMax };
    const outgoing = this.#transport.request(url, options);
    const unlisten = whenFired([signal], () => outgoing.destroy());
    try {
      const response = await new Promise<S3Response>((resolve, reject) => {
        outgoing.on('error', reject);
        outgoing.on('timeout', () => reject(new Error(`no response for ${silenceMsMax} ms`)));
        outgoing.on('response', (incoming) => {
          // MinIO closes the connection after it rejects an upload, without saying so.
          if (body !== undefined && incoming.statusCode !== 200) outgoing.shouldKeepAlive = false;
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

  async #signedHeaders(url: string, request: S3Request, credentials: BucketCredentials) {
    const { method, body } = request;
    const { accessKeyId, secretAccessKey, sessionToken } = credentials;
    // Sending the body's hash makes the store reject an upload that was corrupted in transit.
    const hash = Buffer.from(await subtle.digest('SHA-256', body ?? new Uint8Array(0)));
    const checksum = body && (await checksumHeader(body, hash));
    const signed = await new AwsV4Signer({
      ...{ url, method, accessKeyId, secretAccessKey },
      ...(sessionToken === undefined ? {} : { sessionToken }),
      service: 's3',
      region: this.#settings.region,
      datetime: new Date(Date.now() + this.#skewMs).toISOString().replace(/[:-]|\.\d+/g, ''),
      headers: { ...request.headers, ...checksum, 'x-amz-content-sha256': hash.toString('hex') },
    }).sign();
    // Ask for no compression: a proxy that compresses makes the ETag weak, and `If-Match` then
    // fails.
    const headers: Record<string, string> = { 'accept-encoding': 'identity' };
    for (const [name, value] of signed.headers) headers[name] = value;
    if (body === undefined) return headers;
    const length = String(body.length);
    return { ...headers, 'content-length': length, 'content-type': 'application/octet-stream' };
  }
}

/** Object Lock requires a checksum. Every store accepts MD5, but Node lacks it in FIPS mode. */
async function checksumHeader(body: Uint8Array, sha256: Buffer): Promise<Record<string, string>> {
  if (getFips()) return { 'x-amz-checksum-sha256': sha256.toString('base64') };
  const md5 = createHash('md5');
  for (let at = 0; at < body.length; at += hashBytesPerTurn) {
    if (at > 0) await nextTurn();
    md5.update(body.subarray(at, at + hashBytesPerTurn));
  }
  return { 'content-md5': md5.digest('base64') };
}

/** NaN if unknown. The error's own field comes first, because a proxy may set the header. */
function serverTimeMs({ body, headers }: S3Response): number {
  const stated = /<ServerTime>([^<]+)</.exec(new TextDecoder().decode(body.subarray(0, 4096)));
  return Date.parse(stated?.[1] ?? '') || Date.parse(headers.date ?? '');
}

/** Rejects if the connection ends before the body does. */
async function readResponse(incoming: IncomingMessage): Promise<S3Response> {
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
