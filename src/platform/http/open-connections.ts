/**
 * Follows the connections of a service's HTTP server, for its shutdown.
 *
 * Node's `server.close()` destroys the connections that it takes for idle. Those include one whose response
 * has ended but is not yet sent, and from Node 26 on, one whose first request is still on its way.
 */
import type { Socket } from 'node:net';
import { ChurnMap } from '../../base/churn-map.ts';
import type { Server } from './node-types.ts';

export class OpenConnections {
  readonly #server: Server;
  readonly #sockets = new ChurnMap<Socket, Socket>();
  /** Node's own method. Call it only while no ended response is unsent. */
  readonly closeIdle: () => void;

  constructor(server: Server) {
    this.#server = server;
    this.closeIdle = server.closeIdleConnections.bind(server);
    server.on('connection', (socket: Socket) => {
      this.#sockets.set(socket, socket);
      socket.once('close', () => this.#sockets.take(socket));
    });
  }

  /** Closes the listener but no connection. So does any later `server.close()`, as by Socket.IO. */
  stopListening(): void {
    this.#server.closeIdleConnections = () => {};
    if (this.#server.listening) this.#server.close();
  }

  /** Whether a connection has not sent anything yet. */
  get hasUnused(): boolean {
    return this.#speakingHttp().some((socket) => socket.bytesRead === 0);
  }

  /** How many have sent something. After {@link closeIdle}, each is in the middle of a request. */
  get usedCount(): number {
    return this.#speakingHttp().filter((socket) => socket.bytesRead > 0).length;
  }

  /** Node takes the parser from a connection that is upgraded, as to a WebSocket. */
  #speakingHttp(): Socket[] {
    return this.#sockets.values().filter((each) => !each.destroyed && Reflect.get(each, 'parser'));
  }
}
