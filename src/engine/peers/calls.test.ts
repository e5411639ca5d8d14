import { expect, it } from 'vitest';
import { QuorateError } from '../../base/errors.ts';
import { Calls } from './calls.ts';

const call = { kind: 1, payload: new Uint8Array(0), deadlineMs: 10 };
const fault = new QuorateError('connection-lost', 'reset');

it.each<[string, (calls: Calls) => void]>([
  ['timeout', (calls) => calls.expire(10)],
  ['connection-lost', (calls) => calls.linkClosed(1, fault)],
])('each call ends once, if the callback for a %s closes the link', (code, fail) => {
  const calls = new Calls();
  const ends: unknown[] = [];
  for (const name of 'ab')
    calls.open(1, call, (result) => {
      ends.push(name, result.ok || result.error.code);
      calls.linkClosed(1, fault);
    });
  fail(calls);
  expect([ends, calls.size]).toEqual([['a', code, 'b', 'connection-lost'], 0]);
});
