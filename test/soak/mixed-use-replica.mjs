/** A replica of the application in `mixed-use.soak.test.ts`, written and configured as the guides do. */
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import express from 'express';
import session from 'express-session';
import { localSessions } from 'quorate/express-session';
import { runService } from 'quorate/service';
import { eventStream, json, machine, map } from 'quorate/store';
import { liveHeapBytes } from './live-heap.mjs';
import { startEvents } from './mixed-use-events.mjs';

const [dataDir = '', bucket = '', database = ''] = process.argv.slice(2);
/** @type {import('quorate/service').ServiceOptions} */
const options = {
  port: 0,
  host: '127.0.0.1',
  store: { dataDir, cluster: { bucket, recover: 'auto' } },
};

await runService(options, async ({ store, server }) => {
  const requests = store.limiter('requests', { points: 1_000, perMs: 60_000 });
  const prices = store.cache('prices', json(), { ttlMs: 600_000, staleMs: 60_000 });
  const done = store.keyspace('done/', json());
  const receipts = store.queue('receipts', json());
  const orders = store.workflow('orders');
  const pages = store.sharedCache('pages', json(), { bytesMax: 4 * 2 ** 20, readLeases: true });
  const answers = store.queue('answers', json(), { output: json() });
  const reminders = store.queue('reminders', json());
  const till = await store.machine(
    'till',
    machine({
      state: { payments: map(), count: 0 },
      commands: {
        pay(state, /** @type {{ id: string, cents: number }} */ { id, cents }, { writes }) {
          state.payments.set(id, cents);
          state.count += 1;
          writes.push(receipts, id);
        },
      },
      queries: {
        all: ({ payments, count }) => ({ payments: [...payments.keys()], count }),
        count: ({ count }) => count,
      },
    }),
  );

  void receipts.work((id, { writes }) => writes.put(`done/${id}`, 'true'));
  void reminders.work((user, { writes }) => writes.put(`done/reminded-${user}`, 'true'));
  void answers.work(
    async (words, { output }) => {
      for (const word of Object(words)) await Promise.all([output.write(word), sleep(20)]);
    },
    { concurrency: 8 },
  );
  const viewed = Array.from({ length: 20 }, () => 0);
  for (const viewer of viewed.keys())
    void (async () => {
      for await (const count of till.live.count()) viewed[viewer] = count;
    })();
  void orders.work(
    async (id, run) => {
      await run.step('charge', (step) => `receipt ${step.id}`);
      await run.sleep('pack', 2_000);
      await run.step('ship', () => `shipped ${id}`);
      run.writes.put(`done/${id}`, 'true');
    },
    { concurrency: 4 },
  );
  store.schedule('report', '* * * * *', ({ time, writes }) =>
    writes.put('reported', time.toISOString()),
  );
  const events = startEvents(store, database);

  const app = express();
  app.get('/memory', (_request, response) => {
    const kibibytes = /^RssAnon:\s*(\d+)/m.exec(readFileSync('/proc/self/status', 'utf8'))?.[1];
    response.json({ anonymous: Number(kibibytes) * 1024, ...process.memoryUsage() });
  });
  app.get('/live-heap', async (_request, response) => response.json(await liveHeapBytes()));
  app.get('/unfinished', async (_request, response) =>
    response.json(
      (await receipts.size()) +
        (await orders.size()) +
        (await answers.size()) +
        (await events.unfinished()),
    ),
  );
  app.get('/books', async (_request, response) => {
    const finished = [];
    for await (const { key } of done.entries()) finished.push(key);
    const reminded = [];
    for await (const { id } of reminders.schedules.list()) reminded.push(id);
    response.json({ ...(await till.queries.all()), ...events.books(), finished, reminded, viewed });
  });

  app.get('/answers/:id', (request, response) =>
    eventStream(answers.output(request.params.id), request, response),
  );

  app.use(async (request, response, next) => {
    const { allowed } = await requests.take(`${request.get('x-user')}`);
    if (allowed) next();
    else response.sendStatus(429);
  });
  app.use(
    localSessions(session, store, {
      secret: 'for this test only',
      resave: false,
      saveUninitialized: false,
      staleMs: 60_000,
    }),
  );
  app.get('/cart', async (request, response) => {
    const { cart = null } = Object(request.session);
    const page = Object(await pages.get(`${request.get('x-user')}`)).cart;
    response.json({ cart, page, cents: await prices.getOrSet(`${cart % 50}`, async () => 400) });
  });
  app.put('/cart/:number', async (request, response) => {
    const [user, cart] = [`${request.get('x-user')}`, Number(request.params.number)];
    Object.assign(request.session, { cart });
    await pages.set(user, { cart, html: 'x'.repeat(30_000) }, { ttlMs: 600_000 });
    await reminders.schedules.put(user, user, { everyMs: 60_000 });
    response.json(null);
  });
  app.put('/payments/:id', async ({ params: { id } }, response) => {
    await till.commands.pay({ id, cents: 400 }, { idempotencyKey: id });
    response.json(null);
  });
  app.put('/answers/:id', async ({ params: { id }, query }, response) => {
    await answers.push(`${query.words}`.split(','), { id });
    response.json(null);
  });
  app.put('/events/:id', async (request, response) => {
    const ending = request.query.ending === 'ROLLBACK' ? 'ROLLBACK' : 'COMMIT';
    await events.add(request.params.id, `${request.get('x-user')}`, ending);
    response.json(null);
  });
  app.put('/orders/:id', async ({ params: { id } }, response) => {
    await store.flush(() => orders.push(id, { id }));
    response.json(null);
  });

  console.log(`listening on ${Object(server.address()).port}`);
  return app;
});
