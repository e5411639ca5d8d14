/** A value may come straight from a request, so a message quotes only a part of it. */
import { expect, it } from 'vitest';
import type { Store } from '../../../src/store.ts';
import { rig } from '../support/rig.ts';

const long = 'z'.repeat(10_000) as never;

it.each<[string, (store: Store) => unknown]>([
  ['an amount', (store) => store.counter('c').add(long)],
  ['a reset time', (store) => store.limit('k', { points: 1, resetAt: long })],
  ['a cost', (store) => store.limiter('l', { points: 1, perMs: 1 }).take('k', { cost: long })],
  ['a revision', (store) => store.watch({ after: long })],
  ['a reserved key', (store) => store.put(`quorate/${long}`, '')],
  ['a pattern', (store) => store.schedule('s', long, () => {})],
  ['a time zone', (store) => store.schedule('s', '* * * * *', () => {}, { timeZone: long })],
])('an error shortens %s', async (_, call) => {
  const { store } = rig();
  await expect(async () => call(store)).rejects.toThrow(/^.{1,1000}$/s);
});
