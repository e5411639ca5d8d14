/** How a watch treats its backend: duplicates, backpressure, restarts and final errors. */
import { expect, it, vi } from 'vitest';
import { QuorateError } from '../../../src/base/errors.ts';
import type { KeyEvent } from '../../../src/mvcc/request.ts';
import { numbers, rejects, rig } from '../support/rig.ts';

function putAt(modRevision: number): KeyEvent {
  const key = Buffer.from('k');
  const kv = { key, value: key, modRevision, createRevision: 2, version: 1, lease: 0n };
  return { type: 'put', kv, prevKv: undefined };
}

/** A watch after revision 1, whose events the test supplies. */
async function scripted() {
  const t = rig();
  const handle = { resume: vi.fn(), close: vi.fn() };
  const watch = vi.spyOn(t.store.core.client.backend, 'watch').mockReturnValue(handle);
  const changes = t.store.watch({ after: 1 });
  await t.pass(0);
  return { ...t, handle, watch, changes, receiver: watch.mock.lastCall![1] };
}

it('skips changes that the backend delivers again', async () => {
  const { receiver, changes } = await scripted();
  for (const at of [2, 3, 2, 3, 4]) expect(receiver.received([putAt(at)], at)).toBe(true);
  for (const revision of [2, 3, 4])
    expect(await changes.next()).toMatchObject({ done: false, value: { revision } });
});

it('pauses the backend at 1,000 unread changes, and resumes it once they are read', async () => {
  const { receiver, changes, handle } = await scripted();
  const hasRoom = numbers(1_000).map((at) => receiver.received([putAt(at + 2)], at + 2));
  expect(hasRoom.indexOf(false)).toBe(999);
  expect(handle.resume).not.toHaveBeenCalled();
  await Promise.all(hasRoom.map(() => changes.next()));
  expect(handle.resume).toHaveBeenCalled();
});

it("closes the backend's watch quietly when the iterator is closed", async () => {
  const t = await scripted();
  expect(await t.changes.return?.()).toEqual({ done: true });
  await t.pass(0);
  expect(t.handle.close).toHaveBeenCalledOnce();
  expect(t.logged()).toEqual([]);
});

it('resumes a broken watch from the confirmed revision, not from a progress hint', async () => {
  const t = await scripted();
  t.receiver.quiet?.(9);
  t.receiver.ended(new QuorateError('connection-lost', 'the connection was lost'));
  await t.pass(2_000);
  expect(t.watch.mock.calls.map(([range]) => range.startRevision)).toEqual([2, 2]);
});

it('drops the changes of a member that may have restarted, and watches again at once', async () => {
  const t = await scripted();
  t.receiver.servedBy?.(1n, false);
  await t.pass(0);
  expect(t.watch).toHaveBeenCalledOnce();
  t.receiver.servedBy?.(1n, true);
  t.receiver.received([putAt(2)], 2);
  await t.pass(0);
  expect(t.watch.mock.calls.map(([range]) => range.startRevision)).toEqual([2, 2]);
  expect(t.logged()).toEqual([]);
});

it('retries a running watch after a member fails, but ends it when access is denied', async () => {
  const t = await scripted();
  for (const code of ['peer-failed', 'access-denied'] as const) {
    t.watch.mock.lastCall![1].ended(new QuorateError(code, `injected ${code}`));
    await t.pass(5_000);
  }
  await rejects(t.changes.next(), 'access-denied');
  expect(t.watch).toHaveBeenCalledTimes(2);
});

it.each([-1, 1.5, 2 ** 53])('rejects %d as a revision to watch or list from', async (revision) => {
  const { store } = rig();
  await rejects(() => store.watch({ after: revision }), 'out-of-range', `not ${revision}`);
  await rejects(store.entries({ revision }).next(), 'out-of-range', `not ${revision}`);
});
