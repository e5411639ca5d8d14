/** The S3 bucket against a mock server, and how its settings are resolved. */

import { createHash } from 'node:crypto';
import { AwsV4Signer } from 'aws4fetch';
import { afterEach, beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { CancelController } from '../../../src/base/cancel-signal.ts';
import { openBucket } from '../../../src/platform/bucket/open-bucket.ts';
import { s3Settings } from '../../../src/platform/bucket/s3-settings.ts';
import type { BucketOptions } from '../../../src/ports/bucket.ts';
import type { BucketListOptions } from '../../../src/store.ts';
import { bucketSuite, bytesOf, textAt } from '../rigs/bucket-suite.ts';
import { MemoryBucket } from '../rigs/memory-bucket.ts';
import { type Fault, s3Error, startMockS3 } from '../rigs/mock-s3.ts';

const credentials = { accessKeyId: 'dummy-id', secretAccessKey: 'dummy-secret' };
const x = bytesOf('x');

beforeEach(() => {
  for (const name of Object.keys(process.env)) if (name.startsWith('AWS_')) vi.stubEnv(name, '');
});
afterEach(() => vi.unstubAllEnvs());

async function open(options: Partial<BucketOptions> = {}) {
  const mock = await startMockS3();
  onTestFinished(() => mock.close());
  const { endpoint } = mock;
  return { mock, ...(await openBucket({ url: 's3://test/p', endpoint, credentials, ...options })) };
}

/** Has the shape of an `S3Client`. */
function client(config: object = {}): object {
  const region = async () => 'eu-west-1';
  return { config: { region, credentials: async () => credentials, ...config } };
}

bucketSuite('in S3', async () => {
  const { mock, bucket } = await open({ url: `s3://test/a&b <c>/'é'+"%41"` });
  mock.pageSize = 2;
  return bucket;
});

it('takes its settings from AWS environment variables, and lists only keys under its prefix', async () => {
  const { mock } = await open();
  vi.stubEnv('AWS_ENDPOINT_URL', `${mock.endpoint}/`);
  vi.stubEnv('AWS_ACCESS_KEY_ID', 'dummy-id\r\n');
  vi.stubEnv('AWS_SECRET_ACCESS_KEY', 'dummy-secret');
  vi.stubEnv('AWS_SESSION_TOKEN', 'dummy-token');
  vi.stubEnv('AWS_DEFAULT_REGION', 'eu-north-1');
  const { bucket, location } = await openBucket(' S3://test/Shop/\n');
  expect(location).toBe('s3://test/Shop');
  for (const key of ['Shop/', 'Shop/folder/', 'Shop2/k']) mock.objects.set(key, Buffer.of());
  await bucket.put('k', x);
  expect(await bucket.list('')).toEqual(['k']);
  expect(mock.requests[0]).toMatchObject({
    url: '/test/Shop/k',
    headers: {
      authorization: expect.stringMatching(/=dummy-id\/\d+\/eu-north-1\//),
      'x-amz-security-token': 'dummy-token',
    },
  });
});

it.each([
  [{}, undefined, undefined],
  [{ serverSideEncryption: 'AES256' }, 'AES256', undefined],
  [{ serverSideEncryption: 'aws:kms' }, 'aws:kms', undefined],
  [{ kmsKeyId: 'alias/shop\n' }, 'aws:kms', 'alias/shop'],
  [{ serverSideEncryption: 'aws:kms:dsse', kmsKeyId: 'k' }, 'aws:kms:dsse', 'k'],
] as const)('with %j, only uploads ask for the encryption %s', async (options, kind, key) => {
  const { mock, bucket, flags } = await open(options);
  await bucket.put('k', x);
  await bucket.swap('s', x, undefined);
  await bucket.get('k');
  await bucket.list('');
  await bucket.delete('k');
  for (const { method, headers } of mock.requests) {
    const sent = ['', '-aws-kms-key-id'].map(
      (end) => headers[`x-amz-server-side-encryption${end}`],
    );
    expect(sent).toEqual(method === 'PUT' ? [kind, key] : [undefined, undefined]);
    expect(headers['x-tigris-consistent']).toBe('true');
  }
  const expected = [kind && ['--s3-encryption', kind], key && ['--s3-kms-key-id', key]];
  expect(flags!.slice(4)).toEqual(expected.flatMap((each) => each ?? []));
});

it.each([
  [{ serverSideEncryption: 'kms' }, /serverSideEncryption.*AES256.*aws:kms/],
  [{ serverSideEncryption: 'AES256', kmsKeyId: 'k' }, /kmsKeyId` needs/],
  [{ kmsKeyId: 'a\nb' }, /kmsKeyId.*ARN/],
])('rejects the encryption settings %j', async (options, message) => {
  await expect(open(options as Partial<BucketOptions>)).rejects.toThrow(message);
});

it('names encryption as a cause of a denied upload, and the permissions that a KMS key needs', async () => {
  const { mock, bucket } = await open();
  const denied = s3Error(403, 'AccessDenied');
  mock.faults.push(denied, denied, s3Error(403, 'AccessDenied', 'may not perform: kms:Decrypt'));
  await expect(bucket.put('k', x)).rejects.toThrow(/encryption header.*`serverSideEncryption`/);
  await expect(bucket.get('k')).rejects.toThrow(/s3:ListBucket$/);
  await expect(bucket.get('k')).rejects.toThrow(/Check `kmsKeyId`/);
});

it('signs as aws4fetch does with WebCrypto', async () => {
  const { mock } = await open();
  const credentials = { accessKeyId: 'id', secretAccessKey: 'secret', sessionToken: 'token' };
  const spec = { url: 's3://test/é a', endpoint: mock.endpoint, region: 'eu-north-1', credentials };
  await (await openBucket(spec)).bucket.put('k', new Uint8Array(600_000).fill(1));
  const { url, headers } = mock.requests.at(-1)!;
  const names = /SignedHeaders=([^,]+)/.exec(headers.authorization!)![1]!.split(';');
  const signer = new AwsV4Signer({
    ...{ ...credentials, service: 's3', region: spec.region, method: 'PUT' },
    url: mock.endpoint + url,
    datetime: String(headers['x-amz-date']),
    headers: Object.fromEntries(names.map((name) => [name, String(headers[name])])),
  });
  expect(headers.authorization).toBe(await signer.authHeader());
  expect(headers['x-amz-content-sha256']).toBe(
    createHash('sha256').update(new Uint8Array(600_000).fill(1)).digest('hex'),
  );
});

const local = { protocol: 'http:', hostname: '127.0.0.1', port: 9, path: '/x' };
const named = async () => ({ protocol: 'https:', hostname: 's3.example', path: '/' });

it.each<[Partial<BucketOptions>, Record<string, string>, string]>([
  [{}, {}, 'https://shop.s3.us-east-1.amazonaws.com'],
  [{ url: 's3://a.b' }, { AWS_REGION: 'eu-west-2' }, 'https://s3.eu-west-2.amazonaws.com/a.b'],
  [{ region: 'eusc-de-east-1' }, {}, 'https://shop.s3.eusc-de-east-1.amazonaws.eu'],
  [{ region: 'us-gov-west-1' }, {}, 'https://shop.s3.us-gov-west-1.amazonaws.com'],
  [{ region: 'us-iso-east-1' }, {}, 'https://shop.s3.us-iso-east-1.c2s.ic.gov'],
  [{ region: 'us-isob-east-1' }, {}, 'https://shop.s3.us-isob-east-1.sc2s.sgov.gov'],
  [{ region: 'eu-isoe-west-1' }, {}, 'https://shop.s3.eu-isoe-west-1.cloud.adc-e.uk'],
  [{ region: 'us-isof-south-1' }, {}, 'https://shop.s3.us-isof-south-1.csp.hci.ic.gov'],
  [{ region: 'cn-north-1' }, { AWS_REGION: 'x' }, 'https://shop.s3.cn-north-1.amazonaws.com.cn'],
  [{}, { AWS_ENDPOINT_URL_S3: 'http://a', AWS_ENDPOINT_URL: 'http://b' }, 'http://a/shop'],
  [{ endpoint: 'HTTP://[::1]:9/s3/' }, { AWS_ENDPOINT_URL: 'http://b' }, 'http://[::1]:9/s3/shop'],
  [{ client: client() }, { AWS_REGION: 'x' }, 'https://shop.s3.eu-west-1.amazonaws.com'],
  [{ client: client({ forcePathStyle: true }) }, {}, 'https://s3.eu-west-1.amazonaws.com/shop'],
  [{ client: client({ endpoint: async () => local }) }, {}, 'http://127.0.0.1:9/x/shop'],
  [{ client: client({ endpoint: named }) }, {}, 'https://shop.s3.example'],
  [{ client: client({ endpoint: named }), endpoint: 'http://a' }, {}, 'http://a/shop'],
  [
    { client: client({ useFipsEndpoint: async () => true, useDualstackEndpoint: true }) },
    {},
    'https://shop.s3-fips.dualstack.eu-west-1.amazonaws.com',
  ],
])('resolves the options %j and the environment %j to the URL %s', async (options, env, base) => {
  expect(await s3Settings({ url: 's3://shop', credentials, ...options }, env)).toMatchObject({
    base,
  });
});

it.each<[unknown, string]>([
  ['gcs://b/p', 'starts with "gcs:"'],
  ['https://id:dummy-secret@host/b', 'starts with "https:"'],
  ['"s3://b/p"', 'use s3://BUCKET/PREFIX'],
  ['s3//b/p', 'use s3://BUCKET/PREFIX'],
  ['s3:/b', 'the form s3://BUCKET/PREFIX'],
  ['s3://id:dummy-secret@b/p', 'without credentials'],
  ['s3://b/p?region=x', 'a query'],
  ['s3://b/../c', 'the prefix'],
  [' ', 'a path'],
  ['~/bucket', 'without "~"'],
  [7, 'is 7'],
  ['s3://b/p', '`client`'],
  [{}, 'needs a `url`'],
  [{ url: 's3://b', endpiont: 'x' }, 'did you mean `endpoint`'],
  [{ url: 's3://b', credentials, endpoint: 'localhost:9000' }, 'must start with https://'],
  [{ url: 's3://b', credentials, endpoint: 'http://id:dummy-secret@h' }, 'no credentials'],
  [{ url: 's3://b', credentials, region: 'a/b' }, 'region is "a/b"'],
  [{ url: 's3://b', credentials, region: 'auto' }, 'AWS has no region'],
  [{ url: 's3://b', credentials: { accessKeyId: 'a' } }, '`secretAccessKey` is missing'],
  [{ url: 's3://b', credentials: { ...credentials, sessionToken: 'dummy-secret\nb' } }, 'one line'],
  [{ url: 's3://b', client: {} }, 'S3Client'],
  [{ url: 's3://b', client: client({ region: () => Promise.reject('unset') }) }, 'unset'],
  [{ get() {}, put() {} }, 'swap, list, delete'],
])('rejects the bucket configuration %j without revealing secrets', async (spec, text) => {
  const opening = openBucket(spec as string);
  await expect(opening).rejects.toThrow(text);
  const message = expect.not.stringContaining('dummy-secret');
  await expect(opening).rejects.toMatchObject({ code: 'invalid-config', message });
});

it('sorts the listings of a custom Bucket, and gives it a signal that fetch accepts', async () => {
  const signal = new CancelController();
  const list = async (_: string, options?: BucketListOptions) => {
    const request = new Request('http://127.0.0.1/', { signal: options!.signal! });
    signal.fire('enough');
    expect(request.signal.reason).toBe('enough');
    return ['b', 'B', 'a'];
  };
  const { bucket } = await openBucket(Object.assign(new MemoryBucket(), { list }));
  expect(await bucket.list('', { signal })).toEqual(['B', 'a', 'b']);
});

it('finds the lowest keys of a custom Bucket that cuts an unordered listing short', async () => {
  const list = async (_: string, options?: BucketListOptions) =>
    ['c', 'b', 'a'].slice(0, options?.keysMax);
  const { bucket } = await openBucket(Object.assign(new MemoryBucket(), { list }));
  for (const keysMax of [2, 1]) expect((await bucket.list('', { keysMax }))[0]).toBe('a');
});

it('asks for credentials on every request, and survives a failure to get them', async () => {
  const provider = vi.fn(async () => credentials).mockRejectedValueOnce(new Error('no role'));
  const { bucket } = await open({
    credentials: undefined,
    client: client({ credentials: provider }),
  });
  const error = { code: 'bucket-failed', message: expect.stringContaining('no role') };
  await expect(bucket.get('k')).rejects.toMatchObject(error);
  await bucket.put('k', x);
  expect(await textAt(bucket, 'k')).toBe('x');
  expect(provider).toHaveBeenCalledTimes(3);
});

const plain =
  (status: number, body = '', headers = {}): Fault =>
  (response) =>
    response.writeHead(status, headers).end(body);
const moved = { location: '/test/p/k', 'x-amz-bucket-region': 'eu-west-3' };
const cutOff: Fault = (response) => {
  response.writeHead(200, { etag: '"1"', 'content-length': 9 });
  response.write('abc', () => response.destroy());
};

it.each<[string, string, Fault]>([
  ['bucket-rejected', 'Create the bucket', s3Error(404, 'NoSuchBucket')],
  ['bucket-rejected', 'is an S3 API', plain(404, '<html>Not found</html>')],
  ['bucket-rejected', 'is an S3 API', plain(200, '<html>Welcome</html>')],
  ['bucket-rejected', 's3:ListBucket', s3Error(403, 'AccessDenied')],
  ['bucket-rejected', 'key [hidden]', s3Error(403, 'InvalidAccessKeyId', 'key dummy-id')],
  ['bucket-rejected', 'conditional writes', s3Error(501, 'NotImplemented')],
  ['bucket-rejected', 'is in eu-west-3', plain(307, '', moved)],
  ['bucket-failed', 'HTTP 500', s3Error(500, 'InternalError')],
  ['bucket-failed', 'HTTP 502', plain(502)],
  ['bucket-failed', 'HTTP 429', plain(429)],
  ['bucket-failed', 'renew tokens', s3Error(400, 'ExpiredToken')],
  ['bucket-failed', 'clock', s3Error(403, 'RequestTimeTooSkewed')],
  ['bucket-failed', 'socket hang up', (response) => response.destroy()],
  ['bucket-failed', 'cut off', cutOff],
])(
  'every method fails with code %s and a message containing "%s", without retrying',
  async (code, text, fault) => {
    const { mock, bucket } = await open();
    const requests = [
      () => bucket.get('k'),
      () => bucket.list(''),
      () => bucket.delete('k'),
      () => bucket.put('k', x),
      () => bucket.swap('k', x, '"1"'),
    ];
    for (const request of requests) {
      mock.faults.push(fault);
      await expect(request()).rejects.toMatchObject({
        code,
        message: expect.stringContaining(text),
      });
    }
    expect(mock.requests).toHaveLength(5);
  },
);

it("treats a proxy's 404 page as an outage if S3 has responded before", async () => {
  const { mock, bucket } = await open();
  expect(await bucket.get('k')).toBeUndefined();
  mock.faults.push(plain(404, '404 page not found'));
  await expect(bucket.get('k')).rejects.toMatchObject({ code: 'bucket-failed' });
});

it('retries a swap after HTTP 409, and reports a lasting 409 as an error, not as a version mismatch', async () => {
  const { mock, bucket } = await open();
  const conflict = s3Error(409, 'ConditionalRequestConflict');
  mock.faults.push(conflict);
  const version = await bucket.swap('k', x, undefined);
  expect(version).toBeDefined();
  mock.faults.push(conflict, conflict, conflict, conflict);
  await expect(bucket.swap('k', x, version)).rejects.toMatchObject({ code: 'bucket-failed' });
});

const page = (inner: string) => `<ListBucketResult>${inner}</ListBucketResult>`;
const more = '<IsTruncated>true</IsTruncated>';

it.each([
  ['ends early', '<ListBucketResult><IsTruncated>false</IsTruncated>'],
  ['has no token for the rest', page(more)],
  ['repeats a token', page(`${more}<NextContinuationToken>t</NextContinuationToken>`)],
  ['has a foreign key', page('<IsTruncated>false</IsTruncated><Contents><Key>q</Key></Contents>')],
])('rejects a list response that %s', async (_, body) => {
  const { mock, bucket } = await open();
  mock.faults.push(plain(200, body), plain(200, body));
  await expect(bucket.list('')).rejects.toThrow('without a valid S3 response');
});

it.each([false, true])('closes the connection on abort (body started: %s)', async (isStarted) => {
  const { mock, bucket } = await open();
  const stop = new AbortController();
  const closed = new Promise((resolve) => {
    mock.faults.push((response) => {
      response.on('close', resolve);
      const abort = () => stop.abort(new Error('enough'));
      if (isStarted) response.write('a', abort);
      else abort();
    });
  });
  await expect(bucket.get('k', stop)).rejects.toThrow('enough');
  await closed;
  await expect(bucket.put('k', x, stop)).rejects.toThrow('enough');
  expect(mock.requests).toHaveLength(1);
});

it("replaces objects in a store that matches only an unquoted ETag, as Ceph's gateway does", async () => {
  const { mock, bucket } = await open();
  mock.matchesUnquoted = true;
  const first = await bucket.swap('k', x, undefined);
  expect(await bucket.swap('k', bytesOf('stale'), '"0123"')).toBeUndefined();
  const second = await bucket.swap('k', bytesOf('y'), first);
  mock.requests.length = 0;
  expect(await bucket.swap('k', bytesOf('stale'), first)).toBeUndefined();
  expect(await bucket.swap('k', bytesOf('z'), second)).toBeDefined();
  expect([mock.requests.length, await textAt(bucket, 'k')]).toEqual([2, 'z']);
});

it.each([
  [{}, {}, 'https://store.example/shop'],
  [{ forcePathStyle: false }, {}, 'https://shop.store.example'],
  [{}, { AWS_S3_FORCE_PATH_STYLE: 'False\n' }, 'https://shop.store.example'],
  [{ forcePathStyle: true }, { AWS_S3_FORCE_PATH_STYLE: 'false' }, 'https://store.example/shop'],
  [{ forcePathStyle: false, endpoint: 'http://127.0.0.1:9' }, {}, 'http://127.0.0.1:9/shop'],
])('puts the bucket of a custom endpoint where %j and %j say', async (options, env, base) => {
  const given = { url: 's3://shop', endpoint: 'https://store.example', credentials, ...options };
  expect(await s3Settings(given, env)).toMatchObject({ base });
});

it('lists past an empty page, and follows the next token instead of the echoed one', async () => {
  const { mock, bucket } = await open();
  mock.objects.set('p/k', Buffer.of());
  const tokens =
    '<ContinuationToken>echo</ContinuationToken><NextContinuationToken>next</NextContinuationToken>';
  const page = `<ListBucketResult><IsTruncated>true</IsTruncated>${tokens}</ListBucketResult>`;
  mock.faults.push((response) => response.end(page));
  expect(await bucket.list('')).toEqual(['k']);
  expect(mock.requests[1]!.url).toMatch(/continuation-token=next$/);
});

it("signs with the store's time after one rejection, whenever the clocks drift apart", async () => {
  const { mock, bucket } = await open();
  for (const aheadMs of [3_600_000, -3_600_000, 0]) {
    const checkTime: Fault = (response, serve, { headers }) => {
      const signed = String(headers['x-amz-date']).replace(
        /(....)(..)(..)T(..)(..)/,
        '$1-$2-$3T$4:$5:',
      );
      response.setHeader('date', new Date(Date.now() + aheadMs).toUTCString());
      if (Math.abs(Date.now() + aheadMs - Date.parse(signed)) < 900_000) serve();
      else s3Error(403, 'RequestTimeTooSkewed')(response);
    };
    mock.faults.push(checkTime, checkTime, checkTime);
    await bucket.put('k', x);
    expect([await textAt(bucket, 'k'), mock.requests.splice(0).length]).toEqual(['x', 3]);
  }
});
