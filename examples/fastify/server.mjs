/** Fastify: an order gets one receipt, no matter how often or to which instance it is sent. */
import Fastify from 'fastify';
import { openStore } from 'quorate/store';

const store = await openStore({
  dataDir: process.env.DATA_DIR ?? './data',
  cluster: { bucket: process.env.STORE_BUCKET ?? './bucket' },
  ...JSON.parse(process.env.FLEET ?? '{}'),
});

/** Replace this stub with a call to your payment provider. */
async function chargeAtBank(order, { idempotencyKey }) {
  console.log(`charging order ${order} with idempotency key ${idempotencyKey}`);
}

const app = Fastify();
app.addHook('onRequest', async (request, reply) => {
  const limit = { points: 100, perMs: 60_000 };
  const { allowed, retryAfterMs } = await store.limit(`ip/${request.ip}`, limit);
  if (allowed) return;
  reply.header('retry-after', Math.ceil(retryAfterMs / 1000));
  return reply.code(429).send({ error: 'too many requests' });
});
app.addHook('onClose', () => store.close());

app.post('/orders/:id/charge', ({ params: { id } }) =>
  store.once(`charge/${id}`, async () => {
    // After a crash here the handler runs again. The key lets the bank recognize the repeat.
    await chargeAtBank(id, { idempotencyKey: `charge/${id}` });
    const receipt = await store.counter('receipts').add();
    return { order: id, receipt };
  }),
);

await app.listen({ port: Number(process.env.PORT ?? 3000), host: process.env.HOST ?? '127.0.0.1' });
console.log(`listening on port ${app.server.address().port}`);
for (const signal of ['SIGTERM', 'SIGINT']) process.once(signal, () => void app.close());
// If the store closes by itself, exit, so that the platform restarts the process.
await store.closed;
if (app.server.listening) process.exit(1);
