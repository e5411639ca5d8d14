/** A rollback deletes and replaces nothing that newer code has pushed, and gives none of it to older hooks. */
import { expect, it } from 'vitest';
import { json, type QueueOptions } from '../../../src/store.ts';
import { fail, items, rig } from '../support/rig.ts';
import { all } from '../support/virtual-cluster.ts';

function rolledBack(options: QueueOptions = {}) {
  const t = rig('native', { ...options, version: 1, versionTimeoutMs: 1_000 });
  const old = t.other.queue('q', json(), { attempts: 1 });
  void old.work((value) => (value === 'bad' ? fail() : t.seen.push(`old ${value}`)));
  const deploy = () => void t.queue.work((value) => t.seen.push(`new ${value}`));
  return { ...t, old, deploy };
}

it('items that failed by waiting neither fall to retention nor displace others', async () => {
  const t = rolledBack({ keepFailed: { count: 1, ageMs: 60_000 } });
  await t.old.push('bad');
  await t.queue.pushMany(items(3));
  const failed = async () => (await all(t.queue.failed())).map(({ value }) => value);
  await t.pass(5_000);
  expect(await failed()).toEqual(['bad', 0, 1, 2]);
  await t.pass(100_000);
  expect(await failed()).toEqual([0, 1, 2]);
  t.deploy();
  for (const { id } of await all(t.queue.failed())) await t.queue.retry(id);
  await t.pass(100);
  expect(t.seen).toEqual(['new 0', 'new 1', 'new 2']);
});

it.each([
  ['replace', 100],
  ['replace', 5_000],
  ['replace-finished', 5_000],
] as const)("a push with '%s' after %i ms waits behind the item", async (ifExists, waitedMs) => {
  const t = rolledBack();
  await t.queue.push('first', { id: 'a' });
  await t.pass(waitedMs);
  await t.old.push('second', { id: 'a', ifExists });
  await t.pass(5_000);
  expect(await t.queue.get('a')).toMatchObject({ value: 'first', state: 'failed' });
  t.deploy();
  await t.queue.retry('a');
  await t.pass(100);
  expect(t.seen).toEqual(['new first', expect.stringContaining('second')]);
});

it('newer code still replaces its own waiting item, and a discard starts the push behind a failed one', async () => {
  const t = rolledBack();
  await t.queue.push('first', { id: 'a' });
  await t.pass(100);
  await t.queue.push('second', { id: 'a', ifExists: 'replace' });
  await t.pass(5_000);
  expect((await t.queue.get('a'))?.value).toBe('second');
  await t.old.push('third', { id: 'a', ifExists: 'replace' });
  await t.queue.discard('a');
  await t.pass(100);
  expect(t.seen).toEqual(['old third']);
});

it.each(['onFailed', 'onCancelled'])(
  "%s waits for its item's version, also beyond a week",
  async (hook) => {
    const t = rig('native', { version: 1, versionTimeoutMs: 1_000 }, { sessionTtlMs: 86_400_000 });
    const old = t.store.queue('q');
    void old.work(() => {}, { [hook]: () => t.seen.push('old') });
    await t.pass(10);
    const id = await t.queue.push(0);
    if (hook === 'onCancelled') await t.queue.cancel(id);
    await t.pass(8 * 86_400_000);
    void t.queue.work(() => {}, { [hook]: () => t.seen.push('new') });
    await t.pass(100);
    expect(t.seen).toEqual(['new']);
  },
);
