/** The warning about chosen ids that the default retention frees early. */
import { expect, it, onTestFinished } from 'vitest';
import { forgetWarnings } from '../../../src/base/warnings.ts';
import { defaultRetention } from '../../../src/primitives/queue/queue-state.ts';
import type { QueueOptions } from '../../../src/store.ts';
import { numbers, rig } from '../support/rig.ts';

interface Load {
  readonly options?: QueueOptions;
  readonly id?: string | undefined;
  readonly others?: number;
  readonly length?: number;
  readonly pauseMs?: number;
  readonly isDiscarded?: boolean;
}

/** Completes one item, and then others with generated ids. The defaults are scaled down. */
async function warningsOf({
  options,
  id,
  others = 12,
  length = 1,
  pauseMs = 0,
  isDiscarded,
}: Load) {
  const defaults = { ...defaultRetention };
  Object.assign(defaultRetention, { count: 10, bytes: 100_000 });
  onTestFinished(() => void Object.assign(defaultRetention, defaults));
  forgetWarnings();
  const t = rig('native', options);
  void t.queue.work(() => {});
  const first = await t.within(1, t.queue.push(0, id === undefined ? {} : { id }));
  if (isDiscarded) await t.queue.discard(first);
  await t.pass(pauseMs);
  for (const _ of numbers(others)) await t.within(1_000, t.queue.push('x'.repeat(length)));
  await t.within(15_000, t.pass(0));
  await t.store.close();
  return t.cluster.lines.map(({ text }) => text);
}

it.each<[string, Load]>([
  ['count', { id: 'a', others: 30 }],
  ['bytes', { id: 'a', others: 8, length: 18_000 }],
  ['count', { id: 'a', options: { keepCompleted: { ageMs: 1e9 } } }],
])('warns once if the default %s frees an id: %o', async (limit, load) => {
  expect(await warningsOf(load)).toEqual([
    expect.stringContaining(`default keepCompleted.${limit}`),
  ]);
});

it.each<Load>([
  { id: undefined },
  { id: 'a', others: 9 },
  { id: 'a', pauseMs: 600_000 },
  { id: 'a', others: 3, isDiscarded: true },
  { id: 'a', options: { keepCompleted: { count: 5 } } },
])('does not warn about %o', async (load) => {
  expect(await warningsOf(load)).toEqual([]);
});
