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

/** For people. */
export function placeText({ host, port, path }: Address): string {
  return path ?? `${host} port ${port}`;
}

/** As Node's functions have it. */
export function placeOptions({ host, port, path }: Address) {
  return path === undefined ? { host, port } : { path };
}

/** What a certificate has to carry by default. That of a file is its name, as etcd's clients have it. */
export function serverNameOf({ host, path }: Address): string {
  return path === undefined ? host : basename(path).replace(/:\d*$/, '');
}

/**
 * Removes a socket at which nobody listens any more.
 * @throws QuorateError why nobody can listen there: `address-in-use`, `file-not-found`, `invalid-config`
 *   on Windows; or an error of the system
 */
export async function makeWay(path: string): Promise<void> {
  const refusal = (code: 'address-in-use' | 'file-not-found' | 'invalid-config', why: string) =>
    new QuorateError(code, `listening on ${path}: ${why}`, { details: { path } });
  if (process.platform === 'win32') {
    throw refusal('invalid-config', 'Unix domain sockets are not supported on Windows');
  }
  const found = fs.lstatSync(path, { throwIfNoEntry: false });
  if (found === undefined) {
    // The system would speak of permissions.
    if (!fs.existsSync(dirname(path)))
      throw refusal('file-not-found', 'the directory does not exist');
    return;
  }
  if (!found.isSocket()) throw refusal('address-in-use', 'the path exists and is not a socket');
  if (await isServed(path)) throw refusal('address-in-use', 'the socket is already in use');
  fs.rmSync(path, { force: true });
}

/** Whoever cannot be asked, for permissions or because there is no room in its queue, may be there. */
function isServed(path: string): Promise<boolean> {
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
