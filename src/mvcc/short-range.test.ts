import { expect, test } from 'vitest';
import { apply, fresh } from '../../test/mvcc/actions.ts';
import { all, put } from '../../test/mvcc/requests.ts';
import { shortRangeMax } from './short-range.ts';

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
