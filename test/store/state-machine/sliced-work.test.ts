/** Bulk work of the store's machine runs in slices, without changing the replicated state. */

import { expect, it, vi } from 'vitest';
import { allFeatures, type Features } from '../../../src/base/features.ts';
import { encodeCommand } from '../../../src/kv/command.ts';
import { KvMachine } from '../../../src/kv/machine.ts';
import type { StoreWrite } from '../../../src/ports/store.ts';
import { encodeMessage, messageKinds } from '../../../src/primitives/native/protocol.ts';
import { scanRows } from '../../../src/primitives/records/record-table.ts';
import { LayeredStore } from '../../../src/storage/layered-store.ts';
import { MemoryOrderedStore } from '../../../src/storage/memory-ordered-store.ts';
import { featuresBefore } from '../../compat/features.ts';
import { numbers } from '../support/rig.ts';

function replica(features: Features = allFeatures) {
  const disk = new MemoryOrderedStore((then) => queueMicrotask(then));
  const store = new LayeredStore(disk);
  const machine = new KvMachine(store, { kept: true });
  let index = 0;
  const apply = (action: 'activate' | 'tick' | 'commands', nowMs: number, batch: Uint8Array) => {
    const command = encodeCommand({ type: 'store', action, nowMs, space: 0, batch }, undefined);
    const outcome = machine.apply(command, { index: ++index, term: 1, timeMs: 0, features });
    if (!outcome.ok) throw outcome.error;
  };
  apply('activate', 1_000, Uint8Array.of());
  const send = (calls: unknown[]) => {
    const header = JSON.stringify({ client: 'c', sequence: index, sinceMs: 1_000, calls });
    const blobs = calls.map(() => Uint8Array.of(1));
    apply('commands', 1_000, encodeMessage(messageKinds.commands, header, blobs));
  };
  const push = () =>
    send(
      numbers(10).map((at) => [
        'push',
        { queue: 'q', id: `${index}-${at}`, group: `${index}-${at}` },
        1,
      ]),
    );
  const tick = (nowMs: number) => apply('tick', nowMs, Uint8Array.of());
  return { disk, store, machine, send, push, tick };
}

const stateOf = (machine: KvMachine) => [
  machine.hash(),
  Array.from(scanRows(machine.recordSnapshot(), '', '\xff', false), String).join('\n'),
];

function spyOnPuts(store: LayeredStore) {
  const spy = vi.fn<LayeredStore['put']>();
  for (const method of ['put', 'putCopy'] as const) {
    const put = store[method].bind(store);
    store[method] = (key, value) => {
      spy(key, value);
      put(key, value);
    };
  }
  return spy;
}

it('flushes exactly the state at the requested log index, although commands ran during its preparation', async () => {
  const [t, twin] = [replica(), replica()];
  const pushToBoth = () => {
    t.push();
    twin.push();
  };
  for (let round = 0; round < 150; round++) pushToBoth();
  const put = spyOnPuts(t.store);
  const longBatches: StoreWrite[][] = [];
  Object.assign(t.disk, {
    writeLong(batch: Iterable<StoreWrite>, done: () => void) {
      longBatches.push([...batch]);
      t.disk.write([...batch], done);
    },
  });
  const { prepare, flush } = t.machine.kept!;
  let slices = 0;
  for (; prepare!(); slices++) {
    pushToBoth();
    expect(put.mock.calls.length).toBeLessThan(200);
    put.mockClear();
  }
  expect(slices).toBeGreaterThan(20);
  put.mockClear();
  const mark = { position: { index: t.machine.appliedIndex, term: 1 }, state: Uint8Array.of() };
  const flushed = new Promise((resolve) => flush(mark, resolve));
  expect(put.mock.calls.length).toBeLessThan(10);
  t.push();
  t.machine.saveSome();
  expect(await flushed).toBe(null);
  expect(longBatches).toHaveLength(1);
  expect(stateOf(new KvMachine(new LayeredStore(t.disk)))).toEqual(stateOf(twin.machine));
});

it.each([
  ['this release', allFeatures, 512],
  ['0.8', featuresBefore('release-0.9'), 128],
  ['earlier releases', featuresBefore('release-0.4'), 1_000],
])(
  'expires a bounded number of keys per log entry, for entries written by %s',
  (_, features, step) => {
    const t = replica(features);
    for (const round of numbers(3))
      t.send(numbers(400).map((at) => ['put', [`${round}/${at}`, 50], 1]));
    const { work } = t.machine;
    t.tick(5_000);
    expect(t.machine.model.keyCount).toBe(1_200 - step);
    expect(t.machine.work - work).toBeGreaterThan(4 * step);
    for (const _ of numbers(9)) t.tick(5_000);
    expect(t.machine.model.keyCount).toBe(0);
  },
);

it("flushing cached records to storage counts towards the state machine's work budget, and never happens during a query", () => {
  const t = replica();
  const { records } = t.machine.store;
  while (records.writes === 0) t.push();
  const put = spyOnPuts(t.store);
  for (const _ of numbers(100)) t.machine.store.query([['get', 'key', 0]], undefined, 1_000);
  expect(put.mock.calls.length).toBe(0);
  const before = t.machine.work;
  for (const at of numbers(8)) t.tick(1_001 + at);
  expect(put.mock.calls.length).toBeGreaterThan(5);
  expect(t.machine.work - before).toBeGreaterThan(put.mock.calls.length);
});

it('pushes spread over many item groups write fewer bytes once all members support smaller index pages', () => {
  const bytesPerPush = (features: Features): number => {
    const t = replica(features);
    const pushOf = (at: number) => {
      const id = `${at}`.padStart(32, '0');
      return ['push', { queue: 'q', id, group: `${(at * 7_919) % 1_000}` }, 1];
    };
    for (const batch of numbers(6)) t.send(numbers(500).map((at) => pushOf(500 * batch + at)));
    t.machine.store.records.save();
    const put = spyOnPuts(t.store);
    t.send(numbers(20).map((at) => pushOf(3_000 + at)));
    t.machine.store.records.save();
    return put.mock.calls.reduce((sum, [, value]) => sum + value.length, 0) / 20;
  };
  const released = featuresBefore('release-0.4');
  expect(bytesPerPush(allFeatures)).toBeLessThan(0.6 * bytesPerPush(released));
});

it("reads only the item's own storage row for a push with a new id", () => {
  const t = replica();
  t.send([['push', { queue: 'q', id: 'first', chosen: true }, 1]]);
  const get = vi.spyOn(t.store, 'get');
  t.send([['push', { queue: 'q', id: 'second', chosen: true }, 1]]);
  const rows = get.mock.calls.map(([key]) => Buffer.from(key.subarray(1)).toString());
  expect(rows).toEqual(['quorate/queue/q/waiting/second']);
});

it('prepares a flush in small slices, and lets the flush pause until the next one is due', () => {
  const t = replica();
  for (const _ of numbers(200)) t.push();
  const { prepare, flush } = t.machine.kept!;
  const { records } = t.machine.store;
  for (let isLeft = true; isLeft;) {
    const { writes } = records;
    isLeft = prepare!(false);
    expect(records.writes - writes).toBeLessThanOrEqual(7);
  }
  const writeLong = vi.fn();
  const isAllowed = vi.fn(() => false);
  Object.assign(t.disk, { writeLong });
  flush(
    { position: { index: t.machine.appliedIndex, term: 1 }, state: Uint8Array.of() },
    () => {},
    isAllowed,
  );
  const mayPause = writeLong.mock.calls[0]![2];
  expect(mayPause()).toBe(false);
  isAllowed.mockReturnValue(true);
  expect(mayPause()).toBe(true);
  t.store.put(Uint8Array.of(255), new Uint8Array(2 ** 20));
  expect(mayPause()).toBe(false);
});
