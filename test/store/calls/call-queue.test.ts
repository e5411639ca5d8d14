import { expect, it } from 'vitest';
import { getKey } from '../../../src/primitives/keys.ts';
import type { AnyRule } from '../../../src/primitives/view.ts';
import { CallQueue } from '../../../src/store/runtime/call-queue.ts';
import { StoreCall } from '../../../src/store/runtime/calls.ts';
import { numbers } from '../support/rig.ts';

function add(queue: CallQueue, name: unknown, bytes = 10): StoreCall {
  const call = new StoreCall(getKey as AnyRule, name, [], { resolve() {}, reject() {} });
  call.bytes = bytes;
  queue.push(call);
  return call;
}

it('forgets calls that time out behind one that still waits', () => {
  const queue = new CallQueue();
  const waiting = add(queue, 'waiting', 100);
  for (const at of numbers(100)) {
    add(queue, at).reject(new Error('timeout'));
    expect(queue.bytes).toBe(100 + 10 * ((at + 1) % 10));
  }
  expect(queue.takeAll()).toEqual([waiting]);
  expect([queue.bytes, queue.first, waiting.onSettled]).toEqual([0, undefined, undefined]);
});

it('keeps the order, skips settled calls, and returns calls to the front', () => {
  const queue = new CallQueue();
  const calls = numbers(8).map((at) => add(queue, at));
  calls[1]!.reject(new Error('aborted'));
  for (const expected of [0, 2, 3]) {
    expect(queue.first?.args).toBe(expected);
    queue.shift();
  }
  calls[2]!.reject(new Error('timeout'));
  calls[6]!.reject(new Error('timeout'));
  expect(queue.bytes).toBe(40);
  queue.putBack(calls.slice(2, 4));
  expect(queue.all().map(({ args }) => args)).toEqual([3, 4, 5, 7]);
  expect(queue.bytes).toBe(40);
});
