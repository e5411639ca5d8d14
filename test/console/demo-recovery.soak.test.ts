/** The demo recovers from its bucket by itself. Each case waits out the shop's 30 s lease. */
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { gateway } from '../../scripts/demo/gateway.mjs';
import { Platform } from '../../scripts/demo/platform.mjs';
import { untilFaultTolerant } from '../package/fault-tolerance.ts';
import { patienceMs, until } from '../processes/waiting.ts';

/** Runs the platform in this process, because the demo's buttons refuse to kill a majority. */
async function startDemo() {
  const server = createServer();
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const data = mkdtempSync(join(tmpdir(), 'quorate-demo-'));
  const env = { BUCKET: join(data, 'bucket'), BANK_URL: `${url}/demo/bank` };
  const platform = new Platform({ data, env });
  server.on('request', gateway(platform));
  onTestFinished(async () => {
    await platform.close();
    server.close();
    server.closeAllConnections();
    rmSync(data, { recursive: true, force: true, maxRetries: 3 });
  });
  await platform.start(3);
  await untilFaultTolerant(env.BUCKET);
  return { platform, url };
}

function post(url: string, body: object): Promise<Response> {
  const headers = { 'content-type': 'application/json' };
  return fetch(url, { method: 'POST', headers, body: JSON.stringify(body) });
}

test.each([2, 3])(
  'the demo completes an order and charges it once after %i of its 3 instances are killed',
  { timeout: 6 * patienceMs },
  async (count) => {
    const { platform, url } = await startDemo();
    // The demo also places sample orders.
    const charged = async () => {
      const response = await fetch(`${url}/demo/status`);
      const { charges } = (await response.json()) as { charges: { order: string }[] };
      return charges.map(({ order }) => order);
    };
    expect((await post(`${url}/orders`, { id: 'first', product: 'coffee' })).status).toBe(202);
    await until('the charge', async () => (await charged()).includes('first'));

    for (const instance of platform.instances.slice(0, count)) instance.kill();
    const isIdle = () => platform.obstacle('deploy') === undefined;
    await until('the buttons to work again', isIdle, 3 * patienceMs);
    expect(platform.instances).toHaveLength(3);

    await until('the order to complete', async () => {
      const response = await post(`${url}/console/api/queue-item`, {
        queue: 'orders',
        id: 'first',
      });
      return ((await response.json()) as { state?: string } | null)?.state === 'completed';
    });
    const orders = await charged();
    expect(orders).toContain('first');
    expect(orders).toEqual([...new Set(orders)]);
  },
);
