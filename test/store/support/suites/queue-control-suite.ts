/**
 * Tests pushes that replace an item, hooks, awaited results and purges. A backend that lacks one of
 * these features must reject it with `native-store-required`.
 */

import { expect, onTestFinished } from 'vitest';
import type { ItemInfo } from '../../../../src/store.ts';
import { Page } from '../output-rig.ts';
import { fail, rejects } from '../rig.ts';
import type { Define } from './feature-fixture.ts';

export function queueControls(test: Define): void {
  test('limits, pauses and purges a tenant on all instances', {
    tenants: { concurrency: 1, sizeMax: 3 },
  }, async (t) => {
    await t.queue.pushMany([1, 2, 3].map((value) => ({ value, tenant: 'a', group: `g${value}` })));
    const full = await rejects(t.other.push(4, { tenant: 'a' }), 'tenant-full');
    expect(full.details).toMatchObject({ tenant: 'a' });
    t.work((_, run) => t.seen.push(`${run.tenant} ${run.group}`) && t.gate, 5, [t.queue, t.other]);
    await t.until(() => t.seen.length === 1);
    await t.other.tenant('b').pause({ forMs: 50 });
    await t.queue.push(0, { tenant: 'b' });
    await t.until(() => t.seen.length === 2);
    await t.other.tenant('a').set({ concurrency: 2 });
    await t.until(() => t.seen.length === 3);
    expect(await t.queue.tenant('a').purge()).toBe(3);
    expect(t.seen).toEqual(['a g1', 'b undefined', 'a g2']);
  });

  test("streams a job's output, and voids the attempt that failed", { retryMs: 0 }, async (t) => {
    await t.queue.push(1, { id: 'a' });
    const page = new Page();
    void page.follow(t.queue, 'a');
    t.work(async (_, { output, attempt }) => {
      for (const word of ['one', 'two']) await output.write(`${word} ${attempt}`);
      if (attempt === 1) await t.gate.then(fail);
    });
    await t.until(() => page.log.length === 2);
    t.openGate();
    await t.until(() => page.isDone);
    expect(page.log).toEqual([
      'one 1',
      'two 1',
      'reset handler',
      'one 2',
      'two 2',
      'end completed',
    ]);
    expect((await t.other.outputSoFar('a')).chunks).toEqual(page.chunks);
  });

  test('replaces a delayed item, queues the replacement of a running one, and rejects a duplicate id', {}, async (t) => {
    const replace = { id: 'a', ifExists: 'replace' } as const;
    await t.queue.push(0, { id: 'a', runAt: Date.now() + 30 * 365 * 86_400_000 });
    await rejects(t.other.push(0, { id: 'a', ifExists: 'throw' }), 'item-exists');
    await t.a.transaction((txn) => txn.push(t.queue, 1, replace));
    t.work((value) => t.seen.push(value) && t.gate.then(() => value), 2);
    await t.until(() => t.seen.length > 0);
    await t.queue.pushMany([2, 3].map((value) => ({ value, ...replace })));
    t.openGate();
    expect(await t.queue.result('a')).toBe(3);
    expect(t.seen).not.toContain(2);
    expect(await t.queue.discard('a')).toBe(true);
  });

  test('delivers outcomes to hooks and result() even if no finished items are retained', {
    keepCompleted: { count: 0 },
    keepFailed: { count: 0 },
  }, async (t) => {
    await t.queue.pause();
    await t.queue.push(1, { id: 'fails', attempts: 1 });
    await t.queue.push(2, { id: 'purged', delayMs: 600_000 });
    const failure = t.queue.result('fails').catch((error: unknown) => error);
    const stop = new AbortController();
    const hook = ({ id, code }: ItemInfo<number>) => t.seen.push(`${id} ${code}`);
    const worker = t.queue.work(
      () => Promise.reject(Object.assign(new Error('bad'), { code: 7 })),
      {
        onFailed: hook,
        onCancelled: hook,
        signal: stop.signal,
      },
    );
    onTestFinished(() => {
      stop.abort();
      return worker;
    });
    expect(await t.queue.purge('delayed')).toBe(1);
    await t.queue.resume();
    expect(await failure).toMatchObject({ code: 'item-failed', cause: { code: 7 } });
    await t.until(() => t.seen.includes('fails 7') && t.seen.includes('purged undefined'));
  });
}

export function queueControlErrors(test: Define): void {
  test("rejects ifExists, outputs and purge() with native-store-required and the feature's name", {}, async ({
    queue,
  }) => {
    const calls: [feature: string, call: () => Promise<unknown>][] = [
      ['ifExists', () => queue.push(1, { id: 'a', ifExists: 'replace' })],
      ['output', () => queue.outputSoFar('a')],
      ['purge', () => queue.purge('failed')],
    ];
    for (const [feature, call] of calls)
      expect((await rejects(call, 'native-store-required')).details.feature).toContain(feature);
    expect(await queue.size()).toBe(0);
  });
}
