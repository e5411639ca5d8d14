/** PM2 in cluster mode: `pm2 reload` replaces the workers without failing a request. */
import { runService } from 'quorate/service';

const options = {
  port: process.env.PORT ?? 3000,
  host: process.env.HOST,
  // The workers share the directory. One runs the member, and another takes over when it exits.
  store: { dataDir: './data', cluster: { bucket: './bucket', recover: 'manual' } },
};

await runService(options, ({ store }) => async (_request, response) => {
  response.end(`visits: ${await store.counter('visits').add()}\n`);
});
