/**
 * The backup uploads from reused buffers. These are the ways in which other clients have sent or
 * stored bytes that had changed under them.
 */
import { createServer as createHttpServer } from 'node:http';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import os from 'node:os';
import { buffer } from 'node:stream/consumers';
import { expect, it, onTestFinished } from 'vitest';
import { type Archive, partKey } from '../../../src/member/archive/archive.ts';
import { uploadParts } from '../../../src/member/archive/manifest.ts';
import { decodeObject } from '../../../src/member/archive/object-format.ts';
import { Objects } from '../../../src/member/archive/objects.ts';
import { createSegment, emptyHead } from '../../../src/member/archive/segment.ts';
import { openBucket } from '../../../src/platform/bucket/open-bucket.ts';
import { nodePorts } from '../../../src/platform/node-ports.ts';
import type { Bucket } from '../../../src/ports/application-bucket.ts';
import { MemoryBucket } from '../rigs/memory-bucket.ts';

const ports = nodePorts({ dataDir: os.tmpdir() });
const credentials = { accessKeyId: 'dummy-id', secretAccessKey: 'dummy-secret' };
/** More than the socket buffers take, so that an upload that is not read stalls. */
const segmentBytes = 12 * 2 ** 20;

function writeSegment(objects: Objects, sequence: number): Promise<boolean> {
  const entries = new Uint8Array(segmentBytes).fill(sequence);
  return createSegment(objects, { ...emptyHead, sequence }, [
    { name: 'g', firstIndex: 1, entries },
  ]);
}

/** An object names its key, and has a checksum. */
async function expectIntact(archive: Archive, sent: readonly [string, Uint8Array][]) {
  for (const [key, bytes] of sent) await decodeObject(archive, key, bytes);
}

/** Raw, because Node's server discards the rest of a request once it has responded. */
function reply(status: number, code = '', header = 'etag: "a"'): string {
  const body = code && `<Error><Code>${code}</Code></Error>`;
  return `HTTP/1.1 ${status} X\r\n${header}\r\ncontent-length: ${body.length}\r\n\r\n${body}`;
}

it.each([
  ['a success', reply(200)],
  ['a temporary error', reply(503, 'SlowDown')],
  ['a lost race', reply(412, 'PreconditionFailed')],
  ['a conflict', reply(409, 'ConditionalRequestConflict')],
  ['a skewed clock', reply(403, 'RequestTimeTooSkewed', `date: ${new Date(0).toUTCString()}`)],
  ['a cancellation', undefined],
])('a request that is still being sent shows no later bytes after %s', async (_, early) => {
  const whole: [string, Uint8Array][] = [];
  const store = createHttpServer(async (request, response) => {
    whole.push([request.url!.slice('/test/p/'.length), await buffer(request)]);
    response.setHeader('etag', '"b"').end();
  });
  let stalled: Socket | undefined;
  const server = createServer((socket) => {
    onTestFinished(() => void socket.destroy());
    if (stalled !== undefined) return void store.emit('connection', socket);
    stalled = socket.once('readable', () => (early ? socket.write(early) : first.end()));
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  onTestFinished(() => void server.close());
  const endpoint = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const { bucket } = await openBucket({ url: 's3://test/p', endpoint, credentials });
  const archive = { bucket, id: 'x', keys: [], ports };
  const objects = new Objects(archive);
  const first = objects.scope();

  await writeSegment(first.objects, 0xaa).catch((error) => expect(error.code).toBe('aborted'));
  await writeSegment(objects, 0xbb);

  const body = (await buffer(stalled!)).subarray(4096, segmentBytes);
  expect(body.length).toBeGreaterThan(0);
  expect(body.equals(Buffer.alloc(body.length, 0xaa))).toBe(true);
  await expectIntact(archive, whole);
});

type Write = (key: string, bytes: Uint8Array, isRetry: boolean) => unknown;
const detach = (bytes: Uint8Array) =>
  structuredClone(bytes, { transfer: [bytes.buffer as ArrayBuffer] });
const failOnce =
  (spoil: (bytes: Uint8Array) => unknown): Write =>
  (_, bytes, isRetry) => {
    if (isRetry) return;
    spoil(bytes);
    throw new Error('connection reset');
  };

it.each<[string, Write]>([
  ['only keeps them, as for a hedged request', () => {}],
  ['makes them the body of a fetch', (_, bytes) => new Response(bytes as never).arrayBuffer()],
  ['transfers them to a thread, and fails', failOnce(detach)],
  ['encrypts them in place, and fails', failOnce((bytes) => bytes.fill(0))],
])("an application's bucket gets intact bytes if it %s", async (_, write) => {
  const kept: [string, Uint8Array][] = [];
  const tried = new Set<string>();
  const put: Bucket['put'] = async (key, bytes) => {
    const isRetry = tried.has(key);
    tried.add(key);
    await write(key, bytes, isRetry);
    kept.push([key, bytes]);
  };
  const swap: Bucket['swap'] = (key, bytes) => put(key, bytes).then(() => 'a');
  const { bucket } = await openBucket(Object.assign(new MemoryBucket(), { put, swap }));
  const archive = { bucket, id: 'x', keys: ['key'], ports };
  const objects = new Objects(archive);
  async function* stream() {
    const chunk = new Uint8Array(2 ** 20);
    for (let at = 0; at < 17; at++) yield chunk.fill(at);
  }

  await Promise.all([
    uploadParts(objects, 'u', stream()),
    writeSegment(objects, 1).then(() => writeSegment(objects, 2)),
    objects.put('manifest', Uint8Array.of(1, 2, 3)),
  ]);

  expect(kept.length).toBe(8);
  await expectIntact(archive, kept);
  const [key, last] = kept.find(([each]) => each.endsWith(partKey('u', 4)))!;
  expect(new Set((await decodeObject(archive, key, last)).content)).toEqual(new Set([16]));
});
