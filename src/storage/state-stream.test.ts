import * as fc from 'fast-check';
import { expect, test, vi } from 'vitest';
import type { Done } from '../ports/callbacks.ts';
import type { OrderedStore } from '../ports/store.ts';
import { World } from '../sim/world.ts';
import { LayeredStore } from './layered-store.ts';
import { StateRestore, streamState } from './state-stream.ts';

const world = new World({ seed: 1 });
const { ports } = world.node('a');

function open(path: string): LayeredStore {
  let store: OrderedStore | undefined;
  ports.stores.open(path, (answer) => {
    if (answer instanceof Error) throw answer;
    store = answer;
  });
  world.runUntil(() => store !== undefined, { limitMs: 1000 });
  return new LayeredStore(store!);
}

function wait(start: (done: Done) => void): void {
  let ended = false;
  start((error) => {
    if (error !== null) throw error;
    ended = true;
  });
  world.runUntil(() => ended, { limitMs: 1000 });
}

const mark = { position: { index: 1, term: 1 }, state: new Uint8Array(0) };
const entries = (store: LayeredStore): string[] =>
  [...store.range({})].map(({ key, value }) => `${key.join()} ${value.length} ${value[0]}`);

let path = 0;

test('restores an identical store however the stream is chunked', async () => {
  await fc.assert(
    fc.property(
      fc.array(fc.tuple(fc.uint8Array({ minLength: 1, maxLength: 3 }), fc.nat({ max: 300_000 })), {
        maxLength: 8,
      }),
      fc.integer({ min: 10_000, max: 300_000 }),
      (pairs, pieceBytes) => {
        const source = open(`s${path++}`);
        for (const [key, length] of pairs) {
          source.put(Uint8Array.of(1, ...key), new Uint8Array(length).fill(key[0]!));
        }
        source.commit();
        const expected = entries(source);
        const stream = streamState(source);
        source.put(Uint8Array.of(2), Uint8Array.of(2));
        source.commit();
        const target = open(`s${path++}`);
        target.put(Uint8Array.of(3), Uint8Array.of(3));
        target.commit();
        const restore = new StateRestore(target);
        for (let step = stream.next(); step.done !== true; step = stream.next()) {
          const chunk = step.value;
          expect(chunk.length).toBeLessThanOrEqual(256 * 1024);
          for (let at = 0; at < chunk.length; at += pieceBytes) {
            restore.chunk(chunk.subarray(at, at + pieceBytes));
            wait((done) => restore.drain(done));
          }
        }
        restore.finish();
        wait((done) => target.flush(mark, done));
        expect(entries(target)).toEqual(expected);
      },
    ),
    { numRuns: 15 },
  );
});

test('restores entries from chunks that end anywhere in a length, key or value', () => {
  const source = open('tiny');
  for (const length of [0, 1, 127, 128, 300]) {
    source.put(new Uint8Array(length + 1).fill(1), new Uint8Array(length).fill(length));
  }
  source.commit();
  const chunk = streamState(source).next().value!;
  for (const pieceBytes of [1, 2, 3, 7, 129]) {
    const target = open(`tiny${pieceBytes}`);
    const restore = new StateRestore(target);
    for (let at = 0; at < chunk.length; at += pieceBytes) {
      restore.chunk(chunk.slice(at, at + pieceBytes));
    }
    restore.finish();
    expect(entries(target)).toEqual(entries(source));
  }
});

test('does not copy an entry that lies within one chunk', () => {
  const [source, target] = [open('views'), open('views-copy')];
  for (const key of [1, 2]) source.put(Uint8Array.of(key), new Uint8Array(1000));
  source.commit();
  const chunk = streamState(source).next().value!;
  const [first, second] = [chunk.slice(0, 500), chunk.slice(500)];
  const restore = new StateRestore(target);
  for (const bytes of [first, second]) restore.chunk(bytes);
  restore.finish();
  expect(target.get(Uint8Array.of(2))!.buffer).toBe(second.buffer);
});

test('restores small entries a bounded number at a time', () => {
  const [source, target] = [open('small'), open('small-copy')];
  for (let at = 0; at < 5_000; at++) source.put(Uint8Array.of(1, at >> 8, at), Uint8Array.of(at));
  source.commit();
  const restore = new StateRestore(target);
  const chunks = [...{ [Symbol.iterator]: () => streamState(source) }];
  for (const chunk of chunks) {
    restore.chunk(chunk);
    wait((done) => restore.drain(done));
    expect(target.layerBytes).toBeLessThan(1_250 * 204);
  }
  restore.finish();
  expect(entries(target)).toEqual(entries(source));
});

test('chunks of small entries grow from 32 entries to 512', () => {
  const source = open('growing');
  for (let at = 0; at < 34_000; at++) source.put(Uint8Array.of(1, at >> 8, at), Uint8Array.of(at));
  source.commit();
  const chunks = { [Symbol.iterator]: () => streamState(source) };
  const counts = Array.from(chunks, ({ length }) => length / 6);
  expect(counts.slice(0, 2)).toEqual([32, 36]);
  expect(counts.slice(-3, -1)).toEqual([512, 512]);
});

test('rejects a truncated stream or data after the end marker', () => {
  const source = open('whole');
  source.put(Uint8Array.of(1), new Uint8Array(1000));
  source.commit();
  const chunk = streamState(source).next().value!;
  for (const length of [0, 1, 500, chunk.length - 1]) {
    const restore = new StateRestore(open(`cut${length}`));
    restore.chunk(chunk.subarray(0, length));
    expect(() => restore.finish()).toThrow('unexpected end');
  }
  const restore = new StateRestore(open('more'));
  restore.chunk(chunk);
  expect(() => restore.chunk(Uint8Array.of(1))).toThrow('after the end marker');
  const impossible = new StateRestore(open('impossible'));
  expect(() => impossible.chunk(new Uint8Array(20).fill(0xff))).toThrow('invalid entry length');
});

test('streams the same chunks through one buffer if the caller allows it', () => {
  const source = open(`s${path++}`);
  for (let at = 0; at < 2_000; at++)
    source.put(Uint8Array.of(1, at >> 8, at), new Uint8Array(500).fill(at));
  source.commit();
  const fresh = [...{ [Symbol.iterator]: () => streamState(source) }];
  const buffers = new Set<unknown>();
  expect(fresh.length).toBeGreaterThan(5);
  for (const chunk of { [Symbol.iterator]: () => streamState(source, true) }) {
    expect(Buffer.compare(chunk, fresh.shift()!)).toBe(0);
    buffers.add(chunk.buffer);
  }
  expect([buffers.size, fresh.length]).toEqual([1, 0]);
});

test.each([0, 1, 2])(
  'a stream that is ended after %i steps releases its snapshot once',
  (steps) => {
    const source = open(`s${path++}`);
    const snapshot = source.snapshot();
    vi.spyOn(source, 'snapshot').mockReturnValue(snapshot);
    const close = vi.spyOn(snapshot, 'close');
    const stream = streamState(source);
    for (let left = steps; left > 0; left--) stream.next();
    stream.return!();
    stream.return!();
    expect(close).toHaveBeenCalledOnce();
  },
);
