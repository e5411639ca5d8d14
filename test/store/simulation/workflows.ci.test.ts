/**
 * Seeded runs of an order workflow with compensation and child runs, while steps fail, backend calls fail or
 * lose their response, instances crash and an operator cancels and retries.
 */
import { expect, it } from 'vitest';
import { SeededRandom } from '../../../src/base/seeded-random.ts';
import { json, type StepRun, type Store } from '../../../src/store.ts';
import { faultyBackend } from '../support/simulation/faulty-backend.ts';
import { all, VirtualCluster } from '../support/virtual-cluster.ts';

const seeds = Array.from(
  { length: Number(process.env.QUORATE_STORE_SEEDS ?? 4) },
  (_, at) => at + 1,
);
const options = { attempts: 2, retryMs: 50, jitter: 0.5, timeoutMs: 1_000 };

it.each(seeds)(
  'an order workflow under crashes and failing steps never both ships and refunds an order (seed %i)',
  async (seed) => {
    const cluster = new VirtualCluster('native');
    const random = new SeededRandom(seed);
    let faulty = true;
    let unique = 0;
    const effect =
      (order: number, name: string) =>
      async ({ writes }: StepRun): Promise<void> => {
        await cluster.sleep(random.below(faulty ? 1_200 : 100));
        if (faulty && random.below(4) === 0) throw new Error(`${name} is unavailable`);
        writes.put(`effects/${order}/${(unique++).toString().padStart(6, '0')}`, name);
      };
    const start = (): Store => {
      const store = cluster.open((backend) => faultyBackend(backend, random, () => faulty));
      // Completed child runs are deleted at once, so only the parent's copy of their result
      // remains.
      const keepCompleted = { count: 0 };
      const shipments = store.workflow('shipments', json<number>(), { ...options, keepCompleted });
      void shipments.work((order, run) => run.step('ship', effect(order, 'ship')), {
        concurrency: 4,
      });
      void store.workflow('orders', json<number>(), options).work(
        async (order, run) => {
          await run.step('charge', effect(order, 'charge'));
          try {
            await Promise.all([
              run.step('reserve', effect(order, 'reserve')),
              run.sleep('rest', 300),
            ]);
            await run.invoke('ship', shipments, order);
          } catch (error) {
            await run.step('refund', effect(order, 'refund'));
            throw error;
          }
        },
        { concurrency: 4 },
      );
      return store;
    };

    const operator = cluster.open();
    const orders = operator.workflow<number>('orders');
    const retryAll = async (): Promise<void> => {
      for (const { id } of await all(orders.failed())) await orders.retry(id);
    };
    const stores = [start(), start(), start()];
    const count = 40;
    for (let order = 0; order < count; order++) {
      await orders.push(order, { id: `${order}` });
      await cluster.clock.advance(random.below(1_000));
      const victim = random.below(15);
      if (victim < stores.length) {
        cluster.crash(stores[victim]!);
        stores[victim] = start();
      }
      if (order % 10 === 9) await orders.cancel(`${order - 3}`).then(retryAll);
    }
    faulty = false;
    for (const _ of ['drain', 'drain the retries']) {
      await retryAll();
      for (let left = 120; left > 0 && (await orders.size()) > 0; left--)
        await cluster.clock.advance(1_000);
    }

    expect([await orders.size(), await operator.workflow('shipments').size()]).toEqual([0, 0]);
    const outcomes = new Set<string>();
    for (let order = 0; order < count; order++) {
      const { state } = (await orders.get(`${order}`))!;
      const entries = await all(operator.entries({ prefix: `effects/${order}/` }));
      const effects = entries.map(({ value }) => value).join(' ');
      const expected = {
        completed: /^charge reserve ship$/,
        failed: /^charge (reserve )?refund$/,
        cancelled: /^(charge( reserve)?( ship| refund)?)?$/,
      }[state as string];
      expect(effects, `order ${order}, which is ${state}`).toMatch(expected!);
      outcomes.add(state);
    }
    expect([...outcomes]).toEqual(expect.arrayContaining(['completed', 'failed']));
    expect(cluster.lines.filter(({ text }) => text.includes('unexpectedly'))).toEqual([]);
  },
);
