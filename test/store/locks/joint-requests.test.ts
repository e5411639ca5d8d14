/** Several locks are requested together, and a caller that waits holds none of the later ones. */
import { expect, it } from 'vitest';
import { numbers, override, rejects, rig } from '../support/rig.ts';

const isFree = { waitMs: 0 };

it('takes a hundred free locks with one request', async () => {
  const t = rig();
  await t.store.lock(numbers(100).map(String), () => {});
  expect([t.sent('lock'), t.sent('unlock')]).toEqual([1, 1]);
});

it('keeps the earlier locks while it waits, and gives the later ones back', async () => {
  const t = rig();
  const middle = await t.other.acquire('b');
  const taking = t.store.lock(['c', 'b', 'a'], () => 'done');
  await t.pass(10);
  await rejects(t.within(100, t.other.acquire('a', isFree)), 'lock-taken');
  await t.within(
    100,
    t.other.lock('c', () => {}, isFree),
  );
  await middle.release();
  expect(await t.within(100, taking)).toBe('done');
});

it('gets its turn although each of its locks always has a holder and a waiter', async () => {
  const t = rig();
  let hasRun = false;
  const singles = [...'abcabc'].map(async (name) => {
    while (!hasRun) await t.other.lock(name, () => t.sleep(5));
  });
  await t.pass(12);
  const list = t.store.lock([...'cab'], () => (hasRun = true));
  await t.within(200, Promise.all([list, ...singles]));
  expect(hasRun).toBe(true);
});

it('has freed the later locks when it reports that one is taken', async () => {
  const t = rig();
  await t.other.acquire('a');
  t.inject('unlock', (send) => t.sleep(50).then(send));
  await rejects(t.within(1_000, t.store.acquire(['a', 'b'], isFree)), 'lock-taken');
  await t.within(
    10,
    t.other.lock('b', () => {}, isFree),
  );
});

it('frees all locks after an abort during its request', async () => {
  const t = rig();
  const controller = new AbortController();
  t.inject('lock', (send) => {
    controller.abort();
    return t.sleep(50).then(send);
  });
  const { signal } = controller;
  await rejects(t.within(10, t.store.acquire(['a', 'b'], { signal })), 'aborted');
  await t.pass(100);
  await t.within(
    10,
    t.other.lock(['a', 'b'], () => {}, isFree),
  );
});

/** A store on plain etcd whose deletions are slow. */
function onEtcd() {
  const t = rig('optimistic');
  const deletions: unknown[] = [];
  const store = t.cluster.open((backend) => {
    const { call } = backend;
    return override(backend, {
      async transact(txn, limits) {
        if (txn.success.some(({ type }) => type === 'delete-range')) {
          deletions.push(txn);
          await t.sleep(50);
        }
        return call('transact', txn, limits);
      },
    });
  });
  return { t, store, deletions };
}

it('does not mistake its own withdrawn request for a holder', async () => {
  const { t, store } = onEtcd();
  await t.within(1_000, store.acquire(['a', 'b'], isFree));
});

it('requests each lock once when it knows that it is on plain etcd', async () => {
  const { t, store, deletions } = onEtcd();
  await t.within(100, store.get('key'));
  await t.within(1_000, store.acquire(['a', 'b', 'c']));
  expect(deletions).toEqual([]);
});
