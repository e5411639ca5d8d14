/** Sends one signed request to an S3-compatible store, and reads the whole response. */
import { createHash, createHmac, getFips } from 'node:crypto';
import { AwsV4Signer } from 'aws4fetch';
import type { BucketCredentials } from '../../ports/bucket.ts';
import { slicedHash } from '../crypto/sliced-hash.ts';
import { BucketHttp, type HttpRequest, type HttpResponse, md5Of } from './bucket-http.ts';
import type { S3Settings } from './s3-settings.ts';

/** S3 tolerates 15 minutes, and some stores only five. */
const skewMsMax = 240_000;

/** Signs with `node:crypto`, because WebCrypto waits for libuv's pool. */
class Signer extends AwsV4Signer {
  override async signature(): Promise<string> {
    const hmac = (key: Buffer, text: string): Buffer =>
      createHmac('sha256', key).update(text).digest();
    const request = createHash('sha256')
      .update(await this.canonicalString())
      .digest('hex');
    const signed = ['AWS4-HMAC-SHA256', this.datetime, this.credentialString, request].join('\n');
    const scope = this.credentialString.split('/');
    return hmac(scope.reduce(hmac, Buffer.from(`AWS4${this.secretAccessKey}`)), signed).toString(
      'hex',
    );
  }
}

export class S3Http {
  readonly #settings: S3Settings;
  readonly #http = new BucketHttp();
  /** How far the store's clock is ahead of this machine's. */
  #skewMs = 0;

  constructor(settings: S3Settings) {
    this.#settings = settings;
  }

  /** Follows no redirects. Repeats a request only if it was rejected and signed with a wrong time. */
  async send(request: HttpRequest, credentials: BucketCredentials): Promise<HttpResponse> {
    const assumedMs = this.#skewMs;
    const response = await this.#sendOnce(request, credentials);
    if (![400, 401, 403].includes(response.status)) return response;
    const skewMs = serverTimeMs(response) - Date.now();
    if (!(Math.abs(skewMs - assumedMs) > skewMsMax)) return response;
    this.#skewMs = skewMs;
    return this.#sendOnce(request, credentials);
  }

  async #sendOnce(request: HttpRequest, credentials: BucketCredentials): Promise<HttpResponse> {
    const url = this.#settings.base + request.target;
    const headers = await this.#signedHeaders(url, request, credentials);
    return this.#http.send(url, { ...request, headers });
  }

  async #signedHeaders(url: string, request: HttpRequest, credentials: BucketCredentials) {
    const { method, body } = request;
    const { accessKeyId, secretAccessKey, sessionToken } = credentials;
    // Sending the body's hash makes the store reject an upload that was corrupted in transit.
    const hash = await slicedHash('sha256', body ?? new Uint8Array(0));
    const checksum = body && (await checksumHeader(body, hash));
    const signed = await new Signer({
      ...{ url, method, accessKeyId, secretAccessKey },
      ...(sessionToken === undefined ? {} : { sessionToken }),
      service: 's3',
      region: this.#settings.region,
      datetime: new Date(Date.now() + this.#skewMs).toISOString().replace(/[:-]|\.\d+/g, ''),
      headers: {
        ...this.#settings.headers,
        ...(method === 'PUT' && this.#settings.uploadHeaders),
        ...request.headers,
        ...checksum,
        'x-amz-content-sha256': hash.toString('hex'),
      },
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
  return { 'content-md5': await md5Of(body) };
}

/** NaN if unknown. The error's own field comes first, because a proxy may set the header. */
function serverTimeMs({ body, headers }: HttpResponse): number {
  const stated = /<ServerTime>([^<]+)</.exec(new TextDecoder().decode(body.subarray(0, 4096)));
  return Date.parse(stated?.[1] ?? '') || Date.parse(headers.date ?? '');
}
