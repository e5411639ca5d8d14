/** Tells each tenant's endpoints about its orders: in order, and within the tenant's plan. */
import { json } from 'quorate/store';

export const plans = {
  free: { rateLimit: null, concurrency: null }, // the queue's defaults
  pro: { rateLimit: { points: 100, perMs: 1_000 }, concurrency: 20 },
};

/** The header holds seconds or a date. Wait at least a second, and at most an hour. */
function delayMsOf(header) {
  const delayMs = /^\d+$/.test(header) ? header * 1_000 : Date.parse(header) - Date.now();
  return Math.min(Math.max(Number.isNaN(delayMs) ? 60_000 : delayMs, 1_000), 3_600_000);
}

export function webhooks(store, db) {
  const outbox = store.outbox('main', db.outbox);
  const deliveries = store.queue('deliveries');
  const hooks = store.queue('hooks', json(), {
    groupConcurrency: 1,
    tenants: { rateLimit: { points: 10, perMs: 1_000 }, concurrency: 5, sizeMax: 10_000 },
    attempts: 20,
    keepCompleted: { count: 0 },
  });

  async function deliver({ url, event }, run) {
    const { ok, status, headers, body } = await fetch(url, {
      method: 'POST',
      // A crash can repeat a delivery. The id lets the receiver recognize that.
      headers: { 'content-type': 'application/json', 'webhook-id': run.id },
      body: JSON.stringify(event),
      redirect: 'manual',
      signal: AbortSignal.any([run.signal, AbortSignal.timeout(10_000)]),
    });
    await body?.cancel();
    // The endpoint's later events wait too, and no attempt is used.
    if (status === 429) return run.postpone(delayMsOf(headers.get('retry-after') ?? ''));
    if (!ok) throw new Error(`the endpoint responded with status ${status}`);
    run.writes.push(deliveries, [run.id, run.tenant, status]);
    return run.finish(); // it counts even if a shutdown has begun
  }

  function record(items) {
    const rows = items.map((_, at) => `($${3 * at + 1}, $${3 * at + 2}, $${3 * at + 3})`);
    const values = items.flatMap(({ value }) => value);
    return db.query(`INSERT INTO deliveries VALUES ${rows} ON CONFLICT DO NOTHING`, ...values);
  }

  void hooks.work(deliver, { concurrency: 100 });
  void deliveries.workBatch(record, { size: 500, waitMs: 1_000 });

  return {
    async configure(tenant, plan, urls) {
      await store.flush(() => hooks.tenant(tenant).set(plans[plan]));
      await db.transaction([
        ['DELETE FROM endpoints WHERE tenant = $1', tenant],
        ...[...new Set(urls)].map((url) => ['INSERT INTO endpoints VALUES ($1, $2)', tenant, url]),
      ]);
    },
    /** The order and its webhooks commit together, also while the store has no quorum. */
    async placeOrder(tenant, id) {
      const statements = [];
      for (const { url } of await db.query('SELECT url FROM endpoints WHERE tenant = $1', tenant)) {
        const row = await outbox.row(hooks, { url, event: { order: id } }, { tenant, group: url });
        const insert = 'INSERT INTO outbox (id, tenant, body) VALUES ($1, $2, $3)';
        statements.push([insert, row.id, row.tenant, row.body]);
      }
      await db.transaction([...statements, ['INSERT INTO orders VALUES ($1, $2)', tenant, id]]);
      outbox.wake();
    },
    pause: (tenant) => store.flush(() => hooks.tenant(tenant).pause()),
    resume: (tenant) => store.flush(() => hooks.tenant(tenant).resume()),
    async status(tenant) {
      const { size, paused, limits } = await hooks.tenant(tenant).get();
      const [{ n }] = await db.query('SELECT count(*) n FROM deliveries WHERE tenant = $1', tenant);
      return { backlog: size, paused, limits, delivered: Number(n) };
    },
  };
}
