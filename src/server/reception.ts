/**
 * Handles requests during startup. Endpoints such as `/health` respond before the service exists,
 * so supervisors see a live process while the cluster forms. Clients are admitted once the service
 * is ready, or after a timeout.
 */
import type { HttpExchange } from '../ports/http.ts';
import type { Credentials } from '../ports/streams.ts';
import type { EtcdFront } from './etcd-front.ts';
import { Listening, type ListeningHost, type ListeningOptions } from './listening.ts';
import type { ServerSettings } from './settings/settings.ts';

/** The listeners, and the request handler (`EtcdFront`) that currently serves them. */
export class Reception {
  readonly #host: ListeningHost;
  readonly #settings: ServerSettings;
  readonly #pages: Listening[] = [];
  #front: EtcdFront;
  #clients: Promise<readonly Listening[]> | undefined;
  #openClients: readonly Listening[] = [];

  /** @param front handles requests until it is replaced */
  constructor(host: ListeningHost, settings: ServerSettings, front: EtcdFront) {
    this.#host = host;
    this.#settings = settings;
    this.#front = front;
  }

  /** The client URLs, with their assigned ports. */
  get clientUrls(): readonly string[] {
    return this.#openClients[0]?.urls ?? [];
  }

  /** The certificates that the listeners use now. */
  get credentials(): readonly (Credentials | undefined)[] {
    return [...this.#openClients, ...this.#pages].map(({ credentials }) => credentials);
  }

  /** Opens the metrics listeners. Throws the errors of {@link Listening.open}. */
  async openPages(): Promise<void> {
    const endpoints = this.#settings.listenMetrics;
    if (endpoints.length === 0) return;
    const handle = (exchange: HttpExchange): void => this.#front.handlePages(exchange);
    this.#pages.push(await this.#listen({ endpoints, handle }));
  }

  /**
   * Briefly binds the client addresses, so that a first start that cannot serve does not create a
   * member. Throws the errors of {@link Listening.open}.
   */
  async tryToListen(): Promise<void> {
    const clients = await this.#listenForClients();
    await Promise.all(clients.map((each) => each.close(0)));
  }

  /**
   * Opens the client listeners, unless already open. Throws the errors of {@link Listening.open}.
   */
  async openToClients(): Promise<void> {
    this.#clients ??= this.#listenForClients();
    this.#openClients = await this.#clients;
  }

  /** Switches to another request handler, and ends the previous one's streams. */
  use(front: EtcdFront): void {
    this.#front.drain();
    this.#front = front;
  }

  /** Stops accepting connections. Resolves when all have closed, or after `graceMs`. */
  async close(graceMs: number): Promise<void> {
    this.#front.drain();
    // Ignore listeners that failed to open: the caller that opened them already got the error.
    const clients = (await this.#clients?.catch(() => [])) ?? [];
    await Promise.all([...clients, ...this.#pages].map((each) => each.close(graceMs)));
  }

  async #listenForClients(): Promise<readonly Listening[]> {
    const { listenClient, listenClientHttp } = this.#settings;
    const serves = listenClientHttp.length === 0 ? 'all' : 'grpc';
    const first = await this.#listen({
      endpoints: listenClient,
      handle: (exchange) => this.#front.handle(exchange, serves),
    });
    if (listenClientHttp.length === 0) return [first];
    try {
      const handle = (exchange: HttpExchange): void => this.#front.handle(exchange, 'http');
      return [first, await this.#listen({ endpoints: listenClientHttp, handle })];
    } catch (error) {
      await first.close(0);
      throw error;
    }
  }

  #listen(what: Pick<ListeningOptions, 'endpoints' | 'handle'>): Promise<Listening> {
    const { clientTls, streamsMax, pingIntervalMsMin } = this.#settings;
    // Like etcd, do not read certificates that no listener uses.
    const tls = what.endpoints.some(({ secure }) => secure) ? clientTls : undefined;
    const { keepAliveIntervalMs, keepAliveTimeoutMs } = this.#settings;
    // etcd limits pings over TLS only on a port that serves nothing but gRPC.
    const limitsSecurePings = this.#settings.listenClientHttp.length > 0;
    const pings = { pingIntervalMsMin, limitsSecurePings, keepAliveIntervalMs, keepAliveTimeoutMs };
    const limits = { streamsMax, ...pings };
    return Listening.open(this.#host, { ...what, tls, limits });
  }
}
