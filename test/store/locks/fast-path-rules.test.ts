/** The bounds of the fast path of locks, and the counting of contenders beyond it. */
import { expect, it } from 'vitest';
import { acquireLock, releaseLock } from '../../../src/primitives/lock.ts';
import { numbers } from '../support/rig.ts';
import { RuleRig, throws } from '../support/rule-rig.ts';

const key = 'quorate/lock/m/1';
const holders = (t: RuleRig) => t.machine.store.locks.all();

it.each([
  [512, 1],
  [513, 0],
])('a lock whose key and value have %i bytes has %i holders on the fast path', (bytes, count) => {
  const t = new RuleRig();
  expect(t.run(acquireLock, [key, 'x'.repeat(bytes - key.length), 'a', 1])).toBe(true);
  expect(holders(t)).toHaveLength(count);
});

it('only the right key together with the right token releases a lock', () => {
  const t = new RuleRig();
  t.run(acquireLock, [key, '', 'a', 1]);
  const { token } = holders(t)[0]!;
  expect(t.run(releaseLock, [key, token + 1])).toBe(false);
  expect(t.run(releaseLock, [`${key}2`, token])).toBe(false);
  expect(t.run(releaseLock, [key, token])).toBe(true);
  expect(holders(t)).toEqual([]);
});

it('each holder leaves the fast path 100 ms after it took its lock', () => {
  const t = new RuleRig();
  t.run(acquireLock, ['quorate/lock/earlier/1', '', 'a', 1]);
  t.pass(1);
  t.run(acquireLock, [key, '', 'a', 1]);
  t.pass(99);
  expect(holders(t)).toMatchObject([{ key }]);
  expect(t.machine.store.nextTimerMs).toBe(t.nowMs + 1);
});

it.each([
  ['m/2', '', 0],
  ['n/1', '', 1],
  ['a', 'm/', 1],
  ['a', 'm/0', 0],
  ['m0', 'z', 1],
])(
  'an etcd request for the locks from "%s" to "%s" leaves %i holders of lock m on the fast path',
  (from, to, count) => {
    const t = new RuleRig();
    t.run(acquireLock, [key, '', 'a', 1]);
    t.machine.store.promoteLocks([
      ['other', ''],
      [`quorate/lock/${from}`, to && `quorate/lock/${to}`],
    ]);
    expect(holders(t)).toHaveLength(count);
  },
);

it.each([2, 31, 33])('a semaphore with %i permits grants exactly that many at once', (permits) => {
  const t = new RuleRig();
  const granted = numbers(permits + 1).map((at) =>
    t.run(acquireLock, [key + at, '', 'a', permits]),
  );
  expect(granted.indexOf(false)).toBe(permits);
});

it('a rejected lock says whether its session has ended or the store is full', () => {
  const t = new RuleRig();
  throws(() => t.run(acquireLock, [key, '', 'e', 1]), 'lease-not-found', 'lease e expired');
  t.space = 1;
  throws(() => t.run(acquireLock, [key, '', 'a', 1]), 'no-space', 'the store is full');
});
