/**
 * The TCP connections that a TLS listener has not handed on yet. Nothing else can close them, so they
 * would keep the process alive until their handshakes time out.
 */
import type net from 'node:net';

/** Node has no public link from a TLS socket to its TCP socket, but their endpoints are equal. */
function endpointsOf({ localAddress, remoteAddress, remotePort }: net.Socket): string {
  return `${localAddress} ${remoteAddress} ${remotePort}`;
}

export class PendingSockets {
  isClosed = false;
  readonly #sockets = new Map<string, net.Socket>();

  add(socket: net.Socket): void {
    // Unix sockets cannot be told apart, so they are left to the timeout.
    if (socket.remotePort === undefined) return;
    const key = endpointsOf(socket);
    this.#sockets.set(key, socket);
    socket.once('close', () => {
      if (this.#sockets.get(key) === socket) this.#sockets.delete(key);
    });
  }

  delete(socket: net.Socket): void {
    if (this.#sockets.size > 0) this.#sockets.delete(endpointsOf(socket));
  }

  close(): void {
    this.isClosed = true;
    for (const socket of this.#sockets.values()) socket.destroy();
  }
}
