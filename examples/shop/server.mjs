/** One instance of the shop. All instances run this file, and together they hold the store. */
import { fileURLToPath } from 'node:url';
import express from 'express';
import { rateLimit } from 'express-rate-limit';
import session from 'express-session';
import { consoleListener } from 'quorate/console';
import { RateLimitStore } from 'quorate/express-rate-limit';
import { localSessions } from 'quorate/express-session';
import { runService } from 'quorate/service';
import { json } from 'quorate/store';
import { streamChannel, streamQuery, streamTopic } from './live-updates.mjs';
import { fulfilOrder, undoOrder } from './orders.mjs';
import { products, stockMachine } from './stock.mjs';

const instance = process.env.INSTANCE;
// The demo stops an instance by closing its IPC channel, which works on Windows too.
const disconnected = new AbortController();
process.once('disconnect', () => disconnected.abort());

const options = {
  port: process.env.PORT,
  host: '127.0.0.1',
  // After this time, a stopping instance hands its unfinished orders to the others.
  drainMs: 1000,
  store: {
    name: instance,
    // Every instance starts with an empty directory, and loses it when it exits.
    dataDir: process.env.DATA_DIR,
    // A shared directory. Across machines, use 's3://my-bucket/shop' and add a `secret`.
    // If most instances die at once, `recover` restores the store from there.
    cluster: { bucket: process.env.BUCKET, recover: 'auto' },
    // How long the cluster waits before it reassigns the orders of a dead instance.
    sessionTtlMs: 4000,
    signal: disconnected.signal,
  },
};

let port;
await runService(options, async ({ store, server, onClose }) => {
  const orders = store.workflow('orders');
  const updates = store.topic('order-updates');
  const stock = await store.machine('stock', stockMachine(orders, updates));
  // Missing one of these does no harm, so they are not stored.
  const glances = store.channel('glances');
  const reports = store.cache('reports', json(), { ttlMs: 600_000, staleMs: 60_000 });
  const dashboard = consoleListener({
    store,
    // The demo only listens on loopback. In production, check the user's session here.
    authorize: () => 'write',
  });
  onClose(() => dashboard.close());

  const app = express();
  app.use(express.static(fileURLToPath(new URL('public', import.meta.url))));
  app.use('/console', dashboard);
  app.get('/updates', streamTopic(updates));
  app.get('/glances', streamChannel(glances));
  app.get('/stock', streamQuery(stock, 'left'));

  // The rate limit, the sessions and the cache answer inside this process, also during an election.
  app.use(
    rateLimit({ limit: 1000, windowMs: 60_000, store: new RateLimitStore(store, { local: true }) }),
  );
  app.use(
    localSessions(session, store, {
      secret: process.env.SESSION_SECRET ?? 'for this machine only',
      resave: false,
      saveUninitialized: false,
      staleMs: 60_000,
    }),
  );
  app.get('/summary', async (request, response) => {
    const sales = await reports.getOrSet(
      'sales',
      async ({ signal }) => (await store.get('reports/sales', { signal })) ?? 'none yet',
    );
    response.json({ sales, lastProduct: request.session.lastProduct ?? 'none' });
  });
  app.post('/glances', express.json(), async (request, response) => {
    if (products.has(request.body?.product)) await glances.publish(request.body.product);
    response.sendStatus(204);
  });
  app.post('/orders', express.json(), async (request, response) => {
    const { id, product } = request.body ?? {};
    if (typeof id !== 'string' || !/^[\w-]{1,64}$/.test(id) || !products.has(product)) {
      return response.status(400).json({ error: 'An order needs an id and a known product.' });
    }
    // Unlike the local one, this limit is exact across all instances.
    const limit = await store.limit(`orders/${request.ip}`, { points: 5, perMs: 30_000 });
    if (!limit.allowed) {
      const seconds = Math.ceil(limit.retryAfterMs / 1000);
      response.set('retry-after', String(seconds));
      return response.status(429).json({ error: `Rate limit reached. Try again in ${seconds} s.` });
    }
    try {
      // Once it is flushed to the bucket, the order survives the loss of every instance.
      await store.flush(() => stock.commands.reserve({ id, product }));
    } catch (error) {
      if (error.code !== 'sold-out') throw error;
      return response.status(409).json({ error: error.message });
    }
    request.session.lastProduct = product;
    return response.status(202).json({ id });
  });

  // A few orders to look at. Their ids are fixed, so only the first instance ever creates them.
  for (const product of products.keys())
    await stock.commands.reserve({ id: `sample-${product}`, product });

  store.schedule('sales-report', '* * * * *', async () => {
    const { completed } = await orders.counts();
    await store.put('reports/sales', `${completed} orders shipped`);
    await reports.invalidate({ keys: ['sales'] });
  });

  void orders.work((order, run) => fulfilOrder(order, run, { instance, updates, stock }), {
    concurrency: 5,
    onCancelled: (item, run) => undoOrder(item, run, { instance, updates, stock }),
  });

  port = server.address().port;
  return app;
});
process.send?.(port);
