/** Runs the shop's instances behind the gateway until Ctrl-C, then deletes their data. */
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { gateway } from './gateway.mjs';
import { Platform } from './platform.mjs';

/** @param {string | undefined} port by default 3000, or a free one if that is taken */
export async function runDemo(port) {
  const interrupted = new Promise((resolve) => {
    for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, resolve);
  });
  const server = createServer();
  const url = await listen(server, port);
  const data = mkdtempSync(join(tmpdir(), 'quorate-demo-'));
  const env = { BUCKET: join(data, 'bucket'), BANK_URL: `${url}/demo/bank` };
  const platform = new Platform({ data, env });
  server.on('request', gateway(platform));
  try {
    mkdirSync(env.BUCKET);
    console.log('Starting three instances…');
    const started = platform.start(3);
    await Promise.race([interrupted, started.then(() => console.log(instructions(url, data)))]);
    await interrupted;
  } finally {
    console.log('Stopping…');
    await platform.close();
    server.close();
    server.closeAllConnections();
    rmSync(data, { recursive: true, force: true, maxRetries: 3 });
  }
}

/**
 * @param {import('node:http').Server} server
 * @param {string | undefined} port
 * @returns {Promise<string>} the URL
 */
async function listen(server, port) {
  try {
    await once(server.listen(Number(port ?? 3000), '127.0.0.1'), 'listening');
  } catch (error) {
    if (port === undefined) return listen(server, '0');
    const { code } = /** @type {NodeJS.ErrnoException} */ (error);
    const advice = 'Choose another one up to 65535, or --port 0 for any free port.';
    throw new Error(`The demo cannot listen on port "${port}" (${code}). ${advice}`, {
      cause: error,
    });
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

Place an order, then kill the instance that is packing it, deploy, scale, or restart everything.
Ctrl-C stops the demo and deletes its data.`;
}
