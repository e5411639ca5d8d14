/** What calls return to a program that has extended `Object.prototype`, as `chai.should()` does. */
import { expect, it, onTestFinished } from 'vitest';
import { checkPrototypes } from '../../../src/base/prototypes.ts';
import { rig } from '../support/rig.ts';

const isOrdinary = (value: unknown): boolean =>
  typeof value !== 'object' ||
  value === null ||
  (value instanceof Object && Object.values(value).every(isOrdinary));

it("the store's results are ordinary objects, which inherit properties added to Object.prototype", async () => {
  Object.defineProperty(Object.prototype, 'added', { value: 1, configurable: true });
  onTestFinished(() => {
    Reflect.deleteProperty(Object.prototype, 'added');
    checkPrototypes();
  });
  const t = rig();
  const job = t.store.schedule('job', '* * * * * *', () => {});
  const id = await t.queue.push({ a: {} });
  await t.pass(1_100);
  const results = {
    first: await t.store.once('once', () => ({ a: [{}] })),
    again: await t.store.once('once', () => ({})),
    counts: await t.queue.counts(),
    item: await t.queue.get(id),
    queues: await t.store.queues(),
    jobs: await t.store.jobs(),
    runs: await t.store.scheduleHistory(job.name),
    details: await t.store
      .put('k', '', { holding: { key: 'absent', fencingToken: 1 } })
      .catch(({ details }) => details),
    limit: await t.store.limit('key', { points: 1, perMs: 1_000 }),
  };
  expect(
    Object.entries(results).flatMap(([name, value]) => (isOrdinary(value) ? [] : name)),
  ).toEqual([]);
});
