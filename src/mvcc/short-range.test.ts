import { expect, test } from 'vitest';
import { apply, fresh } from '../../test/mvcc/actions.ts';
import { all, del, put } from '../../test/mvcc/requests.ts';
import type { Model } from './model.ts';
import type { RangeRequest } from './request.ts';
import { shortRangeMax } from './short-range.ts';

/** The read that follows when a short one gives up. */
function readLong(model: Model, request: RangeRequest) {
  const range = model.longRange(request, 0)!;
  let steps = 1;
  while (range.step(10)) steps++;
  range.close();
  return { steps, answer: { ...range.answer() } };
}

test.each([-1, Number.NaN, undefined])('a long range treats the limit %s as none', (limit) => {
  const model = fresh();
  for (const key of 'abc') apply(model, put(key));
  expect(readLong(model, { ...all(), limit: limit as number }).answer.kvs).toHaveLength(3);
});

test.each([{ limit: 1 }, { countOnly: true }])(
  '%o at a recent revision visits few keys',
  (options) => {
    const model = fresh();
    for (let at = 0; at < 500; at++) apply(model, put(`k${at}`));
    const request = all({ ...options, revision: model.revision });
    for (const change of [put('new'), del('k0'), del('k1'), put('k2')]) apply(model, change);
    const { steps, answer } = readLong(model, request);
    expect(answer).toEqual({ ...model.range(request), count: 500 });
    expect(steps).toBeLessThan(5);
  },
);

test('a few large values are not read in one turn', () => {
  const model = fresh();
  for (let at = 0; at < 12; at++) apply(model, put(`k${at}`, 'x'.repeat(2 ** 20)));
  expect(model.shortRange(all())).toBeUndefined();
  expect(model.shortRange(all({ limit: 4 }))?.kvs).toHaveLength(4);
  expect(model.shortRange(all({ keysOnly: true }))?.kvs).toHaveLength(12);
  expect(model.shortRange(all({ limit: 1, revision: 3 }))).toBeUndefined();
});

test('a page at an old revision is read in one turn only if the count is known', () => {
  const model = fresh();
  for (let at = 0; at <= shortRangeMax.rows; at++) apply(model, put(`k${100_000 + at}`));
  const request = all({ limit: 10, revision: 101 });
  expect(model.shortRange(request)).toBeUndefined();
  expect(model.shortRange(request, 100)).toEqual(model.range(request));
});
