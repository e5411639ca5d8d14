/** A request that is in flight ends when `authorize` withdraws its rights. */
import { once } from 'node:events';
import http from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { expect, onTestFinished, test, vi } from 'vitest';
import { consoleListener, type Rights } from '../../src/console.ts';
import { temporaryDirectory } from '../../src/platform/files/temporary-directory.ts';
import { openStore } from '../../src/store.ts';
import { until } from '../processes/waiting.ts';

async function mounted(call: string) {
  const directory = await temporaryDirectory();
  const store = await openStore({ name: 'a', dataDir: directory.path });
  const authorize = vi.fn((): Rights => 'write');
  const listener = consoleListener({ store, authorize });
  const server = http.createServer(listener).listen(0, '127.0.0.1');
  onTestFinished(async () => {
    listener.close();
    server.close().closeAllConnections();
    await store.close();
    await directory.remove();
  });
  await once(server, 'listening');
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/api/${call}`;
  const request = http.request(url, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
  });
  // A reset connection is reported on the request too, even after its response has begun.
  request.on('error', () => {});
  const send = async (fields: object): Promise<http.IncomingMessage> =>
    (await once(request.end(JSON.stringify(fields)), 'response'))[0];
  return { store, authorize, request, send };
}

test("a write is rejected if the user loses write access between the request's headers and its body", async () => {
  const { store, authorize, request, send } = await mounted('put');
  request.flushHeaders();
  await until('the first check', () => authorize.mock.calls.length > 0);
  authorize.mockReturnValue('read');
  const response = await send({ key: btoa('k'), value: btoa('v'), modRevision: 0 });
  expect(response.statusCode).toBe(403);
  expect(await store.get('k')).toBeUndefined();
});

test('a snapshot download is aborted if the user loses the right to it while it is in progress', async () => {
  const { store, authorize, send } = await mounted('snapshot');
  // More than the sockets can buffer.
  for (let at = 0; at < 32; at++) await store.put(`k${at}`, 'x'.repeat(1e6));
  const response = await send({});
  authorize.mockReturnValue('read');
  const dueMs = performance.now() + 1_100;
  await until('the next check to be due', () => performance.now() > dueMs);
  await expect(text(response)).rejects.toThrow();
});
