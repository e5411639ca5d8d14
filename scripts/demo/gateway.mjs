/** Everything around the demo shop: a load balancer, a fake bank and the kill switch. */
import { request as httpRequest } from 'node:http';
import { pipeline } from 'node:stream';
import express from 'express';

/** @typedef {readonly import('./instance.mjs').Instance[]} Instances */

const cardLimitCents = 100_000;

/** @param {Instances} instances */
export function gateway(instances) {
  /** @type {Map<string | undefined, { order: string, receipt: string }>} by idempotency key */
  const charges = new Map();
  const app = express();
  app.use('/demo', express.json());

  app.post('/demo/bank/charges', (request, response) => {
    const { order, cents } = request.body;
    if (cents > cardLimitCents) return response.json({ approved: false, reason: 'over the limit' });
    const key = request.get('idempotency-key');
    const charge = charges.get(key) ?? { order, receipt: `receipt-${charges.size + 1}` };
    charges.set(key, charge);
    return response.json({ approved: true, receipt: charge.receipt });
  });

  app.get('/demo/status', (_request, response) => {
    response.json({ instances, charges: [...charges.values()] });
  });

  app.post('/demo/kill', (request, response) => {
    const instance = instances.find(({ name }) => name === request.body?.instance);
    if (instance === undefined) return response.status(404).json({ error: 'No such instance.' });
    if (instances.some(({ state }) => state !== 'up')) {
      return response
        .status(409)
        .json({ error: 'Two instances must stay up. Wait for the restart.' });
    }
    instance.kill();
    return response.json({});
  });

  return app.use(roundRobin(instances));
}

/**
 * @param {Instances} instances
 * @returns {import('node:http').RequestListener}
 */
function roundRobin(instances) {
  let turn = 0;
  return (request, response) => {
    // EventSource reconnects after a dropped connection, but not after an error status.
    const drop = () => void response.destroy();
    const live = instances.filter(({ state }) => state === 'up');
    const port = live[turn++ % live.length]?.port;
    if (port === undefined) return drop();
    const { method, url: path, headers } = request;
    const upstream = httpRequest({ host: '127.0.0.1', port, method, path, headers }, (reply) => {
      response.writeHead(reply.statusCode ?? 502, reply.headers);
      pipeline(reply, response, (error) => error && drop());
    });
    request.pipe(upstream).on('error', drop);
  };
}
