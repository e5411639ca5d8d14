/** PM2 in cluster mode: `pm2 reload` replaces the workers without failing a request. */
import { createServer } from 'node:http';
import { openStore } from 'quorate/store';

// The workers share the directory. One runs the member, and another takes over when it exits.
const opening = openStore({ dataDir: './data', cluster: { bucket: './bucket' } });
opening.catch((error) => {
  console.error(error);
  process.exit(1);
});

const server = createServer(async (_request, response) => {
  try {
    const store = await opening;
    response.end(`visits: ${await store.counter('visits').add()}\n`);
  } catch (error) {
    console.error(error);
    response.writeHead(503).end();
  }
});
server.listen(Number(process.env.PORT ?? 3000), process.env.HOST);

process.once('SIGINT', () => {
  server.close(async () => {
    await (await opening).close();
    process.exit(0);
  });
});
// If the store closes by itself, exit, so that PM2 restarts the worker.
void opening.then(async (store) => {
  await store.closed;
  if (server.listening) process.exit(1);
});
