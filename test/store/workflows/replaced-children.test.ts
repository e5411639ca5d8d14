/** What a waiting parent sees when its child is replaced, discarded or purged, and the reverse. */
import { expect, it } from 'vitest';
import { json, type QueueOptions } from '../../../src/store.ts';
import { rejects, rig } from '../support/rig.ts';

const replace = { id: 'c', ifExists: 'replace' } as const;

/** A parent that waits for the child `c`, which no worker runs yet. */
async function waitingParent(options: QueueOptions = {}) {
  const t = rig();
  const [parents, children] = ['parents', 'children'].map((name) =>
    t.store.workflow(name, json(), options),
  );
  void parents!.work((value, run) => run.invoke('child', children!, value, { id: 'c' }), {
    onFailed: ({ id, code }) => t.seen.push([id, code]),
  });
  await parents!.push('first', { id: 'p' });
  const result = parents!.result('p');
  result.catch(() => {});
  await t.pass(1_000);
  return { ...t, parents: parents!, children: children!, result };
}

it('gives the parent the result of the replacement of a waiting child', async () => {
  const t = await waitingParent({ keepCompleted: { count: 0 } });
  await t.children.push('second', replace);
  void t.children.work((value) => value);
  expect(await t.within(1_000, t.result)).toBe('second');
});

it('gives the parent the result of a running child that gets a successor', async () => {
  const t = await waitingParent();
  void t.children.work((value) => t.sleep(100).then(() => value));
  await t.pass(50);
  await t.children.push('second', replace);
  expect(await t.within(1_000, t.result)).toBe('first');
  expect(await t.children.result('c')).toBe('second');
});

it('keeps the outcome of a child that is discarded before its parent resumes', async () => {
  const t = await waitingParent();
  await t.parents.pause();
  void t.children.work((value) => value);
  await t.pass(100);
  expect(await t.children.discard('c')).toBe(true);
  await t.parents.resume();
  expect(await t.within(1_000, t.result)).toBe('first');
});

it('fails the parent of a purged child', async () => {
  const t = await waitingParent();
  expect(await t.children.purge('waiting')).toBe(1);
  await rejects(t.within(1_000, t.result), 'item-failed');
  expect(t.seen).toEqual([['p', 'item-cancelled']]);
});

it('cancels the child of a purged parent', async () => {
  const t = await waitingParent();
  expect(await t.parents.purge('sleeping')).toBe(1);
  await t.pass(1);
  expect(await t.children.get('c')).toMatchObject({ state: 'cancelled' });
});

it('cancels a parent, its successor and its child in one queue without retention', async () => {
  const t = rig();
  const runs = t.store.workflow('runs', json(), { keepCompleted: { count: 0 } });
  void runs.work((_, run) => run.invoke('child', runs, 0, { delayMs: 60_000 }));
  await runs.push(1, replace);
  await t.pass(1_000);
  await runs.push(2, replace);
  const result = runs.result('c');
  await t.pass(0);
  await runs.cancel('c');
  await rejects(t.within(1_000, result), 'item-cancelled');
  expect(t.records()).toEqual(['#queue/runs', '#queues']);
});
