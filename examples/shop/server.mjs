/** One instance of the shop. All instances run this file, and together they hold the store. */
import { fileURLToPath } from 'node:url';
import express from 'express';
import { consoleListener } from 'quorate/console';
import { openStore } from 'quorate/store';
import { streamTopic } from './live-updates.mjs';
import { fulfilOrder } from './orders.mjs';

const prices = new Map([
  ['coffee', 1400],
  ['grinder', 4900],
  ['espresso-machine', 129_000],
]);

const instance = process.env.INSTANCE;
const store = await openStore({
  name: instance,
  // Every instance starts with an empty directory, and loses it when it exits.
  dataDir: process.env.DATA_DIR,
  // A shared directory. Across machines, use 's3://my-bucket/shop' and add a `secret`.
  cluster: { bucket: process.env.BUCKET },
  // How long the cluster waits before it reassigns the orders of a dead instance.
  sessionTtlMs: 4000,
});
const orders = store.workflow('orders');
const updates = store.topic('order-updates');
const dashboard = consoleListener({
  store,
  // The demo only listens on loopback. In production, check the user's session here.
  authorize: () => 'write',
});

const app = express();
app.use(express.static(fileURLToPath(new URL('public', import.meta.url))));
app.use('/console', dashboard);
app.get('/updates', streamTopic(updates));
app.post('/orders', express.json(), async (request, response) => {
  const { id, product } = request.body ?? {};
  if (typeof id !== 'string' || !/^[\w-]{1,64}$/.test(id) || !prices.has(product)) {
    return response.status(400).json({ error: 'An order needs an id and a known product.' });
  }
  // The limit holds across all instances.
  const limit = await store.limit(`orders/${request.ip}`, { points: 5, perMs: 30_000 });
  if (!limit.allowed) {
    const seconds = Math.ceil(limit.retryAfterMs / 1000);
    response.set('retry-after', String(seconds));
    return response.status(429).json({ error: `Rate limit reached. Try again in ${seconds} s.` });
  }
  // The client chooses the id, so repeating a request does not create a second order.
  await orders.push({ product, cents: prices.get(product) }, { id });
  return response.status(202).json({ id });
});

const server = app.listen(Number(process.env.PORT), '127.0.0.1', (error) => {
  if (error) throw error;
  process.send?.(server.address().port);
});

store.schedule('sales-report', '* * * * *', async ({ writes }) => {
  const { completed } = await orders.counts();
  writes.put('reports/sales', `${completed} orders shipped`);
});

// Closing the store hands unfinished orders to the other instances and ends the worker. It also
// passes this instance's Raft vote to another one. The last instance saves everything in the
// bucket.
for (const event of ['SIGINT', 'SIGTERM', 'disconnect']) process.on(event, () => store.close());
await orders.work((order, run) => fulfilOrder(order, run, { instance, updates }), {
  concurrency: 5,
});

dashboard.close();
server.close();
server.closeAllConnections();
await store.close();
if (process.connected) process.disconnect();
