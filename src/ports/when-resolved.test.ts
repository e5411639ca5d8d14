import { expect, test, vi } from 'vitest';
import { whenResolved } from './when-resolved.ts';

test('any number of listeners share one reaction, and only those that remain are called', async () => {
  let resolve = (_: string) => {};
  const promise = new Promise<string>((settle) => {
    resolve = settle;
  });
  const then = vi.spyOn(promise, 'then');
  const seen: string[] = [];
  for (let n = 0; n < 100; n++) whenResolved(promise, () => seen.push('cancelled'))();
  whenResolved(promise, (value) => seen.push(value));
  expect(then).toHaveBeenCalledOnce();
  resolve('done');
  await promise;
  whenResolved(promise, (value) => seen.push(`late ${value}`));
  expect(seen).toEqual(['done']);
  await promise;
  expect(seen).toEqual(['done', 'late done']);
});
