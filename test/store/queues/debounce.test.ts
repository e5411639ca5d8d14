/** `delayMaxMs` bounds how long replacements put an item off. */
import { expect, it } from 'vitest';
import { numbers, rejects, rig } from '../support/rig.ts';

const debounce = { id: 'a', ifExists: 'replace', delayMs: 100, delayMaxMs: 250 } as const;

it.each([
  [
    'runs the latest payload at each bound',
    debounce,
    [
      [2, 250],
      [5, 520],
      [6, 640],
    ],
  ],
  [
    'throttles if it equals the delay',
    { ...debounce, delayMaxMs: 100 },
    [
      [1, 100],
      [3, 280],
      [5, 460],
      [6, 640],
    ],
  ],
  ['waits for the pause if it is far off', { ...debounce, delayMaxMs: Infinity }, [[6, 640]]],
])('%s', async (_, options, expected) => {
  const t = rig();
  void t.queue.work((value) => void t.seen.push([value, t.now()]));
  for (const value of numbers(7)) {
    await t.queue.push(value, options);
    await t.pass(90);
  }
  await t.pass(1_000);
  expect(t.seen).toEqual(expected);
});

it('an item past its bound keeps its place, and its successor has a bound of its own', async () => {
  const t = rig();
  await t.queue.push('first', debounce);
  await t.pass(300);
  await t.queue.push('other');
  for (const value of numbers(3)) {
    await t.queue.push(value, debounce);
    await t.pass(100);
  }
  await t.queue.push('last', debounce);
  void t.queue.work((value) => void t.seen.push(value));
  await t.pass(1);
  expect(t.seen).toEqual(['first', 'other', 'last']);
});

it('a replacement without the option inherits the bound, but reschedule() can move past it', async () => {
  const t = rig();
  const dueInMs = async () => {
    const { dueAt, pushedAt } = (await t.queue.get('a'))!;
    return Number(dueAt) - Number(pushedAt);
  };
  await t.queue.push(0, debounce);
  await t.queue.push(1, { id: 'a', ifExists: 'replace', delayMs: 9_000 });
  expect(await dueInMs()).toBe(250);
  await t.queue.reschedule('a', { delayMs: 9_000 });
  await t.pass(300);
  await t.queue.push(2, debounce);
  expect(await dueInMs()).toBe(100);
});

it.each([{ delayMaxMs: 99 }, { id: undefined }, { ifExists: undefined }])(
  'rejects a bound that could not apply: %j',
  async (more: object) => {
    await rejects(rig().queue.push(0, { ...debounce, ...more }), 'invalid-config', 'delayMaxMs');
  },
);
