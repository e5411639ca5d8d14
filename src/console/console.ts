/**
 * Serves the web console's files and API under any path that ends in a slash.
 *
 * Every call runs as the logged-in user, and the store authorizes it as it does for the etcd API. The
 * `authorize` option can also deny access or make the console read-only.
 */
import { type ErrorCode, QuorateError } from '../base/errors.ts';
import { version } from '../base/version.ts';
import type { Caller, CallOptions, Kv } from '../kv/api.ts';
import type { Member } from '../member/member.ts';
import type { Clock } from '../ports/clock.ts';
import type { PageFile, ReadConsolePage } from '../ports/console-page.ts';
import type { HttpExchange } from '../ports/http.ts';
import { accessCalls, keyPermission } from './access-calls.ts';
import type { StoreCall } from './call.ts';
import { clusterCalls } from './cluster-calls.ts';
import { answerJson, answerText, PageRequest } from './exchange.ts';
import { Fields } from './fields.ts';
import { type HostNames, refusalOf } from './guards.ts';
import { jobCalls } from './job-calls.ts';
import { keyCalls } from './key-calls.ts';
import { leaseCalls } from './lease-calls.ts';
import { machineCalls, machinesOf } from './machine-calls.ts';
import { Neighbours } from './neighbours.ts';
import {
  type Failure,
  type KeyPermission,
  type Rights,
  type Session,
  updateEveryMs,
} from './protocol.ts';
import { queueCalls } from './queue-calls.ts';
import { reportOf } from './report.ts';
import { Timeline } from './timeline.ts';
import { Viewers } from './viewers.ts';

/** What a console shows, and to whom. */
export interface ConsoleOptions {
  readonly member: Member;
  /** The key-value store on that member, if there is one. */
  readonly kv?: Kv | undefined;
  readonly clock: Clock;
  readonly readPage: ReadConsolePage;
  /** Names under which it is reached, beside loopback and addresses; `*` for all. */
  readonly hostNames: HostNames;
  /** What a request may do; where the store has access control, its own rules come on top. */
  readonly authorize: (exchange: HttpExchange) => Rights | Promise<Rights>;
  /** One that has recorded since the start. */
  readonly timeline?: Timeline | undefined;
}

const storeCalls: ReadonlyMap<string, StoreCall> = new Map(
  Object.entries({
    ...keyCalls,
    ...leaseCalls,
    ...jobCalls,
    ...queueCalls,
    ...clusterCalls,
    ...accessCalls,
  }),
);

/** What a page's own files may do: run and load each other, and speak to where they come from. */
const pagePolicy = [
  "default-src 'none'",
  "script-src 'self'",
  "style-src 'self'",
  "img-src 'self'",
  "connect-src 'self'",
  "base-uri 'none'",
  "form-action 'none'",
  "frame-ancestors 'none'",
  "require-trusted-types-for 'script'",
  "trusted-types 'none'",
].join('; ');

/** The file behind an address: the console itself, and the laboratory, which is one file. */
const pages: ReadonlyMap<string, string> = new Map([
  ['', 'index.html'],
  ['lab', 'lab.html'],
]);

export class Console {
  readonly #options: ConsoleOptions;
  readonly #viewers: Viewers;
  readonly #stop: () => void;

  constructor(options: ConsoleOptions) {
    const { member, kv, clock, timeline = new Timeline(clock) } = options;
    this.#options = options;
    const source = { member, kv, timeline, startedMs: clock.monotonicMs() };
    this.#stop = timeline.follow(member, kv);
    const neighbours = new Neighbours({ member, clock, report: () => reportOf(source) });
    this.#viewers = new Viewers({ member, kv, clock, reports: () => neighbours.reports() });
  }

  /** How many look at the moment: without any, nothing runs. */
  get viewers(): number {
    return this.#viewers.count;
  }

  close(): void {
    this.#stop();
    this.#viewers.close();
  }

  /** Answers one exchange; never throws. */
  handle(exchange: HttpExchange): void {
    const request = new PageRequest(exchange);
    this.#answer(request).catch((error: unknown) => refuse(request, error));
  }

  async #answer(request: PageRequest): Promise<void> {
    const { exchange } = request;
    const refusal = refusalOf(exchange.request, this.#options.hostNames);
    if (refusal !== undefined) return answerPlain(exchange, 403, refusal);
    const rights = await this.#options.authorize(exchange);
    if (rights !== 'read' && rights !== 'write') {
      return answerPlain(exchange, 403, 'you do not have access to this console');
    }
    const { method, path: target } = exchange.request;
    const path = target.replace(/\?.*$/s, '');
    const call = /\/api\/([a-z-]+)$/.exec(path)?.[1];
    if (call !== undefined && method === 'POST') return this.#call(request, call, rights);
    if (method !== 'GET' && method !== 'HEAD') return answerPlain(exchange, 405, 'use GET');
    return this.#page(exchange, path);
  }

  async #page(exchange: HttpExchange, path: string): Promise<void> {
    const asked = path.slice(path.lastIndexOf('/') + 1);
    const name = pages.get(asked) ?? asked;
    const files = await this.#options.readPage();
    const file = files.get(name);
    if (file === undefined && !name.includes('.')) {
      // The page's own files are named beside it, so its address has to end in a slash.
      const headers = { location: `${name}/` };
      return answerText(exchange, 307, { text: '', type: 'text/plain', headers });
    }
    if (file === undefined) return answerPlain(exchange, 404, '404 page not found');
    const headers = name.endsWith('.html')
      ? { 'content-security-policy': policyOf(file), 'cross-origin-opener-policy': 'same-origin' }
      : // The build names a file after what is in it.
        { 'cache-control': 'private, max-age=31536000, immutable' };
    answerText(exchange, 200, { ...file, headers });
  }

  async #call(request: PageRequest, name: string, granted: Rights): Promise<void> {
    const { exchange, signal } = request;
    // The client decides how long its body takes, and may lose its rights meanwhile.
    const isComplete = request.hasBody;
    const fields = Fields.read(await request.body);
    const rights = isComplete ? granted : await this.#reauthorize(exchange);
    const identify = async (): Promise<CallOptions> => {
      return { caller: await this.#caller(exchange), signal };
    };
    switch (name) {
      case 'session':
        return answerJson(exchange, 200, await this.#session(identify, rights));
      case 'live':
        return this.#viewers.serve(request, fields, async () => {
          await this.#reauthorize(exchange);
          return identify();
        });
      case 'login':
        return answerJson(exchange, 200, { token: await this.#login(fields) });
      case 'snapshot':
        return this.#snapshot(request, rights, await identify());
    }
    const { kv, member, clock } = this.#options;
    if (Object.hasOwn(machineCalls, name)) {
      // Roles speak of keys alone: of machines whoever may do everything learns.
      if (kv?.mayAdminister((await identify()).caller) === false) {
        throw new QuorateError('access-denied', 'only root can inspect state machines');
      }
      return answerJson(exchange, 200, machineCalls[name]!(fields, member));
    }
    const call = storeCalls.get(name);
    if (call === undefined || kv === undefined) {
      throw new QuorateError('unknown-command', `unknown console call "${name}"`);
    }
    if (call.needs === 'write') this.#checkWrite(rights);
    const answer = await call.run(fields, { kv, member, clock, options: await identify() });
    answerJson(exchange, 200, answer);
  }

  /** @throws QuorateError `access-denied` if the request has lost its rights since it began */
  async #reauthorize(exchange: HttpExchange): Promise<Rights> {
    const rights = await this.#options.authorize(exchange);
    if (rights === 'read' || rights === 'write') return rights;
    throw new QuorateError('access-denied', 'access to this console was revoked');
  }

  /** With access control it is the user's own rights that count. */
  #checkWrite(rights: Rights): void {
    if (rights === 'write') return;
    throw new QuorateError('access-denied', 'this console is read-only');
  }

  /** Who asks; undefined for nobody, whom a store with access control refuses by itself. */
  async #caller({ request }: HttpExchange): Promise<Caller | undefined> {
    const { authorization } = request.headers;
    const token = typeof authorization === 'string' ? authorization.replace(/^Bearer /, '') : '';
    return this.#options.kv?.identify({ token });
  }

  async #login(fields: Fields): Promise<string> {
    const { kv } = this.#options;
    if (kv === undefined)
      throw new QuorateError('auth-not-enabled', 'authentication is not enabled');
    return kv.authenticate({ name: fields.text('name'), password: fields.text('password') });
  }

  async #session(identify: () => Promise<CallOptions>, rights: Rights): Promise<Session> {
    const { member, kv } = this.#options;
    const accessControl = kv?.accessControl ?? false;
    const base = {
      cluster: kv === undefined ? '' : kv.clusterId.toString(16),
      member: member.members().find(({ id }) => id === member.id)?.name ?? '',
      version,
      hasStore: kv !== undefined,
      hasMachines: machinesOf(member).size > 0,
      accessControl,
      rights,
    };
    const options = accessControl ? await identify() : {};
    const name = options.caller?.user;
    if (kv === undefined || name === undefined) return base;
    const roles = await kv.userGet(name, options);
    const everything = roles.includes('root');
    const permissions: KeyPermission[] = [];
    for (const role of everything ? [] : roles) {
      permissions.push(...(await kv.roleGet(role, options)).map(keyPermission));
    }
    return { ...base, user: { name, everything, permissions } };
  }

  /** The store as a file that `quorate snapshot restore` and etcd's tools read. */
  async #snapshot(request: PageRequest, rights: Rights, options: CallOptions): Promise<void> {
    const { kv, clock } = this.#options;
    if (kv === undefined)
      throw new QuorateError('unknown-command', 'this member has no key-value store');
    this.#checkWrite(rights);
    const { sizeBytes, chunks } = await kv.snapshot(options);
    request.beginStream('application/octet-stream', { 'content-length': String(sizeBytes) });
    let checkedMs = clock.monotonicMs();
    for await (const chunk of chunks) {
      if (clock.monotonicMs() - checkedMs >= updateEveryMs) {
        this.#checkWrite(await this.#reauthorize(request.exchange));
        if (!kv.mayAdminister(await this.#caller(request.exchange))) {
          throw new QuorateError('access-denied', 'only root may download a snapshot');
        }
        checkedMs = clock.monotonicMs();
      }
      if (request.signal.aborted) return;
      await request.write(chunk);
    }
    request.exchange.end();
  }
}

/** A page that carries its script in itself names it in a policy of its own, which is stricter. */
function policyOf({ text }: PageFile): string {
  const own = /http-equiv="Content-Security-Policy" content="([^"]*)"/.exec(text)?.[1];
  return own === undefined ? pagePolicy : `${own}; frame-ancestors 'none'`;
}

function answerPlain(exchange: HttpExchange, status: number, text: string): void {
  answerText(exchange, status, { text: `${text}\n`, type: 'text/plain; charset=utf-8' });
}

/** Statuses that the page, or a proxy before it, makes something of. */
const statuses: Partial<Readonly<Record<ErrorCode, number>>> = {
  'invalid-auth-token': 401,
  'user-name-empty': 401,
  'auth-revision-old': 401,
  'authentication-failed': 403,
  'access-denied': 403,
  'too-many-requests': 429,
  'too-many-attempts': 429,
  'request-too-large': 413,
  'unknown-command': 404,
  'no-leader': 503,
  'server-stopped': 503,
  closing: 503,
};

function refuse({ exchange, signal, streaming }: PageRequest, error: unknown): void {
  if (signal.aborted) return;
  // What has begun cannot be taken back: whoever reads it must not take it for whole.
  if (streaming) return exchange.reset('internal');
  const isCoded = error instanceof QuorateError;
  const code = isCoded ? error.code : 'member-failed';
  const failure: Failure = {
    code,
    message: error instanceof Error ? error.message : String(error),
  };
  const status = isCoded ? (statuses[error.code] ?? (error.retryable ? 503 : 400)) : 500;
  answerJson(exchange, status, failure);
}
