/** Fastify: an order gets one receipt, no matter how often or to which instance it is sent. */
import cookie from '@fastify/cookie';
import session from '@fastify/session';
import websocket from '@fastify/websocket';
import Fastify from 'fastify';
import { localSessions } from 'quorate/express-session';
import { runService } from 'quorate/service';

const options = {
  port: process.env.PORT ?? 3000,
  host: process.env.HOST ?? '127.0.0.1',
  store: {
    dataDir: process.env.DATA_DIR ?? './data',
    cluster: { bucket: process.env.STORE_BUCKET ?? './bucket', recover: 'auto' },
    ...JSON.parse(process.env.FLEET ?? '{}'),
  },
};

/** Replace this stub with a call to your payment provider. */
async function chargeAtBank(order, { idempotencyKey }) {
  console.log(`charging order ${order} with idempotency key ${idempotencyKey}`);
}

await runService(options, async ({ store, server, onClose }) => {
  // With the service's server, plugins such as @fastify/websocket get its connections.
  const app = Fastify({ serverFactory: () => server });
  onClose(() => app.close());
  // The limiter and the sessions answer inside this process, also while the store is down.
  const visitors = store.limiter('visitors', { points: 100, perMs: 60_000 });
  app.addHook('onRequest', async (request, reply) => {
    const { allowed, retryAfterMs } = await visitors.take(request.ip);
    if (allowed) return;
    reply.header('retry-after', Math.ceil(retryAfterMs / 1000));
    return reply.code(429).send({ error: 'too many requests' });
  });
  await app.register(websocket);
  await app.register(cookie);
  await app.register(
    localSessions(session, store, {
      // The longest that a revoked session can still be read.
      staleMs: 60_000,
      secret: process.env.SESSION_SECRET ?? 'a secret for use on this machine only',
      cookie: { secure: 'auto' },
      saveUninitialized: false,
    }),
  );

  app.get('/echo', { websocket: true }, (socket) => {
    socket.on('message', (message) => socket.send(message));
  });
  app.get('/orders/last', async (request) => ({ order: request.session.lastOrder ?? null }));
  app.post('/orders/:id/charge', (request) => {
    const { id } = request.params;
    request.session.lastOrder = id;
    return store.once(`charge/${id}`, async () => {
      // After a crash here the handler runs again. The key lets the bank recognize the repeat.
      await chargeAtBank(id, { idempotencyKey: `charge/${id}` });
      const receipt = await store.counter('receipts').add();
      return { order: id, receipt };
    });
  });

  await app.ready();
  console.log(`listening on port ${server.address().port}`);
  return app.routing;
});
