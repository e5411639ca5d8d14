import fs from 'node:fs';
import os from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { act, ask, untilReal } from '../../../test/ports/harness.ts';
import type { OrderedStore } from '../../ports/store.ts';
import { NodeStores } from '../files/node-stores.ts';
import { Scrubbing } from './scrubbing.ts';

const world = { until: untilReal };

test('scrubbing scans a live store incrementally and finds corruption', async () => {
  const root = fs.mkdtempSync(join(os.tmpdir(), 'quorate-scrub-'));
  const file = join(root, 'kv', 'data.mdb');
  const store = await ask<OrderedStore>(world, (answer) => new NodeStores(root).open('kv', answer));
  const records = Array.from({ length: 30_000 }, (_, at) => {
    const text = `record ${String(at).padStart(6, '0')}`;
    return { key: new TextEncoder().encode(text), value: new Uint8Array(100).fill(at) };
  });
  await act(world, (done) => store.write(records, done));
  const scrubbing = new Scrubbing(file, 'kv');
  const restMs = scrubbing.pauseMs;
  const wholePass = (): number => {
    for (let steps = 1; ; steps++) {
      scrubbing.step();
      if (scrubbing.pauseMs === restMs) return steps;
    }
  };
  expect(wholePass()).toBeGreaterThan(1);
  const bytes = fs.readFileSync(file);
  const at = bytes.lastIndexOf('record 029000');
  const descriptor = fs.openSync(file, 'r+');
  fs.writeSync(descriptor, Uint8Array.of(bytes[at + 50]! ^ 4), 0, 1, at + 50);
  fs.closeSync(descriptor);
  expect(wholePass).toThrow(expect.objectContaining({ code: 'store-damaged' }));
  await act(world, (done) => store.close(done));
  fs.rmSync(root, { recursive: true });
});

test('a step that is out of time ends after one large value, and the pass reads each once', async () => {
  const root = fs.mkdtempSync(join(os.tmpdir(), 'quorate-scrub-'));
  const store = await ask<OrderedStore>(world, (answer) => new NodeStores(root).open('kv', answer));
  onTestFinished(async () => {
    vi.restoreAllMocks();
    await act(world, (done) => store.close(done));
    fs.rmSync(root, { recursive: true });
  });
  const value = new Uint8Array(70_000);
  const records = Array.from({ length: 60 }, (_, at) => ({
    key: new Uint8Array(200).fill(at + 1),
    value,
  }));
  await act(world, (done) => store.write(records, done));
  let nowMs = 0;
  vi.spyOn(performance, 'now').mockImplementation(() => 100 * nowMs++);
  const reads = vi.spyOn(fs, 'readSync');
  const scrubbing = new Scrubbing(join(root, 'kv', 'data.mdb'), 'kv');
  const restMs = scrubbing.pauseMs;
  const valuesPerStep: number[] = [];
  do {
    reads.mockClear();
    scrubbing.step();
    valuesPerStep.push(reads.mock.results.filter((read) => read.value > value.length).length);
  } while (scrubbing.pauseMs !== restMs);
  expect(valuesPerStep.filter((count) => count > 0)).toEqual(records.map(() => 1));
});
