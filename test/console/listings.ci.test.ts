/** The console's listings have totals, and a page of them costs little however long they are. */
import { expect, onTestFinished, test, vi } from 'vitest';
import type { LeaseState, Lock, Paged } from '../../src/console/protocol.ts';
import { Leases } from '../../src/mvcc/leases.ts';
import { memoryStore } from '../../src/store.ts';
import { until } from '../processes/waiting.ts';
import { call, deploy, mount } from './queue-fixtures.ts';

const numbers = (length: number) => Array.from({ length }, (_, at) => 1_000 + at);

test('a page of many locks, or of their lease, reads few of them and gives a bound', async () => {
  const { store, url } = await deploy('embedded');
  const list = async <Item>(name: string, cursor?: string) =>
    (await call(url, name, { cursor })) as unknown as Paged<Item>;
  await Promise.all(numbers(2_600).map((at) => store.acquire(`l${at}`)));
  for (const _ of numbers(600)) store.acquire('l1000').catch(() => {});
  await until(
    'the waiters',
    async () => (await list<Lock>('locks')).items[0]!.waiting.total === 600,
  );

  const leaseKeys = vi.spyOn(Leases.prototype, 'keys');
  onTestFinished(() => leaseKeys.mockRestore());
  const first = await list<Lock>('locks');
  const second = await list<Lock>('locks', first.next);
  expect(second).toMatchObject({ total: 3_200, totalIs: 'at-most' });
  expect([...first.items, ...second.items].map(({ name }) => atob(name))).toEqual(
    numbers(100).map((at) => `quorate/lock/l${at}`),
  );
  expect(leaseKeys.mock.results.flatMap(({ value }) => value)).toEqual([]);
  const [lease] = (await list<LeaseState>('leases')).items;
  expect(lease!.keys).toMatchObject({ total: 2_000, totalIs: 'at-least' });
});

test('a store without a member lists its locks, and counts its queues and schedules', async () => {
  const store = memoryStore();
  onTestFinished(() => store.close());
  const url = await mount(store);
  await Promise.all(numbers(2).map(() => store.acquire('pool', { permits: 2 })));
  expect(await call(url, 'locks')).toMatchObject({ total: 1, items: [{ holders: { total: 2 } }] });

  await Promise.all(numbers(120).map((at) => store.queue(`q/${at}`).push(0)));
  const { schedules } = store.queue('scheduled');
  for (const at of numbers(21)) await schedules.put(`s${at}`, 0, { everyMs: 3_600_000 });
  const { items, ...second } = await call(url, 'queues', {
    cursor: (await call(url, 'queues')).next,
  });
  expect(second).toMatchObject({ total: 121 });
  expect(items).toMatchObject(
    numbers(100)
      .slice(50)
      .map((at) => ({ name: `q/${at}` })),
  );
  const totalOf = async (prefix: string) =>
    (await call(url, 'queue-schedules', { queue: 'scheduled', prefix })).total;
  expect([await totalOf(''), await totalOf('s101')]).toEqual([21, 10]);
});
