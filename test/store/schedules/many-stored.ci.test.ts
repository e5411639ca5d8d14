/** Many stored schedules: the cost follows those that are due, and a burst of them holds up no other call. */
import { expect, it } from 'vitest';
import { sized } from '../../soak/sized.ts';
import { numbers, rig } from '../support/rig.ts';

it('a tenth of the schedules are due at once, and other calls pass between them', async () => {
  const dueCount = sized({ short: 1_000, full: 10_000 });
  const t = rig('native');
  for (let from = 0; from < 10 * dueCount; from += 500)
    await Promise.all(
      numbers(500).map((at) =>
        t.queue.schedules.put(`${from + at}`, at, { everyMs: at % 10 === 0 ? 60_000 : 3_600_000 }),
      ),
    );
  await t.queue.pause();
  await t.pass(60_000);
  t.requests.length = 0;
  void t.queue.work(() => {});
  for (let pushed = 0, before = 0; pushed < dueCount; before = pushed) {
    pushed = await t.queue.size();
    expect(pushed - before).toBeLessThanOrEqual(64);
  }
  await t.pass(1_000);
  expect(await t.queue.size()).toBe(dueCount);
  expect(t.sent('range')).toBeLessThan(1.1 * dueCount);
});
