/** Express: sessions and rate limits that are shared by all instances. */
import express from 'express';
import { rateLimit } from 'express-rate-limit';
import session from 'express-session';
import { RateLimitStore } from 'quorate/express-rate-limit';
import { localSessions } from 'quorate/express-session';
import { runService } from 'quorate/service';

const options = {
  port: process.env.PORT ?? 3000,
  host: process.env.HOST,
  store: {
    dataDir: process.env.DATA_DIR ?? './data',
    cluster: { bucket: process.env.STORE_BUCKET ?? './bucket', recover: 'auto' },
    ...JSON.parse(process.env.FLEET ?? '{}'),
  },
};

await runService(options, ({ store, server }) => {
  const app = express();
  // Both answer inside this process, so pages that only read stay up while the store is down.
  app.use(
    rateLimit({ limit: 100, windowMs: 60_000, store: new RateLimitStore(store, { local: true }) }),
  );
  app.use(
    localSessions(session, store, {
      // The longest that a revoked session can still be read.
      staleMs: 60_000,
      secret: process.env.SESSION_SECRET ?? 'for this machine only',
      resave: false,
      saveUninitialized: false,
    }),
  );
  app.get('/', (request, response) => {
    request.session.visits = (request.session.visits ?? 0) + 1;
    response.send(`visits: ${request.session.visits}\n`);
  });
  app.get('/visits', (request, response) => response.json(request.session.visits ?? 0));

  store.schedule('tidy up', '0 3 * * *', () => console.log('on one instance, each night'));

  console.log(`listening on port ${server.address().port}`);
  return app;
});
