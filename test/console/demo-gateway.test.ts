/** The demo's load balancer, in front of a stand-in for a shop instance. */
import { once } from 'node:events';
import http from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { gateway } from '../../scripts/demo/gateway.mjs';
import type { Platform } from '../../scripts/demo/platform.mjs';
import { until } from '../processes/waiting.ts';

async function listen(listener: http.RequestListener): Promise<number> {
  const server = http.createServer(listener).listen(0, '127.0.0.1');
  onTestFinished(() => server.close().closeAllConnections());
  await once(server, 'listening');
  return (server.address() as AddressInfo).port;
}

test('the gateway cancels a request whose browser leaves before the response, and keeps serving', async () => {
  const browser = new AbortController();
  let unanswered: http.ServerResponse | undefined;
  const port = await listen((request, response) => {
    if (request.url !== '/slow') return void response.end('served');
    unanswered = response;
    browser.abort();
  });
  const platform = { instances: [{ state: 'up', port }] } as Platform;
  const url = `http://127.0.0.1:${await listen(gateway(platform))}`;

  await expect(fetch(`${url}/slow`, { signal: browser.signal })).rejects.toThrow('aborted');
  await until('the instance to see the cancellation', () => unanswered?.destroyed === true);
  expect(await (await fetch(url)).text()).toBe('served');
});

test.each([
  ['LocalHost:3000', 200],
  ['127.0.0.1', 200],
  ['shop.example', 403],
  ['localhost.example:3000', 403],
])('the controls respond to the host %s with %i', async (host, status) => {
  let kills = 0;
  const platform = { instances: [{ name: 'a', kill: () => kills++ }], obstacle() {} };
  const port = await listen(gateway(platform as unknown as Platform));
  const headers = { host, 'content-type': 'application/json' };
  const target = { host: '127.0.0.1', port, method: 'POST', path: '/demo/kill', headers };
  const [response] = await once(http.request(target).end('{"instance":"a"}'), 'response');
  expect([response.statusCode, kills]).toEqual([status, status === 200 ? 1 : 0]);
});
