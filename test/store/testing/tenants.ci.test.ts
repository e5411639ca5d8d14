/** An application with tenants, through the simulator's faults. */
import { test } from 'vitest';
import { json } from '../../../src/store.ts';
import { simulateStore } from '../../../src/testing.ts';

test("each endpoint gets its confirmed events in order, within its tenant's rate", {
  timeout: 300_000,
}, async () => {
  let delivered: { tenant: string; id: number; atMs: number }[] = [];
  let next = 0;
  const endpoint = {
    post: async (tenant: string, id: number) =>
      void delivered.push({ tenant, id, atMs: Date.now() }),
  };
  await simulateStore({
    instances: 2,
    calls: 2,
    beforeRun() {
      [delivered, next] = [[], 0];
    },
    start(store, { outside }) {
      const tenants = { concurrency: 1, rateLimit: { points: 1, perMs: 1_000 } };
      const hooks = store.queue('hooks', json<number>(), { groupConcurrency: 1, tenants });
      void hooks.work((id, run) => outside(endpoint).post(run.tenant!, id), { concurrency: 5 });
      return {
        async send(tenant: string, ids: number[]) {
          const items = ids.map((value) => ({
            value,
            tenant,
            group: `g${ids[0]}`,
            id: `${value}`,
          }));
          await store.flush(() => hooks.pushMany(items));
          return ids;
        },
      };
    },
    workload: ({ app, random }) => app.send(`t${random.below(2)}`, [next++, next++]),
    check({ outcomes }) {
      const firstAt = (id: number) => delivered.findIndex((each) => each.id === id);
      const confirmed = outcomes.flatMap(({ state, value }) =>
        state === 'confirmed' ? [value as number[]] : [],
      );
      return confirmed.every(([one, two]) => {
        const [first, second] = [firstAt(one!), firstAt(two!)];
        return (
          first >= 0 && second > first && delivered[second]!.atMs - delivered[first]!.atMs > 500
        );
      });
    },
  });
});
