/** A small S3 server on loopback, with one bucket named `test`. It accepts any credentials. */
import { createHash } from 'node:crypto';
import { createServer, type IncomingHttpHeaders, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { buffer } from 'node:stream/consumers';

export interface MockRequest {
  readonly method: string;
  readonly url: string;
  readonly headers: IncomingHttpHeaders;
}

/** Handles a request in place of the server. `serve` does what the server would have done. */
export type Fault = (response: ServerResponse, serve: () => void, request: MockRequest) => void;

export interface MockS3 {
  readonly endpoint: string;
  readonly objects: Map<string, Buffer>;
  /** The latest requests. */
  readonly requests: MockRequest[];
  /** Each is used for one request, in order. */
  readonly faults: Fault[];
  /** The most keys in one page of a list. */
  pageSize: number;
  /** Whether `If-Match` must have the ETag without its quotes. */
  matchesUnquoted: boolean;
  /** The encryption, and optionally the KMS key, without which the bucket's policy denies an upload. */
  demands?: readonly [kind: string, keyId?: string] | undefined;
  close(): Promise<void>;
}

const requestsKeptMax = 1000;
const signature =
  /^AWS4-HMAC-SHA256 Credential=[^/]+\/\d{8}\/[\w-]+\/s3\/aws4_request, SignedHeaders=\S*host\S*, Signature=[0-9a-f]{64}$/;

export async function startMockS3(): Promise<MockS3> {
  const server = createServer((incoming, response) => {
    const request = { method: incoming.method!, url: incoming.url!, headers: incoming.headers };
    if (mock.requests.push(request) > requestsKeptMax) mock.requests.shift();
    const fault: Fault = mock.faults.shift() ?? ((_, serve) => serve());
    buffer(incoming).then(
      (body) => fault(response, () => handle(mock, { ...request, body }, response), request),
      () => response.destroy(),
    );
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const mock: MockS3 = {
    endpoint: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    objects: new Map(),
    requests: [],
    faults: [],
    pageSize: 1000,
    matchesUnquoted: false,
    close: () =>
      new Promise((resolve) => {
        server.close(() => resolve());
        server.closeAllConnections();
      }),
  };
  return mock;
}

/** A fault that responds with an S3 error. */
export function s3Error(status: number, code: string, message = code) {
  return (response: ServerResponse): void => {
    const fields = `<Code>${code}</Code><Message>${escaped(message)}</Message>`;
    response.writeHead(status).end(`<?xml version="1.0"?>\n<Error>${fields}</Error>`);
  };
}

function handle(mock: MockS3, request: MockRequest & { body: Buffer }, response: ServerResponse) {
  const { method, headers, body } = request;
  if (!signature.test(headers.authorization ?? '') || headers['x-amz-date'] === undefined)
    return s3Error(403, 'AccessDenied')(response);
  if (headers['x-amz-content-sha256'] !== createHash('sha256').update(body).digest('hex'))
    return s3Error(400, 'XAmzContentSHA256Mismatch')(response);
  // As with Object Lock.
  if (
    method === 'PUT' &&
    headers['content-md5'] !== createHash('md5').update(body).digest('base64')
  )
    return s3Error(400, 'InvalidRequest')(response);
  const url = new URL(request.url, mock.endpoint);
  const [, bucket, ...names] = url.pathname.split('/').map(decodeURIComponent);
  if (bucket !== 'test') return s3Error(404, 'NoSuchBucket')(response);
  const key = names.join('/');
  const sent = ['', '-aws-kms-key-id'].map((end) => headers[`x-amz-server-side-encryption${end}`]);
  if (method === 'PUT' && mock.demands?.some((value, at) => value !== sent[at]))
    return s3Error(403, 'AccessDenied')(response);
  if (key === '') return void response.end(listing(mock, url.searchParams));
  const found = mock.objects.get(key);
  if (method === 'DELETE') {
    mock.objects.delete(key);
    return void response.writeHead(204).end();
  }
  const given = headers['if-match'];
  const expected = given && mock.matchesUnquoted ? `"${given}"` : given;
  if (found === undefined && (method === 'GET' || expected !== undefined))
    return s3Error(404, 'NoSuchKey')(response);
  if (method === 'GET') return void response.setHeader('etag', etagOf(found!)).end(found);
  if (found && (headers['if-none-match'] === '*' || (expected && expected !== etagOf(found))))
    return s3Error(412, 'PreconditionFailed')(response);
  mock.objects.set(key, body);
  response.setHeader('etag', etagOf(body)).end();
}

function listing(mock: MockS3, query: URLSearchParams): string {
  // Like real tokens, these need escaping in both XML and URLs.
  const mark = '+/=& ';
  const after =
    query.get('continuation-token')?.slice(mark.length) ?? query.get('start-after') ?? '';
  const asked = query.get('prefix') ?? '';
  // As in SeaweedFS, a start outside the prefix overrides it.
  const prefix = query.get('start-after')?.startsWith(asked) === false ? '' : asked;
  const keys = [...mock.objects.keys()].filter((key) => key.startsWith(prefix) && key > after);
  const page = keys
    .sort()
    .slice(0, Math.min(mock.pageSize, Number(query.get('max-keys') ?? Infinity)));
  const isTruncated = page.length < keys.length;
  return [
    '<?xml version="1.0"?>\n<ListBucketResult xmlns="http://s3.amazonaws.com/doc/2006-03-01/">',
    `<KeyCount>${page.length}</KeyCount><IsTruncated>${isTruncated}</IsTruncated>`,
    isTruncated
      ? `<NextContinuationToken>${escaped(mark + page.at(-1))}</NextContinuationToken>`
      : '',
    ...page.map((key) => `<Contents><Key>${escaped(key)}</Key></Contents>`),
    '</ListBucketResult>',
  ].join('');
}

function etagOf(bytes: Buffer): string {
  return `"${createHash('md5').update(bytes).digest('hex')}"`;
}

function escaped(text: string): string {
  const named = text.replaceAll('&', '&amp;').replaceAll('<', '&lt;').replaceAll('>', '&gt;');
  return named.replaceAll("'", '&#39;').replaceAll('"', '&#x22;');
}
