/** What the buckets of Google and Azure share: credentials, coded errors and paging. */
import { getFips } from 'node:crypto';
import { QuorateError } from '../../base/errors.ts';
import { hasCode } from '../../base/has-code.ts';
import type { BucketListOptions } from '../../ports/bucket.ts';
import type { AccessSource, CloudAccess } from '../../ports/cloud-client.ts';
import { untilAborted } from '../../ports/until-aborted.ts';
import { systemCode } from '../system-errors.ts';
import {
  BucketHttp,
  encode,
  type HttpRequest,
  type HttpResponse,
  md5Of,
  reasonOf,
} from './bucket-http.ts';
import { checkKey, isKeySegment } from './keys.ts';
import type { ListPage } from './s3-responses.ts';

export interface CloudSettings {
  readonly name: string;
  /** Empty, or ends in a slash. */
  readonly prefix: string;
  readonly location: string;
  readonly access: AccessSource;
}

export interface Outgoing {
  readonly method: string;
  readonly url: URL;
  readonly headers: Readonly<Record<string, string>>;
  readonly md5: string | undefined;
}

/** Where the two protocols differ. */
export interface Dialect {
  /** The role that the credentials need. */
  readonly role: string;
  headersOf(request: Outgoing, access: CloudAccess): Record<string, string>;
  /** Empty unless the response is an error of this service. */
  errorOf(response: HttpResponse): string;
  listTarget(range: { prefix: string; from: string; size: number; token: string }): string;
  /** Undefined unless the body is a complete page. */
  parseList(body: Uint8Array): ListPage | undefined;
}

export interface Reply extends HttpResponse {
  unexpected(): QuorateError;
}

const pageKeysMax = 1000;
const messageCharactersMax = 400;

export class CloudService {
  readonly #settings: CloudSettings;
  readonly #dialect: Dialect;
  readonly #http = new BucketHttp();
  /** After a success, a foreign response comes from a failing proxy, and a 401 from an old token. */
  #hasSucceeded = false;

  constructor(settings: CloudSettings, dialect: Dialect) {
    this.#settings = settings;
    this.#dialect = dialect;
  }

  objectName(key: string): string {
    checkKey(key);
    return this.#settings.prefix + key;
  }

  send(doing: string, request: HttpRequest): Promise<Reply> {
    return untilAborted(request.signal, async () => {
      const subject = `${doing} in ${this.#settings.location}`;
      const access = await this.#settings.access().catch((cause: unknown) => {
        throw new QuorateError(
          hasCode(cause, 'bucket-rejected') ? 'bucket-rejected' : 'bucket-failed',
          `${subject} failed: could not get credentials: ${reasonOf(cause)}`,
        );
      });
      const url = urlOf(access.endpoint, request.target);
      const failed = `${subject} at ${url.origin} failed`;
      const headers = await this.#headersOf(url, request, access);
      const response = await this.#http
        .send(url.href, { ...request, headers })
        .catch((cause: unknown) => {
          throw new QuorateError('bucket-failed', `${failed}: ${reasonOf(cause)}`, {
            cause,
            details: { system: systemCode(cause) },
          });
        });
      const wasWorking = this.#hasSucceeded;
      this.#hasSucceeded ||= response.status < 300;
      const secrets = [access.token, url.searchParams.get('sig')];
      return {
        ...response,
        unexpected: () => this.#errorOf(failed, response, secrets, wasWorking),
      };
    });
  }

  async list(prefix: string, options: BucketListOptions = {}): Promise<string[]> {
    const { startAfter = '', keysMax = Infinity, signal } = options;
    const root = this.#settings.prefix;
    const range = { prefix: root + prefix, from: startAfter > prefix ? root + startAfter : '' };
    const keys = new Set<string>();
    const tokens = new Set<string>();
    // Both services include the key that they start from.
    for (let token = '', size = Math.min(keysMax + 1, pageKeysMax); ; size = pageKeysMax) {
      const target = this.#dialect.listTarget({ ...range, size, token });
      const reply = await this.send(`listing ${JSON.stringify(prefix)}`, {
        method: 'GET',
        target,
        signal,
      });
      const page = reply.status === 200 ? this.#dialect.parseList(reply.body) : undefined;
      if (!page?.keys.every((key) => key.startsWith(range.prefix))) throw reply.unexpected();
      for (const key of page.keys.map((each) => each.slice(root.length)))
        if (key > startAfter && key.split('/').every(isKeySegment)) keys.add(key);
      if (page.next === undefined || keys.size >= keysMax)
        return [...keys].sort().slice(0, keysMax);
      if (tokens.has(page.next)) throw reply.unexpected();
      token = page.next;
      tokens.add(token);
    }
  }

  async #headersOf(url: URL, request: HttpRequest, access: CloudAccess) {
    const { method, body } = request;
    const headers = {
      ...request.headers,
      'accept-encoding': 'identity',
      ...(access.token ? { authorization: `Bearer ${access.token}` } : {}),
      ...(body && {
        'content-length': String(body.length),
        'content-type': 'application/octet-stream',
      }),
    };
    const md5 = body && !getFips() ? await md5Of(body) : undefined;
    return this.#dialect.headersOf({ method, url, headers, md5 }, access);
  }

  #errorOf(
    failed: string,
    response: HttpResponse,
    secrets: readonly (string | null | undefined)[],
    wasWorking: boolean,
  ): QuorateError {
    const { status } = response;
    let said = this.#dialect.errorOf(response);
    const mayPass =
      status >= 500 ||
      [408, 429].includes(status) ||
      (status === 400 && /md5/i.test(said)) ||
      (wasWorking && (said === '' || status === 401));
    for (const secret of secrets) if (secret) said = said.replaceAll(secret, '[hidden]');
    said = said
      .slice(0, messageCharactersMax)
      .replace(/\s+/g, ' ')
      .replace(/[.: ]+$/, '');
    const advice = [401, 403].includes(status)
      ? `. Check this machine's clock and the credentials, which need the role ${this.#dialect.role}`
      : status === 404
        ? '. Create the bucket, or correct its name'
        : '';
    const text = `${failed}: HTTP ${status} ${said || 'without a valid response'}${advice}`;
    return new QuorateError(mayPass ? 'bucket-failed' : 'bucket-rejected', text, {
      details: { status },
    });
  }
}

/** Leaves out empty values. */
export function queryOf(fields: Readonly<Record<string, string | number>>): string {
  return Object.entries(fields)
    .filter(([, value]) => value !== '')
    .map(([name, value]) => `${name}=${encode(String(value))}`)
    .join('&');
}

function urlOf(endpoint: string, target: string): URL {
  if (!/^https?:/i.test(endpoint) || !URL.canParse(endpoint))
    throw new QuorateError(
      'bucket-rejected',
      "the bucket's endpoint must be an https:// or http:// URL",
    );
  const { origin, pathname, search } = new URL(endpoint);
  // Google's SDK expects an emulator's URL to include the API's path.
  const base = origin + pathname.replace(/(\/storage\/v1)?\/*$/, '');
  return new URL(base + target + (target.includes('?') ? search.replace('?', '&') : search));
}
