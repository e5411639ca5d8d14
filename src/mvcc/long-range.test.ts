import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { fresh } from '../../test/mvcc/actions.ts';
import { del, get, put, txn } from '../../test/mvcc/requests.ts';
import { longRangeKeysMin } from './long-range.ts';

const nameOf = (at: number): string => `k${String(at).padStart(4, '0')}`;

test('a range that is read in several steps returns the state at the time of the request, despite writes in between', async () => {
  const model = fresh({});
  for (let at = 0; at < 500; at++) model.apply(put(nameOf(at), 'v'.repeat(at % 50)));
  const bound = fc.nat(600).map(nameOf);
  const change = fc.record({ at: fc.nat(500), deletes: fc.boolean() });
  await fc.assert(
    fc.property(
      fc.record({
        from: bound,
        to: fc.option(bound),
        limit: fc.constantFrom(0, 0, 1, 100, 1000),
        back: fc.nat(60),
        keys: fc.integer({ min: 1, max: 200 }),
        more: fc.record(
          {
            keysOnly: fc.boolean(),
            countOnly: fc.boolean(),
            sortOrder: fc.constantFrom('none', 'ascend', 'descend'),
            sortTarget: fc.constantFrom('key', 'version', 'create', 'mod', 'value'),
            minModRevision: fc.integer({ min: 1, max: 500 }),
            maxCreateRevision: fc.integer({ min: 1, max: 500 }),
          },
          { requiredKeys: [] },
        ),
      }),
      fc.array(change, { maxLength: 20 }),
      ({ from, to, limit, back, keys, more }, changes) => {
        const revision = back === 0 ? 0 : model.revision - back;
        const request = get(from, { end: to ?? '\0', limit, revision, ...more });
        const expected = model.range(request);
        expect(expected.kvs.length).toBeLessThanOrEqual(500);
        const long = model.longRange(request, 0);
        if ((to !== null && from >= to) || (more.countOnly && revision === 0)) {
          expect(long).toBeUndefined();
          return;
        }
        for (const { at, deletes } of changes) {
          model.apply(deletes ? del(nameOf(at)) : put(nameOf(at), 'later'));
        }
        while (long!.step(keys));
        expect(long!.answer()).toEqual(expected);
        long!.close();
      },
    ),
    { numRuns: 200 },
  );
});

test('a transaction of large ranges is read in several steps from one snapshot', () => {
  const model = fresh({});
  for (let at = 0; at < 300; at++) model.apply(put(nameOf(at)));
  const ranges = [
    get('k', { end: '\0' }),
    get(nameOf(7)),
    get('k', { end: '\0', countOnly: true }),
    get('k', { end: '\0', revision: 100, sortTarget: 'mod', sortOrder: 'descend' }),
  ];
  const request = txn(ranges);
  const expected = model.read(request);
  expect(model.longRead(request)).toBeUndefined();
  const long = model.longRead(request, 200)!;
  model.apply(del(nameOf(1)));
  while (long.step(50));
  expect(long.answer()).toEqual(expected);
  long.close();
  expect(() => model.longRead(txn([get('k', { end: '\0', revision: 999 })]), 200)).toThrow(
    'future revision',
  );
});

test('only ranges with many keys are read in several steps, and such a range at a future revision is still rejected', () => {
  const model = fresh({});
  for (let at = 0; at < 30; at++) model.apply(put(nameOf(at)));
  const all = { end: '\0' };
  expect(model.longRange(get('k', all))).toBeUndefined();
  expect(model.longRange(get('k', all), 31)).toBeUndefined();
  expect(model.longRange(get('k', { ...all, limit: 29 }), 30)).toBeUndefined();
  expect(model.longRange(get('k', { ...all, countOnly: true }), 30)).toBeUndefined();
  expect(() => model.longRange(get('k', { ...all, revision: 99 }), 30)).toThrow('future revision');
  const long = model.longRange(get('k', all), 30)!;
  while (long.step(7));
  expect(long.answer()).toEqual(model.range(get('k', all)));
  long.close();
  expect(longRangeKeysMin).toBeGreaterThan(1000);
});
