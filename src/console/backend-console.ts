/**
 * The web console of a store. It switches between the member and the client version when the store
 * gains, replaces or loses its embedded member.
 */
import type { HttpExchange } from '../ports/http.ts';
import type { ConsoleHost, HostedConsole, Served } from '../store/backends/backend.ts';
import type { Core } from '../store/runtime/core.ts';
import { ClientConsole } from './client-console.ts';
import { Console } from './console.ts';
import type { ServerOptions } from './server.ts';

type Options = ServerOptions & { readonly hostNames: readonly string[] };

export class BackendConsole implements HostedConsole {
  readonly #core: Core;
  readonly #options: Options;
  #source: Served | ConsoleHost | undefined;
  #console: HostedConsole;
  #isClosed = false;

  constructor(core: Core, options: Options) {
    this.#core = core;
    this.#options = options;
    this.#console = this.#open();
  }

  handle(exchange: HttpExchange): void {
    const { served, consoleHost } = this.#core.client.backend;
    if (!this.#isClosed && (served ?? consoleHost) !== this.#source) {
      this.#console.close();
      this.#console = this.#open();
    }
    this.#console.handle(exchange);
  }

  close(): void {
    this.#isClosed = true;
    this.#console.close();
  }

  #open(): HostedConsole {
    const { served, consoleHost } = this.#core.client.backend;
    const options = this.#options;
    this.#source = served ?? consoleHost;
    if (served !== undefined) return new Console({ ...options, ...served });
    return (
      consoleHost?.open(options.hostNames, options.authorize) ??
      new ClientConsole(this.#core, options)
    );
  }
}
