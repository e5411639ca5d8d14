/** Finds an HTTP server that a framework has started and does not expose, in order to stop it gracefully. */
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import type { Socket } from 'node:net';
import type { Clock } from '../../ports/clock.ts';
import type { Server } from './node-types.ts';
import { OpenRequests, until } from './open-requests.ts';

const channel = 'http.server.request.start';

export class ForeignServer {
  readonly #requests: OpenRequests;
  #server: Server | undefined;

  /** The next request to `port` reveals the server. */
  constructor(clock: Clock, port: number) {
    this.#requests = new OpenRequests(clock);
    const find = (message: unknown): void => {
      const { server, socket } = message as { server: Server; socket: Socket };
      if (socket.localPort !== port) return;
      unsubscribe(channel, find);
      this.#server = server;
      this.#requests.follow(server);
    };
    subscribe(channel, find);
  }

  /** Stops listening, and resolves when the requests have been answered. It cuts event streams. */
  async stop(): Promise<void> {
    const requests = this.#requests;
    if (this.#server?.listening) this.#server.close();
    await until(() => {
      requests.endKeepAlive();
      return requests.areAnswered;
    });
    requests.cutEventStreams();
    this.#server?.closeIdleConnections();
  }
}
