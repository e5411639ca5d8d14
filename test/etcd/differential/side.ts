/** A client of one server, over gRPC or the gateway. Both give the gateway's JSON. */
import http from 'node:http';
import http2 from 'node:http2';
import { createInterface } from 'node:readline';
import type { Readable } from 'node:stream';
import { type DescMethod, fromBinary, fromJson, toBinary, toJson } from '@bufbuild/protobuf';
import { gatewayPaths } from '../../../src/server/http/paths.ts';

// biome-ignore lint/suspicious/noExplicitAny: any message of the API
export type Json = Record<string, any>;

export interface AnyRequest {
  readonly method: DescMethod;
  readonly json: Json;
}

export interface Login {
  readonly token?: string | undefined;
  readonly metadata?: Record<string, string>;
  readonly tls?: http2.SecureClientSessionOptions | undefined;
}

/** An open call. A failure is its last message, with `code` and `message`. */
export interface Call {
  readonly messages: Json[];
  readonly ended: Promise<unknown>;
  /** Absent on the gateway, where a call has one request. */
  send?(json: Json): void;
  /** Stops or resumes reading. */
  stall(isStalled: boolean): void;
  close(): void;
}

/** Stands for a value of 100 KB everywhere but on the wire, which keeps comparisons cheap. */
export const large = 'LARGE!';
const short = Buffer.from(large);
const long = Buffer.alloc(100_000, 'abcdefg');
const [shortJson, longJson] = [short.toString('base64'), long.toString('base64')];

function swapValues<Message>(message: Message, from: Buffer, to: Buffer): Message {
  for (const [field, value] of Object.entries(message as Json)) {
    if (!(value instanceof Uint8Array)) {
      if (typeof value === 'object') swapValues(value, from, to);
    } else if (from.equals(value)) (message as Json)[field] = to;
  }
  return message;
}

const pathOf = ({ parent, name }: DescMethod): string => `/${parent.typeName}/${name}`;

export class Side {
  /** The size of the largest gRPC message so far. */
  largestBytes = 0;
  readonly #url: string;
  readonly #via: 'grpc' | 'gateway';
  readonly #sessions = new Map<unknown, http2.ClientHttp2Session>();
  readonly #agent = new http.Agent({ keepAlive: true });

  constructor(url: string, via: 'grpc' | 'gateway') {
    this.#url = url;
    this.#via = via;
  }

  /** The response. The parts of a streamed range are joined, because their sizes are free. */
  async answer(request: AnyRequest, login: Login = {}): Promise<Json> {
    const { messages, ended } = this.open(request, login);
    await ended;
    const last = messages.at(-1)!;
    if (request.method.name !== 'RangeStream' || last.code) return last;
    const parts = messages.map((each) => each.range_response);
    return { ...Object.assign({}, ...parts), kvs: parts.flatMap(({ kvs = [] }) => kvs) };
  }

  open(request: AnyRequest, login: Login = {}): Call {
    const path = Object.keys(gatewayPaths).find(
      (each) => gatewayPaths[each as keyof typeof gatewayPaths] === pathOf(request.method),
    );
    if (this.#via === 'gateway' && path) return this.#post(path, request.json, login);
    return this.#grpc(request, login);
  }

  close(): void {
    for (const session of this.#sessions.values()) session.destroy();
    this.#agent.destroy();
  }

  #post(path: string, json: Json, { token }: Login): Call {
    const messages: Json[] = [];
    const headers = token ? { authorization: token } : {};
    const sent = http.request(this.#url + path, { method: 'POST', headers, agent: this.#agent });
    let body: Readable | undefined;
    const ended = new Promise((resolve) => {
      sent.on('error', ({ message }) => resolve(messages.push({ code: -1, message })));
      sent.on('response', (response) => {
        body = response.on('close', () => setImmediate(resolve));
        const lines = createInterface(response).on('error', () => {});
        lines.on('line', (line) => {
          const { error, result, ...rest } = JSON.parse(line, (_, value) =>
            value === longJson ? shortJson : value,
          );
          const { code, message } = typeof error === 'object' ? error : rest;
          messages.push(code ? { code, message, http: response.statusCode } : (result ?? rest));
        });
      });
    });
    sent.end(JSON.stringify(json).replaceAll(shortJson, longJson));
    const stall = (is: boolean) => void (is ? body?.pause() : body?.resume());
    return { messages, ended, stall, close: () => void sent.destroy() };
  }

  #grpc({ method, json }: AnyRequest, { token, metadata, tls }: Login): Call {
    const session = this.#sessions.get(tls?.cert) ?? http2.connect(this.#url, tls);
    if (!this.#sessions.has(tls?.cert))
      this.#sessions.set(
        tls?.cert,
        session.on('error', () => {}),
      );
    const stream = session.request({
      ':method': 'POST',
      ':path': pathOf(method),
      'content-type': 'application/grpc',
      te: 'trailers',
      ...(token !== undefined && { token }),
      ...metadata,
    });
    const messages: Json[] = [];
    const failures: Json[] = [];
    const note = ({ 'grpc-status': code, 'grpc-message': text }: Json): void => {
      if (code > 0) failures.push({ code: Number(code), message: decodeURIComponent(text) });
    };
    stream.on('response', note).on('trailers', note);
    stream.on('error', ({ message }) => failures.push({ code: -1, message }));
    let held: Buffer = Buffer.alloc(0);
    stream.on('data', (chunk: Buffer) => {
      held = Buffer.concat([held, chunk]);
      while (held.length >= 5 && held.length >= 5 + held.readUInt32BE(1)) {
        const size = held.readUInt32BE(1);
        this.largestBytes = Math.max(this.largestBytes, size);
        const message = fromBinary(method.output, held.subarray(5, 5 + size));
        messages.push(
          toJson(method.output, swapValues(message, long, short), {
            useProtoFieldName: true,
          }) as Json,
        );
        held = held.subarray(5 + size);
      }
    });
    const send = (next: Json): void => {
      const body = toBinary(method.input, swapValues(fromJson(method.input, next), short, long));
      const frame = Buffer.concat([Buffer.alloc(5), body]);
      frame.writeUInt32BE(body.length, 1);
      stream.write(frame);
    };
    send(json);
    if (method.name !== 'Watch') stream.end();
    return {
      messages,
      send,
      ended: new Promise((resolve) =>
        stream.on('close', () => resolve(messages.push(...failures))),
      ),
      stall: (is) => void (is ? stream.pause() : stream.resume()),
      close: () => stream.close(http2.constants.NGHTTP2_CANCEL),
    };
  }
}

const opaque = new Set([
  ...['cluster_id', 'member_id', 'raft_term', 'token', 'members', 'dbSize', 'dbSizeInUse'],
  ...['raftIndex', 'raftTerm', 'raftAppliedIndex', 'storageVersion'],
]);
const opaqueIn: Json = { Status: ['leader', 'version'], Hash: ['hash'] };

/** A text in which only ids, sizes, remaining times and the order of sets are left out. */
export function comparable(method: string, value: unknown): string {
  return JSON.stringify(value, (field, inner) => {
    if (opaque.has(field) || opaqueIn[method]?.includes(field)) return '*';
    if (method === 'LeaseTimeToLive' && field === 'TTL') return Math.sign(inner);
    if (field === 'keys' || field === 'leases') return inner.map(JSON.stringify).sort();
    if (inner?.constructor !== Object) return inner;
    return Object.fromEntries(Object.entries(inner).sort(([a], [b]) => (a < b ? -1 : 1)));
  });
}
