/** PM2 in cluster mode: `pm2 reload` replaces the workers without failing a request. */
import { createServer } from 'node:http';
import { openStore } from 'quorate/store';

const peers = (process.env.PEER_PORTS ?? '7401,7402,7403')
  .split(',')
  .map((port, at) => ({ name: `worker-${at}`, address: `127.0.0.1:${port}` }));
const name = `worker-${process.env.NODE_APP_INSTANCE}`;

// Not awaited: the old worker holds the data directory, and PM2 stops it only once this one
// listens.
const opening = openStore({ name, dataDir: `./data/${name}`, peers });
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
