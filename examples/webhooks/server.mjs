/** One replica of the webhook service. It has no authentication, so it listens on loopback. */
import { runService } from 'quorate/service';
import { openPostgres, openSqlite } from './database.mjs';
import { plans, webhooks } from './webhooks.mjs';

const options = {
  port: process.env.PORT ?? 3000,
  host: process.env.HOST ?? '127.0.0.1',
  store: {
    dataDir: process.env.DATA_DIR ?? './data',
    cluster: { bucket: process.env.STORE_BUCKET ?? './bucket', recover: 'auto' },
    ...JSON.parse(process.env.FLEET ?? '{}'),
  },
};
const isEndpoint = (url) => url.length <= 256 && /^https?:$/.test(URL.parse(url)?.protocol);

await runService(options, async ({ store, server, onClose }) => {
  const { DATABASE_URL } = process.env;
  const db = DATABASE_URL ? await openPostgres(DATABASE_URL) : openSqlite('./webhooks.db');
  onClose(() => db.close());
  const service = webhooks(store, db);

  /** Resolves to the status and the body of the response. */
  async function route({ method, url }) {
    const { pathname, searchParams: query } = new URL(url, 'http://localhost');
    const [, tenant, rest] = /^\/tenants\/([\w-]{1,64})(\/.*)?$/.exec(pathname) ?? [];
    const action = tenant && `${method} ${rest ?? '/'}`;
    const [plan, urls] = [query.get('plan') ?? 'free', query.getAll('endpoint')];
    const order = /^PUT \/orders\/([\w-]{1,64})$/.exec(action)?.[1];
    if (action === 'GET /') return [200, await service.status(tenant)];
    if (action === 'PUT /' && !(Object.hasOwn(plans, plan) && urls.every(isEndpoint)))
      return [400, { error: 'the plan must be free or pro, and each endpoint a short HTTP URL' }];
    if (action === 'PUT /') await service.configure(tenant, plan, urls);
    else if (action === 'POST /pause') await service.pause(tenant);
    else if (action === 'POST /resume') await service.resume(tenant);
    else if (order !== undefined) await service.placeOrder(tenant, order);
    else return [404, { error: 'no such route' }];
    return [200, { ok: true }];
  }

  console.log(`listening on port ${server.address().port}`);
  return async (request, response) => {
    const [status, body] = await route(request).catch((error) => {
      if (db.isDuplicate(error)) return [409, { error: 'it exists already' }];
      console.error(error);
      return [503, { error: 'try again later' }];
    });
    response.writeHead(status, { 'content-type': 'application/json' }).end(JSON.stringify(body));
  };
});
