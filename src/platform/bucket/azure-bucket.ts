/** A container in Azure Blob Storage. Only Azure's own `BlobNotFound` means that an object is missing. */
import { createHmac } from 'node:crypto';
import type {
  Bucket,
  BucketListOptions,
  BucketObject,
  BucketRequestOptions,
} from '../../ports/bucket.ts';
import { encode, type HttpResponse } from './bucket-http.ts';
import {
  CloudService,
  type CloudSettings,
  type Dialect,
  type Outgoing,
  queryOf,
  type Reply,
} from './cloud-service.ts';
import { parseError, textsOf } from './s3-responses.ts';

/** The first version that lists from a given name. */
const apiVersion = '2026-02-06';
/** In the order in which a shared key signs them. */
const signedHeaders = [
  'content-encoding',
  'content-language',
  'content-length',
  'content-md5',
  'content-type',
  'date',
  'if-modified-since',
  'if-match',
  'if-none-match',
  'if-unmodified-since',
  'range',
];

export class AzureBucket implements Bucket {
  readonly #service: CloudService;
  readonly #container: string;

  constructor(settings: CloudSettings) {
    this.#container = `/${settings.name}`;
    this.#service = new CloudService(settings, dialectOf(this.#container));
  }

  async get(key: string, { signal }: BucketRequestOptions = {}): Promise<BucketObject | undefined> {
    const reply = await this.#service.send(`reading ${key}`, {
      method: 'GET',
      target: this.#pathOf(key),
      signal,
    });
    return isMissing(reply) ? undefined : { bytes: reply.body, version: versionOf(reply, 200) };
  }

  async put(key: string, bytes: Uint8Array, options?: BucketRequestOptions): Promise<void> {
    versionOf(await this.#upload(key, bytes, {}, options), 201);
  }

  async swap(
    key: string,
    bytes: Uint8Array,
    expected: string | undefined,
    options?: BucketRequestOptions,
  ): Promise<string | undefined> {
    // Azure would read an empty condition as none, and `*` as any version.
    if (expected === '' || expected === '*') return undefined;
    const condition = expected === undefined ? { 'if-none-match': '*' } : { 'if-match': expected };
    const reply = await this.#upload(key, bytes, condition, options);
    // Not every 412 is a lost race: a leased blob gives one too.
    const lost = [
      'ConditionNotMet',
      'TargetConditionNotMet',
      expected === undefined ? 'BlobAlreadyExists' : 'BlobNotFound',
    ];
    return lost.includes(codeOf(reply)) ? undefined : versionOf(reply, 201);
  }

  list(prefix: string, options?: BucketListOptions): Promise<readonly string[]> {
    return this.#service.list(prefix, options);
  }

  async delete(key: string, { signal }: BucketRequestOptions = {}): Promise<void> {
    const reply = await this.#service.send(`deleting ${key}`, {
      method: 'DELETE',
      target: this.#pathOf(key),
      signal,
    });
    if (reply.status !== 202 && !isMissing(reply)) throw reply.unexpected();
  }

  #upload(
    key: string,
    body: Uint8Array,
    condition: object,
    { signal }: BucketRequestOptions = {},
  ): Promise<Reply> {
    const headers = { ...condition, 'x-ms-blob-type': 'BlockBlob' };
    return this.#service.send(`writing ${key}`, {
      method: 'PUT',
      target: this.#pathOf(key),
      headers,
      body,
      signal,
    });
  }

  #pathOf(key: string): string {
    return [this.#container, ...this.#service.objectName(key).split('/').map(encode)].join('/');
  }
}

function dialectOf(container: string): Dialect {
  return {
    role: 'Storage Blob Data Contributor',
    headersOf(request, { sharedKey }) {
      const headers = {
        ...request.headers,
        ...(request.md5 ? { 'content-md5': request.md5 } : {}),
        'x-ms-date': new Date().toUTCString(),
        'x-ms-version': apiVersion,
      };
      if (!sharedKey) return headers;
      const { account, key } = sharedKey;
      const signature = createHmac('sha256', Buffer.from(key, 'base64'))
        .update(signedText({ ...request, headers }, account))
        .digest('base64');
      return { ...headers, authorization: `SharedKey ${account}:${signature}` };
    },
    errorOf: (response) =>
      codeOf(response) && `${codeOf(response)}: ${parseError(response).message}`,
    listTarget: ({ prefix, from, size, token }) =>
      `${container}?${queryOf({ restype: 'container', comp: 'list', prefix, startFrom: from, maxresults: size, marker: token })}`,
    parseList(body) {
      const xml = new TextDecoder().decode(body);
      if (!xml.trimEnd().endsWith('</EnumerationResults>')) return undefined;
      // A hierarchical namespace lists its directories as blobs.
      const blobs = xml
        .split('<Blob>')
        .slice(1)
        .filter((blob) => textsOf(blob, 'ResourceType')[0] !== 'directory');
      const keys = blobs.flatMap((blob) => textsOf(blob, 'Name'));
      return keys.length === blobs.length
        ? { keys, next: textsOf(xml, 'NextMarker')[0] || undefined }
        : undefined;
    },
  };
}

function signedText({ method, url, headers }: Outgoing, account: string): string {
  const given = new Map(Object.entries(headers));
  if (given.get('content-length') === '0') given.delete('content-length');
  const lines = (pairs: Iterable<[string, string]>) =>
    Array.from(pairs, ([name, value]) => `${name.toLowerCase()}:${value}`).sort();
  return [
    method,
    ...signedHeaders.map((name) => given.get(name) ?? ''),
    ...lines(given).filter((line) => line.startsWith('x-ms-')),
    `/${account}${url.pathname}`,
    ...lines(url.searchParams),
  ].join('\n');
}

function codeOf(response: HttpResponse): string {
  if (response.status < 300) return '';
  return response.headers['x-ms-error-code']?.toString() ?? parseError(response).code;
}

function isMissing(reply: Reply): boolean {
  return reply.status === 404 && codeOf(reply) === 'BlobNotFound';
}

function versionOf(reply: Reply, status: number): string {
  if (reply.status !== status || !reply.headers.etag) throw reply.unexpected();
  return reply.headers.etag;
}
