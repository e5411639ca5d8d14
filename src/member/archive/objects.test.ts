import { expect, vi } from 'vitest';
import { fails, textOf } from '../../../test/cluster/unit/patterns.ts';
import { cases, hang, test } from '../../../test/cluster/unit/rig.ts';
import { partKey } from './archive.ts';
import { uploadParts } from './manifest.ts';
import { Objects, prefetched } from './objects.ts';
import { createSegment, emptyHead, readSegment } from './segment.ts';

const byte = Uint8Array.of(1);
const timeoutOf = (error: unknown) =>
  Number(/^timeout: .* within (\d+) ms to a request for archive\/x\/k/.exec(textOf(error))?.[1]);
const aborted = 'aborted: the backup request was aborted by its signal cause=stopped';

test('an archive id is one plain path segment', async (rig) => {
  for (const id of ['', '..', 'a/b'])
    await fails(() => new Objects(rig.archive(id)), 'invalid-config: the archive id…ASCII letters');
  await new Objects(rig.archive('a-1.b')).put('k', byte);
  expect([rig.keys(''), rig.timers.size]).toEqual([['archive/a-1.b/k'], 0]);
});

cases<[(objects: Objects) => Promise<unknown>, number]>(
  'the five attempts of %s',
  {
    'a listing': [(objects) => objects.list('k'), 5_000],
    'a read': [(objects) => objects.read('k', () => 0), 5_000],
    'a bulk read': [
      (objects) =>
        prefetched(objects, ['k'], (own, key) => own.read(key, () => ({ sizeBytes: 1 }))).next(),
      30_000,
    ],
    'a deletion': [(objects) => objects.delete(['k']), 30_000],
    'a small upload': [(objects) => objects.put('k', new Uint8Array(1_280)), 5_010],
    'a large upload': [(objects) => objects.create('k', new Uint8Array(2 ** 20)), 10_000],
  },
  async (rig, request, firstMs) => {
    const timeouts: number[] = [];
    const failed = (error: unknown) => void timeouts.push(timeoutOf(error));
    rig.on('', hang);
    await request(new Objects(rig.archive(), undefined, failed)).catch(failed);
    expect(timeouts).toEqual([firstMs, 30_000, 30_000, 30_000, 30_000]);
    expect(rig.elapsedMs).toBe(firstMs + 121_750);
  },
);

test('a slow large upload gives the next one more time', async (rig) => {
  const objects = new Objects(rig.archive(), undefined, () => rig.heal());
  const large = new Uint8Array(2 ** 20);
  rig.on('', () => rig.pass(6_000));
  await objects.scope().objects.put('k', large);
  rig.heal();
  await objects.put('k', byte);
  rig.on('', hang);
  expect(await rig.timed(objects.put('k', large))).toBe(12_050);
});

test('the signal ends requests and waits, also in a scope', async (rig) => {
  const [archive, failed] = [rig.archive(), vi.fn()];
  const list = vi.spyOn(archive.bucket, 'list').mockImplementation(hang);
  const { objects } = new Objects(archive, rig.stop, failed).scope();
  const pending = [objects.list(''), objects.sleep(1_000), objects.nextTurn()];
  rig.stop.fire('stopped');
  await Promise.all([...pending, objects.list('')].map((each) => fails(each, aborted)));
  expect(list.mock.calls).toMatchObject([['archive/x/', { signal: { aborted: true } }]]);
  expect([failed.mock.calls, rig.timers.size]).toEqual([[], 0]);
});

test('eight objects are deleted at a time', async (rig) => {
  rig.on('', () => rig.pass(10));
  await new Objects(rig.archive()).delete(Array(17).fill('k'));
  expect([rig.requests.length, rig.elapsedMs]).toEqual([17, 30]);
});

cases<[number, number[]]>(
  'how many %s objects are loaded ahead',
  { small: [1, [4, 8, 16, 24, 24]], large: [2 ** 24, [4, 4, 4, 4, 4]] },
  async (rig, sizeBytes, expected) => {
    const load = vi.fn(async (_: Objects, at: number) => ({ at, sizeBytes }));
    const ahead: number[] = [];
    for await (const { at } of prefetched(new Objects(rig.archive()), Array(99).keys(), load))
      if (ahead.push(load.mock.calls.length - at) === 5) break;
    expect([ahead, load.mock.lastCall![0].signal!.aborted]).toEqual([expected, true]);
  },
);

cases<[keys: string[]]>(
  'an object is encoded in the memory of its content, %s',
  { unencrypted: [[]], encrypted: [['a key']] },
  async (rig, keys) => {
    const archive = { ...rig.archive(), keys };
    const put = vi.spyOn(archive.bucket, 'put');
    const objects = new Objects(archive);
    const content = Uint8Array.from({ length: 200 }, (_, at) => at);
    for (const spareBytes of [100, 1]) {
      const memory = new Uint8Array(content.length + spareBytes);
      memory.set(content);
      await objects.put('k', memory.subarray(0, content.length), memory);
      expect(put.mock.lastCall![1].buffer === memory.buffer).toBe(spareBytes === 100);
      expect(await objects.read('k', (opened) => [...opened.content])).toEqual([...content]);
    }
  },
);

test('a part is freed once it is stored, unless an earlier attempt may still read it', async (rig) => {
  const archive = rig.archive();
  const put = vi.spyOn(archive.bucket, 'put');
  const objects = new Objects(archive);
  async function* stream() {
    yield Uint8Array.of(1, 2, 3);
  }
  await uploadParts(objects, 'u', stream());
  expect(put.mock.lastCall![1].buffer.byteLength).toBe(0);
  expect(await objects.read(partKey('u', 0), ({ content }) => [...content])).toEqual([1, 2, 3]);

  put.mockImplementationOnce(() => new Promise(() => {}));
  await uploadParts(objects, 'v', stream());
  expect(put.mock.calls[1]![1].length).toBeGreaterThan(3);
});

test('parts and segments use one buffer in turn, except one that a request may still read', async (rig) => {
  const archive = rig.archive();
  const put = vi.spyOn(archive.bucket, 'put');
  const swap = vi.spyOn(archive.bucket, 'swap');
  const objects = new Objects(archive);
  const entries = Uint8Array.of(1, 2, 3);
  const bufferOf = async (sequence: number) => {
    await createSegment(objects, { ...emptyHead, sequence }, [
      { name: 'g', firstIndex: 1, entries },
    ]);
    return swap.mock.lastCall![1].buffer;
  };
  async function* stream() {
    yield entries;
  }
  await uploadParts(objects, 'u', stream());
  const first = put.mock.lastCall![1].buffer;
  expect(await bufferOf(1)).toBe(first);
  expect(first.byteLength).toBe(0);
  expect((await readSegment(objects, 1)).runs.get('g')!.entries).toEqual(entries);

  const refused = await bufferOf(1);
  swap.mockImplementationOnce(hang);
  const retried = await bufferOf(2);
  expect(new Set([refused, retried, await bufferOf(3)]).size).toBe(3);
  expect(Math.min(refused.byteLength, retried.byteLength)).toBeGreaterThan(0);
});

test('the shared checksum code reads no resizable buffer, which would slow it down for good', async (rig) => {
  const getInt32 = vi.spyOn(DataView.prototype, 'getInt32');
  async function* stream() {
    yield new Uint8Array(100);
  }
  await uploadParts(new Objects(rig.archive()), 'u', stream());
  const views = [...getInt32.mock.contexts] as DataView[];
  getInt32.mockRestore();
  expect(new Set(views.map(({ buffer }) => (buffer as ArrayBuffer).resizable))).toEqual(
    new Set([false]),
  );
});

test('a stream is cut into parts of 4 MiB, of which three are in flight', async (rig) => {
  const parts: [key: string, mebibytes: number, atMs: number][] = [];
  vi.spyOn(Objects.prototype, 'put').mockImplementation((key, { length, buffer }, into) => {
    expect(into?.buffer).toBe(buffer);
    parts.push([key, length / 2 ** 20, rig.elapsedMs]);
    return rig.pass(10);
  });
  async function* stream() {
    yield* Array(2).fill(new Uint8Array(7 * 2 ** 20));
  }
  expect(await uploadParts(new Objects(rig.archive()), 'u', stream())).toEqual({
    parts: 4,
    sizeBytes: 14 * 2 ** 20,
  });
  expect(parts).toEqual([
    ['parts/u/000000', 4, 0],
    ['parts/u/000001', 4, 0],
    ['parts/u/000002', 4, 0],
    ['parts/u/000003', 2, 10],
  ]);
});

test('a large segment is collected over several turns, and an abort stops that', async (rig) => {
  const runs = [3 * 2 ** 20 + 5, 0, 2 ** 20].map((length, at) => ({
    name: `g${at}`,
    firstIndex: 1,
    entries: new Uint8Array(Buffer.alloc(length, `pattern ${at}`)),
  }));
  const objects = new Objects(rig.archive());
  const turns = vi.spyOn(objects, 'nextSlice');
  await createSegment(objects, { ...emptyHead, sequence: 1 }, runs);
  expect(turns.mock.calls.length).toBeGreaterThan(2);
  const stored = (await readSegment(objects, 1)).runs;
  for (const { name, entries } of runs)
    expect(Buffer.compare(stored.get(name)!.entries, entries)).toBe(0);

  const scope = objects.scope();
  const created = createSegment(scope.objects, { ...emptyHead, sequence: 2 }, runs);
  scope.end();
  await fails(() => created, 'aborted');
  expect(rig.keys('')).toHaveLength(1);
});
