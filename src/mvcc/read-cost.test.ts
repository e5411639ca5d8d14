import { expect, test, vi } from 'vitest';
import { apply, fresh } from '../../test/mvcc/actions.ts';
import { ModelWorld } from '../../test/mvcc/model-world.ts';
import { all, del, get, put } from '../../test/mvcc/requests.ts';
import type { Model } from './model.ts';

const keys = 40;
const recordsMax = 100;

/** Each starts a job, and returns a function that runs a step and returns whether more are left. */
const jobs: Record<string, (model: Model) => () => boolean> = {
  compaction(model) {
    apply(model, { type: 'compact', revision: model.revision });
    return () => model.compactionStep(recordsMax);
  },
  hashing(model) {
    const hashing = model.hashKv(0);
    return () => hashing.step(recordsMax) === undefined;
  },
  'a range that reads values without returning them'(model) {
    const range = model.longRange(all({ countOnly: true, revision: 1 }), 0)!;
    return () => range.step(recordsMax);
  },
  'a watch that skips other keys'(model) {
    const request = {
      to: model.revision,
      interest: () => 0,
      eventsMax: 1,
      bytesMax: 400_000,
      recordsMax,
    };
    let from = 1;
    return () => {
      from = model.history({ ...request, from }).next;
      return from <= request.to;
    };
  },
};

test.each(Object.keys(jobs))('%s takes more steps for large values', (name) => {
  const [small, large] = [100, 100_000].map((bytes) => {
    const model = fresh();
    for (let at = 0; at < keys; at++) apply(model, put(`k${at}`, 'x'.repeat(bytes)));
    const step = jobs[name]!(model);
    let steps = 1;
    while (step()) steps++;
    return steps;
  });
  expect(small).toBeLessThanOrEqual(2);
  expect(large).toBeGreaterThanOrEqual(keys / 5);
});

test("an old page of a key's history does not read every later change", () => {
  const { model, store } = new ModelWorld();
  for (let at = 0; at < 1_000; at++) apply(model, put('a'));
  const reads = vi.spyOn(store, 'get');
  for (const before of [5, 64, 65, 66, 700]) {
    reads.mockClear();
    const { changes } = model.keyHistory({ key: put('a').key, before, changesMax: 2 });
    expect(changes.map(({ kv }) => kv.modRevision)).toEqual([before - 1, before - 2]);
    expect(reads.mock.calls.length).toBeLessThan(40);
  }
});

test('counting and caching keys skips the tombstones of a large deletion', () => {
  const { model, store } = new ModelWorld();
  for (let at = 1_000; at < 5_000; at++) apply(model, put(`k${at}`));
  apply(model, del('k1050', 'k4990'));
  const scan = store.range.bind(store);
  let rows = 0;
  vi.spyOn(store, 'range').mockImplementation(function* (range) {
    for (const pair of scan(range)) {
      rows++;
      yield pair;
    }
  });
  expect(model.range(get('k1020', { end: 'l', countOnly: true })).count).toBe(40);
  expect(model.range(all()).kvs).toHaveLength(60);
  expect(rows).toBeLessThan(1_500);
  apply(model, put('k3000'));
  expect(model.range(get('k1020', { end: 'k4000', countOnly: true })).count).toBe(31);
  apply(model, put('k4500'));
  rows = 0;
  expect(model.range(get('k3500', { end: 'k4600', countOnly: true })).count).toBe(1);
  expect(rows).toBeLessThan(1_500);
});
