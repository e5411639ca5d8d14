/** Starts one replica of the chat. Replace `mockModel()` by a provider's model. */
import { readFileSync } from 'node:fs';
import { getRequestListener } from '@hono/node-server';
import { runService } from 'quorate/service';
import { chat } from './chat.mjs';
import { mockModel } from './mock-model.mjs';

const options = {
  port: process.env.PORT ?? 3000,
  host: process.env.HOST ?? '127.0.0.1',
  store: {
    dataDir: process.env.DATA_DIR ?? './data',
    cluster: { bucket: process.env.STORE_BUCKET ?? './bucket', recover: 'auto' },
    ...JSON.parse(process.env.FLEET ?? '{}'),
  },
};
const page = readFileSync(new URL('index.html', import.meta.url), 'utf8');

await runService(options, async ({ store, server }) => {
  const app = await chat(store, mockModel());
  app.get('/', (c) => c.html(page));
  console.log(`listening on port ${server.address().port}`);
  return getRequestListener(app.fetch);
});
