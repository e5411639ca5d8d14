/** A bucket in an S3-compatible store. Only S3's own `NoSuchKey` ever means that an object is missing. */
import { setTimeout as sleep } from 'node:timers/promises';
import { QuorateError } from '../../base/errors.ts';
import type {
  Bucket,
  BucketListOptions,
  BucketObject,
  BucketRequestOptions,
} from '../../ports/bucket.ts';
import { untilAborted } from '../../ports/until-aborted.ts';
import { systemCode } from '../system-errors.ts';
import { encode, type HttpRequest, type HttpResponse, reasonOf } from './bucket-http.ts';
import { checkKey, isKeySegment } from './keys.ts';
import { S3Http } from './s3-http.ts';
import { adviceFor, isTransient, parseError, parseList } from './s3-responses.ts';
import type { S3Settings } from './s3-settings.ts';

const pageKeysMax = 1000;
const conflictsMax = 4;
const conflictDelayMsMax = 50;
const messageCharactersMax = 400;
const hostStyleAdvice =
  'If the store needs the bucket in the host name, set `forcePathStyle: false` or AWS_S3_FORCE_PATH_STYLE=false';

type Condition = { readonly 'if-match': string } | { readonly 'if-none-match': '*' };

/** An S3 response, with a function that builds the error to throw if it is unexpected. */
interface Reply extends HttpResponse {
  /** S3's error code, or the empty string. */
  readonly code: string;
  unexpected(): QuorateError;
}

export class S3Bucket implements Bucket {
  readonly #settings: S3Settings;
  readonly #http: S3Http;
  /**
   * Whether the endpoint has ever responded as S3. A later non-S3 response then comes from a
   * failing proxy, not a wrong endpoint, and is worth a retry.
   */
  #isS3 = false;
  #hasSucceeded = false;
  #isMinio = false;
  /** Whether `If-Match` takes the ETag without its quotes. Unknown until one has matched. */
  #isUnquoted: boolean | undefined;

  constructor(settings: S3Settings) {
    this.#settings = settings;
    this.#http = new S3Http(settings);
  }

  async get(key: string, options?: BucketRequestOptions): Promise<BucketObject | undefined> {
    const request = { method: 'GET', target: this.#pathOf(key), signal: options?.signal } as const;
    const reply = await this.#send(`reading ${key}`, request);
    return isMissing(reply) ? undefined : { bytes: reply.body, version: this.#versionOf(reply) };
  }

  async put(key: string, body: Uint8Array, options?: BucketRequestOptions): Promise<void> {
    const request = { method: 'PUT', target: this.#pathOf(key), signal: options?.signal } as const;
    this.#versionOf(await this.#send(`writing ${key}`, { ...request, body }));
  }

  async swap(
    key: string,
    body: Uint8Array,
    expected: string | undefined,
    options?: BucketRequestOptions,
  ): Promise<string | undefined> {
    // These are never valid versions. S3 would read an empty condition as none, and `*` as any
    // version.
    if (expected === '' || expected === '*') return undefined;
    const write = (headers: Condition) => this.#writeIf(key, body, headers, options);
    if (expected === undefined) return write({ 'if-none-match': '*' });
    // MinIO ignores `If-Match` if the object is missing. Only a simultaneous delete gets past this.
    if (this.#isMinio && (await this.get(key, options)) === undefined) return undefined;
    const unquoted = /^"([^"*]+)"$/.exec(expected)?.[1] ?? expected;
    const isUnquoted = this.#isUnquoted;
    const version = await write({ 'if-match': isUnquoted ? unquoted : expected });
    if (isUnquoted !== undefined || unquoted === expected) return version;
    if (version !== undefined) {
      this.#isUnquoted = false;
      return version;
    }
    // Many versions of Ceph's gateway never match a quoted ETag. Try without the quotes only if the
    // condition does hold, because another store might ignore that form.
    if ((await this.get(key, options))?.version !== expected) return undefined;
    const second = await write({ 'if-match': unquoted });
    if (second !== undefined) this.#isUnquoted = true;
    return second;
  }

  async #writeIf(
    key: string,
    body: Uint8Array,
    headers: Condition,
    options: BucketRequestOptions | undefined,
  ): Promise<string | undefined> {
    const request = { method: 'PUT', target: this.#pathOf(key), signal: options?.signal } as const;
    for (let conflicts = 1; ; conflicts++) {
      const reply = await this.#send(`writing ${key}`, { ...request, headers, body });
      if (reply.status === 412 || ('if-match' in headers && isMissing(reply))) return undefined;
      // After a conflict nothing was written, but the condition may still hold.
      if (reply.code !== 'ConditionalRequestConflict' || conflicts === conflictsMax)
        return this.#versionOf(reply);
      await sleep(Math.random() * conflictDelayMsMax);
    }
  }

  async list(prefix: string, options?: BucketListOptions): Promise<readonly string[]> {
    const root = this.#settings.prefix;
    const keys = new Set<string>();
    const tokens = new Set<string>();
    const { startAfter = '', keysMax = Infinity } = options ?? {};
    const size = keysMax < pageKeysMax ? `&max-keys=${keysMax}` : '';
    // SeaweedFS ignores the prefix if `start-after` lies outside it.
    const isInside = startAfter !== prefix && startAfter.startsWith(prefix);
    for (let after = isInside ? `&start-after=${encode(root + startAfter)}` : ''; ;) {
      const target = `/?list-type=2&prefix=${encode(root + prefix)}${size}${after}`;
      const request = { method: 'GET', target, signal: options?.signal } as const;
      const reply = await this.#send(`listing ${JSON.stringify(prefix)}`, request);
      const page = reply.status === 200 ? parseList(reply.body) : undefined;
      if (!page?.keys.every((key) => key.startsWith(root + prefix))) throw reply.unexpected();
      this.#isS3 = true;
      // Drop the empty objects that S3 web consoles create to stand for folders.
      for (const key of page.keys.map((each) => each.slice(root.length)))
        if (key > startAfter && key.split('/').every(isKeySegment)) keys.add(key);
      if (page.next === undefined || keys.size >= keysMax) break;
      if (tokens.has(page.next)) throw reply.unexpected();
      tokens.add(page.next);
      after = `&continuation-token=${encode(page.next)}`;
    }
    return [...keys].sort().slice(0, keysMax);
  }

  async delete(key: string, options?: BucketRequestOptions): Promise<void> {
    const target = this.#pathOf(key);
    const request = { method: 'DELETE', target, signal: options?.signal } as const;
    const reply = await this.#send(`deleting ${key}`, request);
    const isDone = reply.status === 204 || (reply.status === 200 && reply.body.length === 0);
    if (!isDone && !isMissing(reply)) throw reply.unexpected();
  }

  #pathOf(key: string): string {
    checkKey(key);
    return `/${(this.#settings.prefix + key).split('/').map(encode).join('/')}`;
  }

  #versionOf(reply: Reply): string {
    const { etag } = reply.headers;
    if (reply.status !== 200 || !etag) throw reply.unexpected();
    this.#isS3 = true;
    return etag;
  }

  #send(doing: string, request: HttpRequest): Promise<Reply> {
    const { location, base } = this.#settings;
    const failed = `${doing} in ${location} at ${new URL(base).origin} failed`;
    return untilAborted(request.signal, async () => {
      const credentials = await this.#settings.credentials().catch((cause: unknown) => {
        const isInvalid = cause instanceof QuorateError && cause.code === 'invalid-config';
        const text = `${failed}: could not get credentials: ${reasonOf(cause)}`;
        throw new QuorateError(isInvalid ? 'bucket-rejected' : 'bucket-failed', text, { cause });
      });
      const response = await this.#http.send(request, credentials).catch((cause: unknown) => {
        const details = { system: systemCode(cause) };
        throw new QuorateError('bucket-failed', `${failed}: ${reasonOf(cause)}`, {
          cause,
          details,
        });
      });
      const code = response.status < 300 ? '' : parseError(response).code;
      this.#isS3 ||= code !== '';
      this.#isMinio ||= response.headers.server === 'MinIO';
      this.#hasSucceeded ||= response.status < 300 || code === 'NoSuchKey';
      const sent = { secrets: Object.values(credentials), isUpload: request.method === 'PUT' };
      const unexpected = () => this.#errorOf(failed, response, sent);
      return { ...response, code, unexpected };
    });
  }

  #errorOf(
    failed: string,
    response: HttpResponse,
    { secrets, isUpload }: { readonly secrets: readonly unknown[]; readonly isUpload: boolean },
  ): QuorateError {
    const { status } = response;
    const error = parseError(response);
    const isForeign = error.code === '';
    let said = isForeign ? 'without a valid S3 response' : `${error.code}: ${error.message}`;
    // Redact credentials, because some stores quote the request in their error message.
    for (const secret of secrets)
      if (typeof secret === 'string') said = said.replaceAll(secret, '[hidden]');
    said = said
      .slice(0, messageCharactersMax)
      .replace(/\s+/g, ' ')
      .replace(/[.: ]+$/, '');
    const mayPass = isTransient(status, error) || (isForeign && this.#isS3 && status !== 501);
    const advice =
      adviceFor(status, error, { signedRegion: this.#settings.region, isUpload }) ||
      (isForeign && !mayPass ? 'Check that `endpoint` is an S3 API' : '');
    const mayNeedHost = this.#settings.isPathStyleAssumed && !mayPass && !this.#hasSucceeded;
    const hint = mayNeedHost && [400, 403, 404].includes(status) ? `. ${hostStyleAdvice}` : '';
    const text = `${failed}: HTTP ${status} ${said}${advice && `. ${advice}`}${hint}`;
    const details = { status };
    return new QuorateError(mayPass ? 'bucket-failed' : 'bucket-rejected', text, { details });
  }
}

function isMissing({ status, code }: Reply): boolean {
  return status === 404 && code === 'NoSuchKey';
}
