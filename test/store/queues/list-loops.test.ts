/** A loop over `list()` meets each item once, whatever it does to them. */
import { describe, expect, it } from 'vitest';
import { fail, numbers, rig } from '../support/rig.ts';

const ids = numbers(250).map((at) => `item-${at}`);

describe.each([
  ['stands still', 0],
  ['moves', 2],
])('on a clock that %s', (_, stepMs) => {
  it.each([
    ['delayed', 'reschedule', false],
    ['delayed', 'reschedule', true],
    ['failed', 'retry', false],
    ['failed', 'push another', false],
  ] as const)('over %s items, with %s (reverse: %s)', async (state, action, reverse) => {
    const t = rig('native', { retryMs: 600_000, attempts: state === 'failed' ? 1 : 5 });
    void t.queue.work(fail, { concurrency: 50 });
    // The first items are older, so that they return ahead of the cursor.
    for (const part of [ids.slice(0, 120), ids.slice(120)]) {
      await t.pass(10);
      await t.queue.pushMany(part.map((id) => ({ id, value: 1 })));
      await t.pass(0);
    }
    const met: string[] = [];
    const loop = async () => {
      for await (const { id } of t.queue.list(state, { reverse, limit: 1_000 })) {
        met.push(id);
        if (action === 'reschedule') await t.queue.reschedule(id, { delayMs: 0 });
        else await (action === 'retry' ? t.queue.retry(id) : t.queue.push(1));
        await t.pass(stepMs);
      }
    };
    await loop();
    expect(met.toSorted()).toEqual(ids.toSorted());
  });
});
