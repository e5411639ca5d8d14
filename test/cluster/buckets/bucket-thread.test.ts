/**
 * Bucket code that must stay on the main thread, called from a store's worker over a message port.
 */
import { MessageChannel, type MessagePort } from 'node:worker_threads';
import { expect, it, onTestFinished, vi } from 'vitest';
import { QuorateError } from '../../../src/base/errors.ts';
import { openBucket } from '../../../src/platform/bucket/open-bucket.ts';
import { NodeClock } from '../../../src/platform/node-clock.ts';
import type { Bucket, BucketOptions } from '../../../src/ports/bucket.ts';
import {
  joinBucket,
  serveBucket,
  splitBucket,
} from '../../../src/store/backends/thread/bucket-calls.ts';
import { Channel } from '../../../src/store/backends/thread/channel.ts';
import { bucketSuite, bytesOf } from '../rigs/bucket-suite.ts';
import { MemoryBucket } from '../rigs/memory-bucket.ts';
import { startMockS3 } from '../rigs/mock-s3.ts';

async function acrossThreads(spec: Bucket | BucketOptions, moves: number[] = []): Promise<Bucket> {
  const { port1, port2 } = new MessageChannel();
  onTestFinished(() => port1.close());
  const end = (port: MessagePort) => ({
    post(message: unknown, moved: ArrayBuffer[] = []) {
      moves.push(...moved.map((buffer) => buffer.byteLength));
      port.postMessage(message, moved);
    },
    onMessage: (listener: (message: unknown) => void) => void port.on('message', listener),
  });
  const { cloned, hosted } = splitBucket(spec)!;
  serveBucket(new Channel(end(port1)), spec, new NodeClock());
  const joined = joinBucket(
    new Channel(end(port2)),
    structuredClone(cloned),
    hosted,
    new NodeClock(),
  );
  return (await openBucket(joined)).bucket;
}

bucketSuite('on the main thread', () => acrossThreads(new MemoryBucket()));

it('transfers copies of an object between threads, and leaves the original buffers usable', async () => {
  const bytes = new Uint8Array(3 << 20);
  const own = Object.assign(new MemoryBucket(), { get: async () => ({ bytes, version: '1' }) });
  const moves: number[] = [];
  const bucket = await acrossThreads(own, moves);
  await bucket.put('k', bytes);
  await bucket.get('k');
  expect([bytes.length, ...moves]).toEqual([3 << 20, 3 << 20, 3 << 20]);
});

it('forwards bucket errors across threads, and rejects on abort even if the bucket ignores it', async () => {
  const get = vi.fn<Bucket['get']>();
  const bucket = await acrossThreads(Object.assign(new MemoryBucket(), { get }));
  get.mockRejectedValueOnce(new QuorateError('bucket-rejected', 'denied'));
  await expect(bucket.get('k')).rejects.toMatchObject({
    code: 'bucket-rejected',
    message: 'denied',
  });
  get.mockRejectedValueOnce(new TypeError('broken'));
  await expect(bucket.get('k')).rejects.toThrow('broken');
  const fired = new Promise<void>((resolve) => {
    get.mockImplementationOnce((_, options) => {
      options!.signal!.addEventListener('abort', resolve);
      return new Promise(() => {});
    });
  });
  const stop = new AbortController();
  const pending = bucket.get('k', stop);
  stop.abort(new Error('enough'));
  await expect(pending).rejects.toThrow('enough');
  await fired;
});

it('rejects a custom bucket that lacks methods, and an invalid S3 client', async () => {
  await expect(acrossThreads({ get() {} } as never)).rejects.toThrow('put, swap, list, delete');
  await expect(acrossThreads({ url: 's3://test', client: {} })).rejects.toThrow('S3Client');
});

it.each(['client', 'credentials'])(
  'signs with fresh credentials from the `%s` option, and with the last ones while it is silent',
  async (option) => {
    const mock = await startMockS3();
    onTestFinished(() => mock.close());
    let calls = 0;
    let isSilent = false;
    const credentials = async () => {
      if (isSilent) await new Promise(() => {});
      // The first ones have expired, so that the second request waits on a busy machine too.
      const expiration = new Date(++calls === 1 ? 1 : Date.now() + 3_600_000);
      return { accessKeyId: `id${calls}`, secretAccessKey: 'dummy', expiration };
    };
    const region = 'eu-west-1';
    const endpoint = async () => new URL(mock.endpoint);
    const client = { config: { credentials, endpoint, region: async () => region } };
    const given =
      option === 'client' ? { client } : { credentials, region, endpoint: mock.endpoint };
    const bucket = await acrossThreads({ url: 's3://test', ...given });
    for (const key of ['a', 'b']) await bucket.put(key, bytesOf(key));
    isSilent = true;
    await bucket.get('a');
    expect(mock.requests.map(({ headers }) => headers.authorization)).toEqual([
      expect.stringMatching(/=id1\/\d+\/eu-west-1\//),
      expect.stringMatching(/=id2\//),
      expect.stringMatching(/=id2\/\d+\/eu-west-1\//),
    ]);
  },
);
