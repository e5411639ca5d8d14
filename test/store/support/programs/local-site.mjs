/** One replica of a site with local sessions and a local rate limit. Its arguments are a folder and a name. */
import { join } from 'node:path';
import { promisify } from 'node:util';
import express from 'express';
import { rateLimit } from 'express-rate-limit';
import session from 'express-session';
import { RateLimitStore } from 'quorate/express-rate-limit';
import { localSessions } from 'quorate/express-session';
import { openStore } from 'quorate/store';

const [folder = '', name = '', staleMs] = process.argv.slice(2);
const cluster = { bucket: join(folder, 'bucket'), failAfterMs: 60_000 };
const store = await openStore({ name, dataDir: join(folder, name), cluster, timeoutMs: 60_000 });
const options = { secret: 'test', resave: false, saveUninitialized: false, timeoutMs: 60_000 };

const app = express();
app.get('/status', async (_, response) => {
  /** @param {string} metric */
  const read = async (metric) =>
    (await store.metricsRegistry.getSingleMetric(`quorate_local_${metric}`)?.get())?.values[0]
      ?.value;
  response.json({
    ageSeconds: await read('copy_age_seconds'),
    hits: await read('hits_total'),
    misses: await read('misses_total'),
  });
});
app.get('/ready', async (_, response) => void response.json((await store.health()).ready));
app.get('/members', async (_, response) => void response.json(await store.members()));
app.use(rateLimit({ limit: 10_000, store: new RateLimitStore(store, { local: true }) }));
app.use(localSessions(session, store, { ...options, staleMs: Number(staleMs) }));
app.get('/', (request, response) => {
  const { user = 'nobody', items = 0 } = Object(request.session);
  const buttons = ['login', 'add', 'regenerate', 'logout'].map(
    (action) => `<button formaction="/${action}">${action}</button>`,
  );
  response.set('cache-control', 'no-store');
  response.send(
    `<link rel="icon" href="data:,"><h1>${user} has ${items}</h1><form method="post">${buttons.join('')}</form>`,
  );
});
app.post('/:action', async (request, response) => {
  const { action } = request.params;
  const { items = 0 } = Object(request.session);
  if (action === 'logout') await promisify(request.session.destroy).call(request.session);
  else {
    if (action !== 'add') await promisify(request.session.regenerate).call(request.session);
    Object.assign(request.session, { user: 'ada', items: items + Number(action === 'add') });
    // A browser follows a redirect before the response has ended.
    await promisify(request.session.save).call(request.session);
  }
  response.redirect(303, `/?after=${action}`);
});
const server = app.listen(0, '127.0.0.1', () => {
  console.log(`${name} serves http://127.0.0.1:${Object(server.address()).port}`);
});
