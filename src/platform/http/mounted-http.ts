/**
 * Adapts the requests and responses of an application's `node:http`, Express or Fastify server to
 * exchanges.
 */
import type { IncomingMessage } from 'node:http';
import { Readable } from 'node:stream';
import { QuorateError } from '../../base/errors.ts';
import { type HttpExchange, httpLimitDefaults } from '../../ports/http.ts';
import { http } from '../node-modules.ts';
import { peerOf } from './node-http-peer.ts';
import { Http1Exchange } from './node-http1.ts';

/** Properties that frameworks add to a request. */
interface FrameworkRequest extends IncomingMessage {
  /** The URL before a router removed the mount path. */
  readonly originalUrl?: string;
  /** The output of a body parser, which has consumed the stream. */
  readonly body?: unknown;
}

/**
 * @throws TypeError if the arguments are not a `node:http` request and response
 * @throws QuorateError `invalid-config` if the body was already consumed and not retained
 */
export function mountedExchange(request: unknown, response: unknown): HttpExchange {
  const isHttp = request instanceof http.IncomingMessage && response instanceof http.ServerResponse;
  if (!isHttp) throw new TypeError('expected a node:http request and response');
  const given = request as FrameworkRequest;
  return new Http1Exchange(withBody(given), response, {
    ...peerOf(given.socket),
    path: given.originalUrl ?? given.url ?? '/',
    limits: httpLimitDefaults,
  });
}

/** Returns the request, or a stand-in that replays its parsed body. */
function withBody(given: FrameworkRequest): IncomingMessage {
  const { method, headers, socket, url, body } = given;
  if (!given.readableEnded || method !== 'POST') return given;
  if (body === undefined) {
    const text = 'the request body was already consumed: mount the console before any body parser';
    throw new QuorateError('invalid-config', text);
  }
  const again = Readable.from([Buffer.from(JSON.stringify(body))]);
  return Object.assign(again, { method, headers, socket, url }) as IncomingMessage;
}
