/** A bucket in Google Cloud Storage, through its JSON API. An object's version is its generation. */
import { parseJson } from '../../base/json.ts';
import type {
  Bucket,
  BucketListOptions,
  BucketObject,
  BucketRequestOptions,
} from '../../ports/bucket.ts';
import { encode } from './bucket-http.ts';
import {
  CloudService,
  type CloudSettings,
  type Dialect,
  queryOf,
  type Reply,
} from './cloud-service.ts';

/** As a condition, 0 means that there is no object, and an empty one is ignored. */
const generationPattern = /^[1-9]\d*$/;

export class GoogleBucket implements Bucket {
  readonly #service: CloudService;
  readonly #objects: string;

  constructor(settings: CloudSettings) {
    this.#objects = `/storage/v1/b/${settings.name}/o`;
    this.#service = new CloudService(settings, dialectOf(this.#objects));
  }

  async get(key: string, { signal }: BucketRequestOptions = {}): Promise<BucketObject | undefined> {
    const target = `${this.#pathOf(key)}?alt=media`;
    const read = () => this.#service.send(`reading ${key}`, { method: 'GET', target, signal });
    let reply = await read();
    if (await this.#isMissing(key, reply, { signal })) return undefined;
    // It may have been created just before the listing.
    if (reply.status === 404) reply = await read();
    return {
      bytes: reply.body,
      version: versionOf(reply, reply.headers['x-goog-generation'] ?? ''),
    };
  }

  async put(key: string, bytes: Uint8Array, options?: BucketRequestOptions): Promise<void> {
    versionOf(await this.#upload(key, bytes, '', options));
  }

  async swap(
    key: string,
    bytes: Uint8Array,
    expected: string | undefined,
    options?: BucketRequestOptions,
  ): Promise<string | undefined> {
    if (expected !== undefined && !generationPattern.test(expected)) return undefined;
    const reply = await this.#upload(key, bytes, expected ?? '0', options);
    if (isLostRace(reply) || (expected && (await this.#isMissing(key, reply, options))))
      return undefined;
    return versionOf(reply);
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
    if (![200, 204].includes(reply.status) && !(await this.#isMissing(key, reply, { signal })))
      throw reply.unexpected();
  }

  /** A missing bucket gives 404 too. Unless the message tells them apart, a listing does. */
  async #isMissing(key: string, reply: Reply, options?: BucketRequestOptions): Promise<boolean> {
    if (reply.status !== 404) return false;
    if (new TextDecoder().decode(reply.body).includes('No such object: ')) return true;
    return !(await this.list(key, { ...options, keysMax: 1 })).includes(key);
  }

  #upload(
    key: string,
    body: Uint8Array,
    ifGenerationMatch: string,
    { signal }: BucketRequestOptions = {},
  ): Promise<Reply> {
    const query = queryOf({
      uploadType: 'media',
      name: this.#service.objectName(key),
      ifGenerationMatch,
    });
    return this.#service.send(`writing ${key}`, {
      method: 'POST',
      target: `/upload${this.#objects}?${query}`,
      body,
      signal,
    });
  }

  #pathOf(key: string): string {
    return `${this.#objects}/${encode(this.#service.objectName(key))}`;
  }
}

function dialectOf(objects: string): Dialect {
  return {
    role: 'Storage Object User',
    headersOf: ({ headers, md5 }, { quotaProject }) => ({
      ...headers,
      ...(md5 ? { 'x-goog-hash': `md5=${md5}` } : {}),
      ...(quotaProject ? { 'x-goog-user-project': quotaProject } : {}),
    }),
    errorOf({ status, body, headers }) {
      if (status < 300) return '';
      // A download's error is plain text.
      const plain = headers['x-guploader-uploadid'] ? new TextDecoder().decode(body) : '';
      return String(jsonOf(body).error?.message ?? plain);
    },
    listTarget: ({ prefix, from, size, token }) =>
      `${objects}?${queryOf({ prefix, startOffset: from, maxResults: size, pageToken: token, fields: 'kind,nextPageToken,items(name)' })}`,
    parseList(body) {
      const { kind, items, nextPageToken } = jsonOf(body);
      const keys =
        Array.isArray(items ?? []) && (items ?? []).map((item: unknown) => Object(item).name);
      const isPage =
        kind === 'storage#objects' && keys && keys.every((key: unknown) => typeof key === 'string');
      return isPage ? { keys, next: nextPageToken || undefined } : undefined;
    },
  };
}

/** An organization's policy and some kinds of credentials are also rejected with 412. */
function isLostRace({ status, body }: Reply): boolean {
  if (status !== 412) return false;
  const message = jsonOf(body).error?.message;
  return !message || /condition/i.test(message);
}

function versionOf(reply: Reply, generation: unknown = jsonOf(reply.body).generation): string {
  if (reply.status !== 200 || !generationPattern.test(String(generation))) throw reply.unexpected();
  return String(generation);
}

/** Anything else reads as an object without fields, which the callers report. */
function jsonOf(body: Uint8Array) {
  try {
    return Object(parseJson(new TextDecoder().decode(body)));
  } catch {
    return {};
  }
}
