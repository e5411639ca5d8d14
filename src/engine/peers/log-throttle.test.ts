import { expect, test } from 'vitest';
import { LogThrottle } from './log-throttle.ts';

const minuteMs = 60_000;

test('logs a repeated message once every ten minutes', () => {
  const said = new LogThrottle();
  const at = (minutes: number): boolean =>
    said.isNew('10.0.0.1', 'wrong-secret', minutes * minuteMs);
  expect([at(0), at(1), at(9), at(10), at(11)]).toEqual([true, false, false, true, false]);
  expect(said.isNew('10.0.0.1', 'wrong-cluster', 0)).toBe(true);
  expect(said.isNew('10.0.0.2', 'wrong-secret', 0)).toBe(true);
});

test('forget() resets the throttle only for the given peer', () => {
  const said = new LogThrottle();
  for (const who of ['member 1', 'member 11']) said.isNew(who, 'timeout', 0);
  said.forget('member 1');
  expect(said.isNew('member 1', 'timeout', 0)).toBe(true);
  expect(said.isNew('member 11', 'timeout', 0)).toBe(false);
});

test('evicts the oldest message when full', () => {
  const said = new LogThrottle();
  for (let n = 0; n < 257; n++) said.isNew(`host ${n}`, 'timeout', n);
  expect(said.isNew('host 1', 'timeout', 300)).toBe(false);
  expect(said.isNew('host 0', 'timeout', 300)).toBe(true);
});
