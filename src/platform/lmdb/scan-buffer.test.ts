import fs from 'node:fs';
import os from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { act, ask, untilReal } from '../../../test/ports/harness.ts';
import { ByteWriter } from '../../base/binary.ts';
import { ByteAllocator } from '../../base/byte-slab.ts';
import type { OrderedStore } from '../../ports/store.ts';
import { LayeredStore } from '../../storage/layered-store.ts';
import { streamState } from '../../storage/state-stream.ts';
import { NodeStores } from '../files/node-stores.ts';

const world = { until: untilReal };
const keyOf = (at: number): Uint8Array => Uint8Array.of(1, at >> 8, at);
const sizes = [0, 300, 4_090, 7, 9_000, 9_000, 40];

/** A store on disk with values of many sizes, some of them deleted or replaced in memory. */
async function filled(): Promise<LayeredStore> {
  const root = fs.mkdtempSync(join(os.tmpdir(), 'quorate-scan-'));
  const store = await ask<OrderedStore>(world, (answer) => new NodeStores(root).open('kv', answer));
  onTestFinished(async () => {
    await act(world, (done) => store.close(done));
    fs.rmSync(root, { recursive: true });
  });
  const writes = Array.from({ length: 600 }, (_, at) => ({
    key: keyOf(at),
    value: new Uint8Array(at % 200 === 105 ? 1_000 * at : sizes[at % sizes.length]!).fill(at),
  }));
  const layered = new LayeredStore(store);
  for (const { key, value } of writes) layered.put(key, value);
  layered.commit();
  const mark = { position: { index: 1, term: 1 }, state: new Uint8Array(0) };
  await act(world, (done) => layered.flush(mark, done));
  for (let at = 0; at < 600; at += 10) {
    layered.remove(keyOf(at));
    layered.remove(keyOf(at + 1));
    layered.put(keyOf(at + 3), Uint8Array.of(at));
  }
  layered.commit();
  return layered;
}

test('interleaved streams and reads of a store do not overwrite each other', async () => {
  const store = await filled();
  const expected = new ByteWriter();
  for (const { key, value } of store.range({})) expected.bytes(key).bytes(value);
  expected.number(0);
  const streams = [streamState(store, true), streamState(store)];
  const copies = [new ByteWriter().raw(streams[0]!.next().value!), new ByteWriter()];
  const reads = Array.from({ length: 40 }, () => {
    for (const [at, stream] of streams.entries())
      copies[at]!.raw(stream.next().value ?? new Uint8Array(0));
    return store.get(keyOf(8));
  });
  for (const copy of copies) expect(Buffer.compare(copy.finish(), expected.finish())).toBe(0);
  for (const read of reads) expect(read).toEqual(new Uint8Array(300).fill(8));
});

test('streaming a store reads its records through a few buffers', async () => {
  const store = await filled();
  const copies = vi.spyOn(ByteAllocator.prototype, 'copyRange');
  onTestFinished(() => copies.mockRestore());
  for (const stream = streamState(store, true); !stream.next().done;);
  expect(copies.mock.calls.length).toBeGreaterThanOrEqual(1_200);
  expect(new Set(copies.mock.results.map(({ value }) => value.buffer)).size).toBeLessThan(10);
});
