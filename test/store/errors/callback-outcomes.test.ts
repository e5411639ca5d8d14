/** A call that has run a callback must not claim that it had no effect, or its caller repeats a write. */
import { describe, expect, it } from 'vitest';
import { QuorateError } from '../../../src/base/errors.ts';
import type { Store } from '../../../src/store/store.ts';
import { failing, forever, rejects, rig } from '../support/rig.ts';

type Call = (store: Store, work: () => unknown, options?: object) => Promise<unknown>;

describe.each<[string, Call]>([
  ['flush()', (store, work, options) => store.flush(work, options)],
  ['lock()', (store, work, options) => store.lock('l', work, options)],
  ['lock() of a list', (store, work, options) => store.lock(['l', 'm'], work, options)],
  ['lead()', (store, work, options) => store.lead('l', work, options)],
  ['once()', (store, work, options) => store.once('l', work, options)],
])('%s', (_, call) => {
  it('has no maybeApplied before its callback', async () => {
    const failed = call(rig().store, forever, { signal: AbortSignal.abort() });
    expect((await rejects(failed, 'aborted')).maybeApplied).toBe(false);
  });

  it("has maybeApplied if its callback's second write was not sent", async () => {
    const { store, seen } = rig();
    const failed = call(store, async () => {
      await store.counter('wallet').add(100);
      await store.put('k', '', { timeoutMs: 0 }).catch((error) => {
        seen.push(error);
        throw error;
      });
    });
    expect(await rejects(failed, 'timeout')).toMatchObject({ maybeApplied: true, cause: seen[0] });
    expect(seen).toMatchObject([{ maybeApplied: false }]);
  });

  it('has maybeApplied if the store closes before its callback has returned', async () => {
    const { store, sleep, pass, within } = rig();
    const work = () => sleep(1_000).then(() => store.put('k', ''));
    const failed = rejects(call(store, work), 'closing');
    await pass(100);
    await within(500, store.close({ drainMs: 0, graceMs: 0 }));
    expect((await within(1_000, failed)).maybeApplied).toBe(true);
  });

  it("passes on the application's own errors as they are", async () => {
    class Own extends QuorateError {}
    for (const error of [new Error('bad'), new Own('timeout', 'mine')])
      await expect(call(rig().store, () => Promise.reject(error))).rejects.toBe(error);
  });

  it('keeps the fields and the stack of what the application throws, and sets maybeApplied', async () => {
    class Own extends QuorateError {}
    for (const Class of [QuorateError, Own]) {
      const error = Object.assign(new Class('timeout', 'the provider is slow'), { status: 409 });
      const failed = call(rig().store, () => Promise.reject(error));
      const { stack } = error;
      expect(await rejects(failed, 'timeout')).toMatchObject({
        status: 409,
        stack,
        maybeApplied: true,
      });
    }
  });
});

it('flush() has maybeApplied if it times out after its callback', async () => {
  const t = rig();
  const failed = t.store.flush(() => t.cluster.setConnected(t.store, false));
  expect((await rejects(t.within(10_000, failed), 'timeout')).maybeApplied).toBe(true);
});

it('a lock that was lost or held too long has maybeApplied', async () => {
  const t = rig();
  const held = await t.store.acquire('m', { holdMs: 1 });
  await t.pass(2);
  expect((await rejects(held[Symbol.asyncDispose](), 'lock-lost')).maybeApplied).toBe(true);
  const lost = t.store.lock('l', () => t.cluster.revokeLeases());
  expect((await rejects(t.within(100, lost), 'lock-lost')).maybeApplied).toBe(true);
});

it("a shared cache's clear() has maybeApplied if only freeing its counters fails", async () => {
  const t = rig();
  const cache = t.store.sharedCache('c');
  await t.within(1_000, cache.set('k', 1));
  t.inject('cache-free', failing('access-denied'));
  t.inject('cache-drop', failing('access-denied'));
  expect((await rejects(t.within(1_000, cache.clear()), 'access-denied')).maybeApplied).toBe(true);
});
