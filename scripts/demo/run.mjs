/** Runs three shop instances behind the gateway until Ctrl-C, then deletes their data. */
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { choosePorts } from '../start/ports.mjs';
import { gateway } from './gateway.mjs';
import { Instance } from './instance.mjs';

/** @param {number | undefined} port by default 3000, or a free one if that is taken */
export async function runDemo(port) {
  const interrupted = new Promise((resolve) => {
    for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, resolve);
  });
  /** @type {Instance[]} */
  const instances = [];
  const server = createServer(gateway(instances));
  const url = await listen(server, port);
  const data = mkdtempSync(join(tmpdir(), 'quorate-demo-'));
  try {
    const members = (await choosePorts(data, 'demo')).map((ports, at) => ({
      ...ports,
      name: 'abc'.charAt(at),
    }));
    const peers = members.map(({ name, raft }) => ({ name, address: `127.0.0.1:${raft}` }));
    const env = {
      PEERS: JSON.stringify(peers),
      CLUSTER_SECRET: randomUUID(),
      BANK_URL: `${url}/demo/bank`,
    };
    instances.push(...members.map(({ name, api }) => new Instance({ name, port: api, data, env })));
    console.log('Starting three instances…');
    const started = Promise.all(instances.map((instance) => instance.start()));
    await Promise.race([interrupted, started.then(() => console.log(instructions(url, data)))]);
    await interrupted;
  } finally {
    console.log('Stopping…');
    await Promise.all(instances.map((instance) => instance.stop()));
    server.close();
    server.closeAllConnections();
    rmSync(data, { recursive: true, force: true, maxRetries: 3 });
  }
}

/**
 * @param {import('node:http').Server} server
 * @param {number | undefined} port
 * @returns {Promise<string>} the URL
 */
async function listen(server, port) {
  try {
    await once(server.listen(port ?? 3000, '127.0.0.1'), 'listening');
  } catch (error) {
    if (port !== undefined) throw error;
    return listen(server, 0);
  }
  const address = /** @type {import('node:net').AddressInfo} */ (server.address());
  return `http://127.0.0.1:${address.port}`;
}

/**
 * @param {string} url
 * @param {string} data
 */
function instructions(url, data) {
  return `
  Shop:     ${url}/
  Console:  ${url}/console/#/queues
  Source:   examples/shop
  Logs:     ${data}

Place an order, then kill the instance that is packing it.
Ctrl-C stops the demo and deletes its data.`;
}
