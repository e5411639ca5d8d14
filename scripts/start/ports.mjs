/** Picks a local cluster's ports: those of its last run, the defaults, or free ones. */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { join } from 'node:path';

/**
 * @typedef {{ raft: number, api: number }} MemberPorts
 */

/**
 * The default ports of each program.
 * @type {Record<string, MemberPorts[]>}
 */
const defaultPorts = {
  'kv-rest': [1, 2, 3].map((n) => ({ raft: 8080 + n, api: 9090 + n })),
  counters: [1, 2, 3].map((n) => ({ raft: 8180 + n, api: 9190 + n })),
  'raft-kv': [1, 2, 3].map((n) => ({ raft: 3330 + n, api: 4330 + n })),
  demo: [1, 2, 3].map((n) => ({ raft: 7500 + n, api: 3000 + n })),
  server: [2, 22, 32].map((n) => ({ raft: 1000 * n + 380, api: 1000 * n + 379 })),
};

/**
 * The ports of the three members whose data is in `folder`. Members remember each other's
 * addresses, so the ports are saved with the data.
 * @param {string} folder
 * @param {string} program
 * @returns {Promise<MemberPorts[]>}
 */
export async function choosePorts(folder, program) {
  const defaults = defaultPorts[program] ?? [];
  const path = join(folder, 'ports.json');
  if (existsSync(path)) {
    /** @type {MemberPorts[]} */
    const saved = JSON.parse(readFileSync(path, 'utf8'));
    const busy = await firstBusy(saved);
    if (busy === undefined) return saved;
    throw new Error(
      `The cluster in ${folder} uses port ${busy}, which is already in use. It may still ` +
        `be running. To start a second cluster: npm start -- ${program} --data DIR`,
    );
  }
  const chosen =
    (await firstBusy(defaults)) === undefined ? defaults : await freePortsNear(defaults);
  writeFileSync(path, `${JSON.stringify(chosen)}\n`);
  return chosen;
}

/** @param {MemberPorts[]} ports */
async function firstBusy(ports) {
  for (const port of ports.flatMap(({ raft, api }) => [raft, api])) {
    if (!(await isFree(port))) return port;
  }
  return undefined;
}

/**
 * Finds free ports at a random offset from the defaults, so concurrent starts rarely collide. They
 * stay below the ephemeral range, which the OS could hand out while the cluster is stopped.
 * @param {MemberPorts[]} defaults
 * @returns {Promise<MemberPorts[]>}
 */
async function freePortsNear(defaults) {
  const stepCount = 37;
  const first = Math.floor(Math.random() * stepCount);
  for (let n = 0; n < stepCount; n++) {
    const step = 10 * (1 + ((first + n) % stepCount));
    const ports = defaults.map(({ raft, api }) => ({ raft: raft + step, api: api + step }));
    if ((await firstBusy(ports)) === undefined) return ports;
  }
  throw new Error(`All ports near ${defaults.map(({ api }) => api).join(', ')} are in use`);
}

/**
 * @param {number} port
 * @returns {Promise<boolean>}
 */
function isFree(port) {
  return new Promise((resolve) => {
    const server = createServer();
    server.once('error', () => resolve(false));
    server.listen(port, '127.0.0.1', () => server.close(() => resolve(true)));
  });
}
