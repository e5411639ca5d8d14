import { expect, it } from 'vitest';
import { TurnQueue } from './turn-queue.ts';

const item = (name: string) => ({ name, awaitsTurn: false });

it('holds an item once, in order of arrival, and again after it was taken', () => {
  const [a, b] = [item('a'), item('b')];
  const queue = new TurnQueue();
  for (const each of [b, a, b]) queue.add(each);
  const taken = queue.take();
  queue.add(a);
  expect([taken, queue.take(), queue.size]).toEqual([[b, a], [a], 0]);
});

it('deletes only the given item, whether or not it is queued', () => {
  const [a, b, c] = [item('a'), item('b'), item('c')];
  const queue = new TurnQueue();
  for (const each of [a, b]) queue.add(each);
  for (const each of [a, a, c]) queue.delete(each);
  queue.add(a);
  expect(queue.take()).toEqual([b, a]);
});
