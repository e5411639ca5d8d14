/**
 * Socket addresses: a host and port, or a Unix socket path. A killed process leaves its socket file
 * behind, which would prevent its successor from listening.
 */
import fs from 'node:fs';
import net from 'node:net';
import { basename, dirname } from 'node:path';
import { QuorateError } from '../../base/errors.ts';
import type { Address } from '../../ports/streams.ts';
import { systemCode } from '../system-errors.ts';

/** Formats an address for messages. */
export function placeText({ host, port, path }: Address): string {
  return path ?? `${host} port ${port}`;
}

/** Converts an address to Node's socket options. */
export function placeOptions({ host, port, path }: Address) {
  return path === undefined ? { host, port } : { path };
}

/** The default name to verify. For a Unix socket it is the file name, as in etcd's clients. */
export function serverNameOf({ host, path }: Address): string {
  return path === undefined ? host : basename(path).replace(/:\d*$/, '');
}

/**
 * Removes a stale socket file.
 * @throws QuorateError if listening there is impossible: `address-in-use`, `file-not-found`,
 * `invalid-config` on Windows, or a system error
 */
export async function makeWay(path: string): Promise<void> {
  const refusal = (code: 'address-in-use' | 'file-not-found' | 'invalid-config', why: string) =>
    new QuorateError(code, `listening on ${path}: ${why}`, { details: { path } });
  if (process.platform === 'win32') {
    throw refusal('invalid-config', 'Unix domain sockets are not supported on Windows');
  }
  const found = fs.lstatSync(path, { throwIfNoEntry: false });
  if (found === undefined) {
    // Check for a missing directory here, because the system would report it as a permission error.
    if (!fs.existsSync(dirname(path)))
      throw refusal('file-not-found', 'the directory does not exist');
    return;
  }
  if (!found.isSocket()) throw refusal('address-in-use', 'the path exists and is not a socket');
  if (await isServed(path)) throw refusal('address-in-use', 'the socket is already in use');
  fs.rmSync(path, { force: true });
}

/** A socket that cannot be probed (no permission, or a full backlog) counts as in use. */
export function isServed(path: string): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = net.connect({ path });
    const settle = (served: boolean): void => {
      socket.destroy();
      resolve(served);
    };
    socket.once('connect', () => settle(true));
    socket.on('error', (error) => settle(!['ECONNREFUSED', 'ENOENT'].includes(systemCode(error))));
  });
}
