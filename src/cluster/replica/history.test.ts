import { expect, test } from 'vitest';
import { type History, KnownHistory } from './history.ts';

const seen = { clusterId: 7, storeId: 's', restores: 3, recoveries: 1 };

test.each<[string, History, 'stays' | 'moves on' | 'ends']>([
  ['the same record', seen, 'stays'],
  ['the same cluster, without a record', { clusterId: 7 }, 'stays'],
  [
    'the same cluster, with a recreated record',
    { clusterId: 7, storeId: 'new', restores: 0, recoveries: 0 },
    'moves on',
  ],
  ['a start after a seal', { ...seen, clusterId: 8 }, 'moves on'],
  ['an automatic recovery', { ...seen, clusterId: 0, restores: 4, recoveries: 2 }, 'moves on'],
  [
    'a late record from before a recovery',
    { ...seen, clusterId: 6, restores: 2, recoveries: 0 },
    'stays',
  ],
  ['a record that no cluster has started', { ...seen, clusterId: 0 }, 'stays'],
  ['a restore', { ...seen, clusterId: 0, restores: 4 }, 'ends'],
  ['a restore and a recovery', { ...seen, clusterId: 8, restores: 5, recoveries: 2 }, 'ends'],
  ['another store', { ...seen, clusterId: 8, storeId: 'other' }, 'ends'],
  ['another cluster, without a record', { clusterId: 8 }, 'ends'],
])('after %s (%j), a history %s', (_, next, expected) => {
  const history = new KnownHistory(seen);
  const heard: History[] = [];
  history.follow((each) => heard.push(each));
  expect(history.advance(next)).toBe(expected !== 'ends');
  expect(heard).toEqual(expected === 'moves on' ? [seen, next] : [seen]);
  expect(history.current).toEqual(heard.at(-1));
});

test('two clusters without a bucket have different histories', () => {
  const history = new KnownHistory();
  const heard: History[] = [];
  const stop = history.follow((each) => heard.push(each));
  expect([history.advance({ clusterId: 7 }), history.advance({ clusterId: 8 })]).toEqual([
    true,
    false,
  ]);
  stop();
  history.advance(seen);
  expect(heard).toEqual([{ clusterId: 7, restores: 0, recoveries: 0 }]);
});
