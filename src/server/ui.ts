/** Mounts the web console at `/ui/` and decides each request's access level. */
import { Console } from '../console/console.ts';
import type { Timeline } from '../console/timeline.ts';
import type { Kv } from '../kv/api.ts';
import type { Member } from '../member/member.ts';
import type { Clock } from '../ports/clock.ts';
import type { ReadConsolePage } from '../ports/console-page.ts';
import type { HttpExchange } from '../ports/http.ts';
import type { FrontPage } from './etcd-front.ts';
import { answerText, respondAfterBody } from './http/front.ts';

/** Options of a server's web console. */
export interface UiOptions {
  readonly member: Member;
  readonly kv: Kv;
  readonly clock: Clock;
  readonly readPage: ReadConsolePage;
  readonly hostNames: readonly string[];
  readonly timeline: Timeline;
  /** The access level when authentication is disabled. */
  readonly rights: 'read' | 'write';
}

export class Ui implements FrontPage {
  readonly #console: Console;

  constructor({ rights, ...options }: UiOptions) {
    const { kv } = options;
    const authorize = () => (kv.accessControl ? 'write' : rights);
    this.#console = new Console({ ...options, authorize });
  }

  /** Handles a console request. Returns false for any other request. */
  answer(exchange: HttpExchange): boolean {
    const { path, method, headers } = exchange.request;
    if (/^\/ui(?:[/?]|$)/.test(path)) this.#console.handle(exchange);
    // Redirect a browser that opens the server's root URL to the console.
    else if (path === '/' && method === 'GET' && String(headers.accept).includes('text/html')) {
      const answer = { text: '', headers: { location: '/ui/' } };
      respondAfterBody(exchange, () => answerText(exchange, 307, answer));
    } else return false;
    return true;
  }

  close(): void {
    this.#console.close();
  }
}
