import { expect, test } from 'vitest';
import { BoundedQueue } from './queue.ts';

test('delivers items in order, whether the producer or the consumer is first', async () => {
  const queue = new BoundedQueue<number>({ itemsMax: 10 });
  const early = queue.next();
  queue.push(1);
  queue.push(2);
  queue.end();
  expect(queue.push(3)).toBe(false);
  expect(await early).toEqual({ done: false, value: 1 });
  const rest: number[] = [];
  for await (const item of queue) rest.push(item);
  expect(rest).toEqual([2]);
});

test('a slow consumer gets the queued items, then the error once', async () => {
  let ends = 0;
  const queue = new BoundedQueue<number>({ itemsMax: 2, onEnd: () => ends++ });
  expect([1, 2, 3].map((item) => queue.push(item))).toEqual([true, true, false]);
  expect((await queue.next()).value).toBe(1);
  expect((await queue.next()).value).toBe(2);
  await expect(queue.next()).rejects.toMatchObject({ code: 'gossip-slow-consumer' });
  expect(await queue.next()).toEqual({ done: true, value: undefined });
  expect(ends).toBe(1);
});

test('aborting ends the iteration and drops queued items', async () => {
  const controller = new AbortController();
  const queue = new BoundedQueue<number>({ itemsMax: 2, signal: controller.signal });
  const waiting = queue.next();
  controller.abort();
  expect(await waiting).toEqual({ done: true, value: undefined });
  const late = new BoundedQueue<number>({ itemsMax: 2, signal: controller.signal });
  expect(late.push(1)).toBe(false);
  expect((await late.next()).done).toBe(true);
});

test('breaking out of the loop ends the iteration', async () => {
  let ends = 0;
  const queue = new BoundedQueue<number>({ itemsMax: 5, onEnd: () => ends++ });
  queue.push(1);
  queue.push(2);
  for await (const _ of queue) break;
  expect(ends).toBe(1);
  expect(queue.push(3)).toBe(false);
});

test('an error reaches a waiting consumer', async () => {
  const queue = new BoundedQueue<number>({ itemsMax: 1 });
  const waiting = queue.next();
  queue.fail(new Error('gone'));
  await expect(waiting).rejects.toThrow('gone');
});
