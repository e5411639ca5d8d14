/** 2,000 logged-in browsers behind a round-robin balancer. Each checks every response against its own count. */
import { Agent, get, type IncomingMessage } from 'node:http';
import { text } from 'node:stream/consumers';
import { arrivals } from './arrivals.ts';

export interface Load {
  readonly perSecond: number;
  /** The share of requests that write: half save the session, and half push a job. */
  readonly writes: number;
  readonly durationMs: number;
}

const lanes = 20;
const warmUpRounds = 5;
const newBrowser = (user: number) => ({
  user,
  cookies: new Map<string, string>(),
  count: 0,
  last: Promise.resolve(),
});
type Browser = ReturnType<typeof newBrowser>;

function actionOf(writes: number): string {
  const share = Math.random();
  return share < writes / 2 ? 'save' : share < writes ? 'push' : 'read';
}

export class Browsers {
  readonly ports: number[];
  readonly agent = new Agent({ keepAlive: true });
  readonly #all = Array.from({ length: 2_000 }, (_, user) => newBrowser(user));
  #turn = 0;

  constructor(ports: number[]) {
    this.ports = ports;
  }

  /** Logs in, and gives V8 the same number of requests with every contender. */
  async warmUp(): Promise<void> {
    for (let round = 0; round < warmUpRounds; round++) {
      const waiting = [...this.#all];
      const lane = async (): Promise<void> => {
        while (waiting.length > 0)
          await this.#visit(waiting.pop()!, round ? actionOf(0.2) : 'save');
      };
      await Promise.all(Array.from({ length: lanes }, lane));
    }
  }

  /** Rejects if any response was wrong. A browser's own requests do not overlap. */
  async send({ perSecond, writes, durationMs }: Load): Promise<void> {
    await arrivals(perSecond, durationMs, () => {
      const browser = this.#all[Math.floor(Math.random() * this.#all.length)]!;
      browser.last = browser.last.then(() => this.#visit(browser, actionOf(writes)));
      // It is awaited below.
      browser.last.catch(() => {});
    });
    await Promise.all(this.#all.map(({ last }) => last));
  }

  async #visit(browser: Browser, action: string): Promise<void> {
    const { user, cookies } = browser;
    const port = this.ports[this.#turn++ % this.ports.length];
    const headers = { user, cookie: [...cookies.values()].join('; ') };
    const request = { agent: this.agent, host: '127.0.0.1', port, path: `/${action}`, headers };
    const response = await new Promise<IncomingMessage>((resolve, reject) =>
      get(request, resolve).on('error', reject),
    );
    for (const line of response.headers['set-cookie'] ?? [])
      cookies.set(line.split('=')[0]!, line.split(';')[0]!);
    const body = await text(response);
    if (action === 'save') browser.count++;
    if (body !== `${browser.count}`)
      throw new Error(`browser ${user} expected ${browser.count} from /${action}, but got ${body}`);
  }
}
