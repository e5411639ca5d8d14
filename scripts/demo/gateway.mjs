/**
 * Serves what the demo shop needs around it: a load balancer, a fake bank, and controls to scale,
 * deploy and crash its instances.
 */
import { request as httpRequest } from 'node:http';
import { pipeline } from 'node:stream';
import { setTimeout as delay } from 'node:timers/promises';
import express from 'express';

/** @typedef {import('./platform.mjs').Platform} Platform */

const cardLimitCents = 100_000;
const loopbackHost = /^(localhost|127\.0\.0\.1|\[::1\])(:\d+)?$/i;
const operations = /** @type {const} */ (['deploy', 'scale-up', 'scale-down', 'restart']);
const kill = /** @type {const} */ ('kill');

/** @param {Platform} platform */
export function gateway(platform) {
  /** @type {Map<string | undefined, { order: string, receipt: string }>} by idempotency key */
  const charges = new Map();
  /** @type {Set<string>} */
  const refunds = new Set();
  const app = express();
  app.use(checkHost);
  app.use('/demo', express.json());

  app.post('/demo/bank/charges', (request, response) => {
    const { order, cents } = request.body;
    if (cents > cardLimitCents) return response.json({ approved: false, reason: 'over the limit' });
    const key = request.get('idempotency-key');
    const charge = charges.get(key) ?? { order, receipt: `receipt-${charges.size + 1}` };
    charges.set(key, charge);
    return response.json({ approved: true, receipt: charge.receipt });
  });

  app.post('/demo/bank/refunds', (request, response) => {
    refunds.add(request.body.order);
    response.json({});
  });

  app.get('/demo/status', (_request, response) => {
    const { instances, activity, failure } = platform;
    response.json({
      instances: instances.map(({ name, state, port }) => ({ name, state, port })),
      activity,
      failure,
      possible: [...operations, kill].filter((each) => platform.obstacle(each) === undefined),
      charges: [...charges.values()],
      refunds: [...refunds],
    });
  });

  app.post('/demo/kill', (request, response) => {
    const instance = platform.instances.find(({ name }) => name === request.body?.instance);
    if (instance === undefined) return response.status(404).json({ error: 'No such instance.' });
    const error = platform.obstacle(kill);
    if (error !== undefined) return response.status(409).json({ error });
    instance.kill();
    return response.json({});
  });

  // To prevent CSRF, the operation is named in a JSON body, which other origins cannot send.
  app.post('/demo/operations', (request, response) => {
    const operation = operations.find((each) => each === request.body?.operation);
    if (operation === undefined) return response.status(404).json({ error: 'No such operation.' });
    const error = platform.obstacle(operation);
    if (error !== undefined) return response.status(409).json({ error });
    platform.begin(operation);
    return response.status(202).json({});
  });

  return app.use(loadBalancer(platform));
}

/**
 * Any web page can point its own name at 127.0.0.1, and would then share the controls' origin.
 *
 * @type {import('express').RequestHandler}
 */
function checkHost(request, response, next) {
  if (loopbackHost.test(request.headers.host ?? '')) return next();
  return response.status(403).json({ error: 'Open the demo as 127.0.0.1 or localhost.' });
}

/**
 * @param {Platform} platform
 * @returns {import('node:http').RequestListener}
 */
function loadBalancer(platform) {
  let turn = 0;
  const live = () => platform.instances.filter(({ state }) => state === 'up');
  return async (request, response) => {
    // Requests wait during a restart, as on platforms that scale to zero.
    while (live().length === 0 && !request.socket.destroyed) await delay(100);
    // EventSource reconnects after a dropped connection, but not after an error status.
    const drop = () => void response.destroy();
    const { method, url: path, headers } = request;
    // Route the web console to the oldest instance. A newer one may only be a client of the
    // cluster, and its console shows less.
    const port = live()[path?.startsWith('/console') ? 0 : turn++ % live().length]?.port;
    if (port === undefined || request.socket.destroyed) return drop();
    const upstream = httpRequest({ host: '127.0.0.1', port, method, path, headers }, (reply) => {
      // `pipeline` throws if its destination is closed.
      if (response.destroyed) return;
      response.writeHead(reply.statusCode ?? 502, reply.headers);
      pipeline(reply, response, (error) => error && drop());
    });
    response.once('close', () => response.writableFinished || upstream.destroy());
    request.pipe(upstream).on('error', drop);
  };
}
