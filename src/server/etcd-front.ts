/**
 * Serves gRPC, the JSON gateway and status endpoints from one key-value service. It is independent
 * of the listener, so it can sit behind several listeners or inside an application's server.
 */

import { type NamesOf, readOptions } from '../base/known-options.ts';
import { statusOfError } from '../etcd/errors.ts';
import { type EndedCall, GrpcServer, isGrpc } from '../grpc/server.ts';
import { statusOf } from '../grpc/status.ts';
import type { Kv } from '../kv/api.ts';
import type { Clock } from '../ports/clock.ts';
import type { Compression } from '../ports/compression.ts';
import type { HttpExchange, HttpHeaders } from '../ports/http.ts';
import { answerText, type FrontRules, refusalOf, respondAfterBody } from './http/front.ts';
import { answerByGateway, refusalText } from './http/gateway.ts';
import type { MetricSources } from './http/metric-sources.ts';
import { ServerMetrics } from './http/metrics.ts';
import { answerPage } from './http/pages.ts';
import { gatewayMethod } from './http/paths.ts';
import { allServices } from './services/all.ts';
import type { ServiceRegistry } from './services/registry.ts';

/** Options of {@link EtcdFront}. */
export interface EtcdFrontOptions extends FrontRules {
  /** The key-value service that handles the requests. */
  readonly kv: Kv;
  /** The clock for deadlines and timers. */
  readonly clock: Clock;
  /** The codecs for compressed gRPC messages. */
  readonly compression: Compression;
  /**
   * The maximum request size. A gRPC message may be 512 KiB larger. Default 1.5 MiB, as in etcd.
   */
  readonly requestBytesMax?: number;
  /** Called when a gRPC call ends. Default: none. */
  readonly ended?: (call: EndedCall) => void;
  /** Enables the JSON gateway. Default true. */
  readonly gateway?: boolean;
  /**
   * Authenticates gRPC calls without a token by the client certificate's common name, as etcd does
   * with `--client-cert-auth`. Default true.
   */
  readonly certificateNamesUser?: boolean;
  /** The handler for `/ui/`. Default: none. */
  readonly ui?: FrontPage | undefined;
  /** Sources of process, disk and peer metrics for `/metrics`. Default: none. */
  readonly surroundings?: MetricSources;
}

const optionNames: NamesOf<EtcdFrontOptions> = {
  hostNames: 'list',
  origins: 'list',
  kv: 'object',
  clock: 'object',
  compression: 'object',
  ui: 'object',
  surroundings: 'object',
  requestBytesMax: 'number',
  ended: 'function',
  gateway: 'boolean',
  certificateNamesUser: 'boolean',
};

/** Serves web pages alongside the API. */
export interface FrontPage {
  /** Handles the request if its path matches. Returns false otherwise. */
  answer(exchange: HttpExchange): boolean;
  /** Closes open streams. */
  close(): void;
}

const requestBytesMaxDefault = 1_572_864;
/** The allowance for message overhead on top of the request size, as in etcd. */
const messageOverheadBytes = 512 * 1024;

/** Routes HTTP and gRPC requests to the etcd API. */
export class EtcdFront {
  readonly grpc: GrpcServer;
  /**
   * @internal Not public: its types come from a package that needs a newer TypeScript than we do.
   */
  readonly services: ServiceRegistry;
  readonly metrics: ServerMetrics;
  readonly #options: EtcdFrontOptions;
  readonly #messageBytesMax: number;

  constructor(options: EtcdFrontOptions) {
    options = readOptions(options, optionNames);
    const { kv, clock, compression, requestBytesMax = requestBytesMaxDefault } = options;
    const { certificateNamesUser = true } = options;
    this.#options = options;
    this.#messageBytesMax = requestBytesMax + messageOverheadBytes;
    this.services = allServices({ kv, clock, requestBytesMax, certificateNamesUser });
    this.grpc = new GrpcServer({
      clock,
      compression,
      messageBytesMax: this.#messageBytesMax,
      statusOfError,
      ended: (call) => {
        this.metrics.ended(call);
        options.ended?.(call);
      },
    });
    this.services.serve(this.grpc);
    this.metrics = new ServerMetrics(kv, this.grpc, options.surroundings);
  }

  /** Handles one request. `serves` can restrict it to gRPC or to plain HTTP. */
  handle(exchange: HttpExchange, serves: 'all' | 'grpc' | 'http' = 'all'): void {
    // The console makes its own origin checks, which are stricter but allow a link from another
    // site.
    if (serves !== 'grpc' && this.#options.ui?.answer(exchange)) return;
    const refusal = refusalOf(exchange, this.#options);
    if (refusal !== undefined) return answerAndIgnore(exchange, 403, `${refusal}\n`);
    const speaksGrpc = isGrpc(exchange);
    if (serves === (speaksGrpc ? 'http' : 'grpc')) {
      return answerAndIgnore(exchange, 404, '404 page not found\n');
    }
    if (speaksGrpc) return this.grpc.handle(exchange);
    const { path: target, method, headers } = exchange.request;
    const at = target.indexOf('?');
    const path = at < 0 ? target : target.slice(0, at);
    if (method === 'OPTIONS' && headers.origin !== undefined) return answerPreflight(exchange);
    const query = new URLSearchParams(at < 0 ? '' : target.slice(at + 1));
    const { kv } = this.#options;
    if (answerPage(exchange, { kv, metrics: () => this.metrics.text() }, { path, query })) return;
    const served = this.services.methods.get(gatewayMethod(path) ?? '');
    if (served === undefined || this.#options.gateway === false) {
      // Under /v3/, the gateway reports unknown methods in its own error format.
      const isGateways = this.#options.gateway !== false && path.startsWith('/v3/');
      const text = isGateways
        ? refusalText(statusOf('not-found', 'Not Found'))
        : '404 page not found\n';
      return answerAndIgnore(exchange, 404, text);
    }
    if (method !== 'POST' && exchange.openSocket === undefined) {
      const text = refusalText(statusOf('unimplemented', 'Method Not Allowed'));
      return answerAndIgnore(exchange, 405, text, { allow: 'POST' });
    }
    // A JSON body is larger than its message, because base64 adds a third.
    const bodyBytesMax = 2 * this.#messageBytesMax;
    const { unfinished, unsent } = this.grpc;
    const { clock } = this.#options;
    const began = (called: string) => this.metrics.began(called, clock);
    answerByGateway(exchange, served, {
      bodyBytesMax,
      statusOfError,
      clock,
      unfinished,
      unsent,
      began,
    });
  }

  /** Handles a request on a metrics listener, which serves only the status endpoints. */
  handlePages(exchange: HttpExchange): void {
    const [path = '', search = ''] = exchange.request.path.split('?', 2);
    const query = new URLSearchParams(search);
    const { kv } = this.#options;
    if (answerPage(exchange, { kv, metrics: () => this.metrics.text() }, { path, query })) return;
    answerAndIgnore(exchange, 404, '404 page not found\n');
  }

  /** Rejects new calls and ends streams, as etcd does on shutdown. */
  drain(): void {
    this.#options.ui?.close();
    this.grpc.drain(statusOf('unavailable', 'etcdserver: server stopped'));
  }
}

function answerAndIgnore(
  exchange: HttpExchange,
  status: number,
  text: string,
  headers: HttpHeaders = {},
): void {
  const type = text.startsWith('{') ? 'application/json' : 'text/plain; charset=utf-8';
  respondAfterBody(exchange, () => answerText(exchange, status, { text, type, headers }));
}

/** Responds to a CORS preflight request from an allowed origin. */
function answerPreflight(exchange: HttpExchange): void {
  const { origin } = exchange.request.headers;
  answerAndIgnore(exchange, 204, '', {
    'access-control-allow-origin': String(origin),
    'access-control-allow-methods': 'POST, GET',
    'access-control-allow-headers': 'accept, content-type, authorization',
    vary: 'origin',
  });
}
