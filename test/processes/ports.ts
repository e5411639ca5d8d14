/**
 * Allocates ports for programs that restart on the same port.
 *
 * The OS assigns ephemeral ports to outgoing connections, and could reuse one while the program is
 * down. So these ports are below the ephemeral range. Each test process reserves a block of them
 * for its lifetime by listening on the block's first port.
 */
import { createSocket } from 'node:dgram';
import { createServer } from 'node:net';

const rangeStart = 10_240;
/** The start of Linux's ephemeral range. Other systems start higher. */
const rangeEnd = 32_768;
const blockSize = 64;

/** The unused ports of this process's block, shared by all test files in the process. */
const shared = globalThis as { quorateTestPorts?: number[] | undefined };

/** Returns distinct free loopback ports. */
export async function freePorts(count: number): Promise<number[]> {
  const ports: number[] = [];
  while (ports.length < count) ports.push(await freePort());
  return ports;
}

/** A port that is free for UDP and TCP on this address. */
export async function freePort(host = '127.0.0.1'): Promise<number> {
  for (;;) {
    shared.quorateTestPorts ??= await claimBlock();
    const port = shared.quorateTestPorts.pop();
    if (port === undefined) shared.quorateTestPorts = undefined;
    else if ((await isFreeForTcp(port, host)) && (await isFreeForUdp(port, host))) return port;
  }
}

async function claimBlock(): Promise<number[]> {
  const blocks = Math.floor((rangeEnd - rangeStart) / blockSize);
  const from = process.pid % blocks;
  for (let n = 0; n < blocks; n++) {
    const first = rangeStart + ((from + n) % blocks) * blockSize;
    const guard = createServer();
    if (!(await listens(guard, first, '127.0.0.1'))) continue;
    guard.unref();
    return Array.from({ length: blockSize - 1 }, (_, i) => first + blockSize - 1 - i);
  }
  throw new Error(`no block of ports is free in ${rangeStart} … ${rangeEnd}`);
}

async function isFreeForTcp(port: number, host: string): Promise<boolean> {
  const server = createServer();
  const isFree = await listens(server, port, host);
  if (isFree) await new Promise((resolve) => server.close(resolve));
  return isFree;
}

function listens(server: ReturnType<typeof createServer>, port: number, host: string) {
  return new Promise<boolean>((resolve) => {
    server.once('error', () => resolve(false));
    server.listen(port, host, () => resolve(true));
  });
}

async function isFreeForUdp(port: number, host: string): Promise<boolean> {
  const socket = createSocket('udp4');
  const isFree = await new Promise<boolean>((resolve) => {
    socket.once('error', () => resolve(false));
    socket.bind(port, host, () => resolve(true));
  });
  socket.close();
  return isFree;
}
