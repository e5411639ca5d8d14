/** Creates the HTTP server of `runService()`, and makes it listen. */
import { once } from 'node:events';
import { lstatSync, rmSync } from 'node:fs';
import { connect } from 'node:net';
import { http } from '../node-modules.ts';
import { systemCode } from '../system-errors.ts';
import type { IncomingMessage, Server, ServerResponse } from './node-types.ts';

export type ListenAddress =
  { readonly port: number; readonly host?: string } | { readonly path: string };

/** A load balancer reuses an idle connection for 60 s, and fails a request if we close it just then. */
const keepAliveMs = 72_000;

export function createServer(
  listener: (request: IncomingMessage, response: ServerResponse) => void,
): Server {
  return Object.assign(http.createServer(listener), { keepAliveTimeout: keepAliveMs });
}

/** Whether this is a worker of `node:cluster`, as under PM2, which gets traffic as soon as it listens. */
export function sharesPort(): boolean {
  return Reflect.get(process.getBuiltinModule('node:cluster'), 'isWorker') === true;
}

/** @throws Error of Node, such as `EADDRINUSE` */
export async function listen(server: Server, address: ListenAddress): Promise<void> {
  if ('path' in address && (await isAbandonedSocket(address.path))) rmSync(address.path);
  await once(server.listen(address), 'listening');
}

/** A process that crashes leaves its socket file behind, which would block every restart. */
async function isAbandonedSocket(path: string): Promise<boolean> {
  if (process.platform === 'win32') return false;
  if (lstatSync(path, { throwIfNoEntry: false })?.isSocket() !== true) return false;
  const socket = connect(path);
  try {
    await once(socket, 'connect');
    return false;
  } catch (error) {
    return systemCode(error) === 'ECONNREFUSED';
  } finally {
    socket.destroy();
  }
}
