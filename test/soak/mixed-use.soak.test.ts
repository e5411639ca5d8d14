/**
 * Three replicas on `runService` serve ten requests a second, while two of them are replaced in turn.
 * They use read leases, streamed output, tenants, batches and an outbox. The first one stays, because slow growth shows only there. Run it for an hour before a release.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { expect, onTestFailed, onTestFinished, test } from 'vitest';
import { Program } from '../processes/program.ts';
import { patienceMs, until } from '../processes/waiting.ts';
import { soakDurationMs } from './duration.ts';

/** The second term is the shared cache's `bytesMax`. */
const anonymousMibMax = 256 + 4;
/** Over the second half of the run. The machine keeps every payment, and caches may still fill. */
const heapGrowthMibMax = 8;
const requestEveryMs = 100;
const replaceEveryMs = Math.min(180_000, soakDurationMs / 4);
const userCount = 200;
const script = fileURLToPath(new URL('./mixed-use-replica.mjs', import.meta.url));

interface Replica {
  readonly program: Program;
  url: string;
  peakMib: number;
}

interface User {
  readonly name: string;
  readonly cookies: Map<string, string>;
  /** The last cart that was acknowledged. Carts are numbered in ascending order. */
  cart: number;
}

const mib = (bytes: number): number => Math.round(bytes / 2 ** 20);
const report = (line: string): void => void process.stderr.write(`${line}\n`);

async function call({ url }: Replica, method: string, path: string, user?: User) {
  const headers = user
    ? { 'x-user': user.name, cookie: [...user.cookies.values()].join('; ') }
    : {};
  const signal = AbortSignal.timeout(patienceMs);
  const response = await fetch(url + path, { method, headers, signal });
  const text = await response.text();
  if (!response.ok) throw new Error(`${method} ${path}: ${response.status} ${text}`);
  for (const cookie of response.headers.getSetCookie())
    user?.cookies.set(cookie.split('=')[0]!, cookie.split(';')[0]!);
  return JSON.parse(text);
}

/** Reads a job's output as a browser does: if the stream breaks, it resumes on another replica. */
async function readAnswer(replicas: readonly Replica[], id: string): Promise<string> {
  let [words, cursor, isEnded, tries] = [[] as string[], '', false, 0];
  await until(`the end of ${id}`, async () => {
    const { url } = replicas[tries++ % replicas.length]!;
    const headers = cursor === '' ? {} : { 'last-event-id': cursor };
    try {
      const { body } = await fetch(`${url}/answers/${id}`, { headers });
      let rest = '';
      for await (const text of body!.pipeThrough(new TextDecoderStream())) {
        const lines = (rest + text).split('\n');
        rest = lines.pop()!;
        for (const line of lines.filter((each) => each.startsWith('data: '))) {
          const event = JSON.parse(line.slice('data: '.length));
          if (event.type === 'chunk') words.push(event.value);
          else if (event.type === 'reset') words = [];
          else isEnded = true;
          ({ cursor } = event);
        }
      }
    } catch (error) {
      // Only a replica that has been stopped may break a stream.
      if (replicas.some((replica) => replica.url === url)) throw error;
    }
    return isEnded;
  });
  return words.join();
}

class Deployment {
  readonly all: Replica[] = [];
  /** The replicas that get requests. */
  readonly serving: Replica[] = [];
  readonly #folder = mkdtempSync(join(tmpdir(), 'quorate-mixed-use-'));

  async start(): Promise<Replica> {
    const name = `replica${this.all.length + 1}`;
    const args = [name, 'bucket', 'app.db'].map((file) => join(this.#folder, file));
    const program = new Program(name, script, args, 'listening on ');
    const replica = { program, url: '', peakMib: 0 };
    this.all.push(replica);
    await program.ready();
    replica.url = `http://127.0.0.1:${/listening on (\d+)/.exec(program.log)![1]}`;
    await until(`${name} to be ready`, async () => (await fetch(`${replica.url}/readyz`)).ok);
    this.serving.push(replica);
    return replica;
  }

  async stop(replica: Replica, signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    const { program } = replica;
    this.serving.splice(this.serving.indexOf(replica), 1);
    expect(await program.end(signal), program.name).toBe(signal === 'SIGTERM' ? 0 : null);
    await rm(join(this.#folder, program.name), { recursive: true });
  }

  /** Returns each replica's anonymous memory and, in brackets, the heap of its main thread. */
  async measure(): Promise<string> {
    const lines = this.serving.map(async (replica) => {
      const { name } = replica.program;
      try {
        const { anonymous, heapTotal } = await call(replica, 'GET', '/memory');
        replica.peakMib = Math.max(replica.peakMib, anonymous / 2 ** 20);
        return `${name} ${mib(anonymous)} (${mib(heapTotal)})`;
      } catch (error) {
        if (this.serving.includes(replica)) throw error;
        return `${name} stopped`;
      }
    });
    return (await Promise.all(lines)).join(', ');
  }

  async close(): Promise<void> {
    await Promise.all(this.all.map(({ program }) => program.end('SIGKILL')));
    rmSync(this.#folder, { recursive: true, force: true });
  }
}

/** Sends requests, and records what was acknowledged. */
class Ledger {
  readonly payments: string[] = [];
  readonly orders: string[] = [];
  readonly events: string[] = [];
  readonly failures: string[] = [];
  /** Those without a request in flight. */
  readonly users: User[] = Array.from({ length: userCount }, (_, at) => ({
    name: `user${at}`,
    cookies: new Map(),
    cart: 0,
  }));
  sent = 0;
  readonly pages = { hits: 0, misses: 0, stale: 0 };
  readonly answers = { reading: 0, right: 0, wrong: [] as string[] };

  async send(replicas: readonly Replica[]): Promise<void> {
    const number = ++this.sent;
    const replica = replicas[number % replicas.length]!;
    const [user] = this.users.splice(number % 7, 1);
    if (user === undefined) return void this.failures.push('too many requests are in flight');
    try {
      if (number % 5 === 0) {
        await call(replica, 'PUT', `/cart/${number}`, user);
        user.cart = number;
      } else if (number % 5 === 1) {
        await call(replica, 'PUT', `/payments/payment${number}`, user);
        this.payments.push(`payment${number}`);
      } else if (number % 10 === 2) {
        await call(replica, 'PUT', `/orders/order${number}`, user);
        this.orders.push(`order${number}`);
      } else if (number % 10 === 3) {
        // Several at once, so that they queue in the user's group and behind the tenant's rate.
        for (const id of [`event${number}a`, `event${number}b`]) {
          await call(replica, 'PUT', `/events/${id}`, user);
          this.events.push(id);
        }
        await call(replica, 'PUT', `/events/event${number}c?ending=ROLLBACK`, user);
      } else if (number % 50 === 7) {
        const words = Array.from({ length: 100 }, (_, at) => `${number}.${at}`).join();
        await call(replica, 'PUT', `/answers/answer${number}?words=${words}`, user);
        void this.#checkAnswer(replicas, `answer${number}`, words);
      } else {
        const { page } = await call(replica, 'GET', '/cart', user);
        if (page === undefined) this.pages.misses++;
        else this.pages[page < user.cart ? 'stale' : 'hits']++;
      }
    } catch (error) {
      this.failures.push(`${replica.program.name}: ${String(error).slice(0, 300)}`);
    }
    this.users.push(user);
  }

  async #checkAnswer(replicas: readonly Replica[], id: string, words: string): Promise<void> {
    this.answers.reading++;
    const shown = await readAnswer(replicas, id).catch(String);
    if (shown === words) this.answers.right++;
    else this.answers.wrong.push(`${id}: ${shown}`);
    this.answers.reading--;
  }

  async audit(replica: Replica): Promise<void> {
    const books = () => call(replica, 'GET', '/books');
    const { payments, count, finished, reminded, committed, delivered } = await books();
    const missing = (ids: string[], found: Set<string>) => ids.filter((id) => !found.has(id));
    expect(missing(this.payments, new Set(payments))).toEqual([]);
    expect(count, 'each payment was applied once').toBe(payments.length);
    expect(missing([...payments, ...this.orders], new Set(finished))).toEqual([]);
    expect(this.events.length).toBeGreaterThan(0);
    expect(missing(this.events, new Set(committed))).toEqual([]);
    expect(delivered, "each user's events, in order").toEqual(committed);
    const counted = committed.map((id: string) => `counted-${id}`);
    expect(missing(counted, new Set(finished))).toEqual([]);
    const buyers = this.users.filter(({ cart }) => cart > 0).map(({ name }) => name);
    expect(missing(buyers, new Set(reminded))).toEqual([]);
    expect(finished.some((id: string) => id.startsWith('reminded-'))).toBe(true);
    await until('the live queries', async () => Math.min(...(await books()).viewed) === count);
    for (const user of this.users) {
      const { cart } = await call(replica, 'GET', '/cart', user);
      expect(cart ?? 0, user.name).toBeGreaterThanOrEqual(user.cart);
    }
  }
}

test('mixed use with replacements loses nothing, and stays within its memory', {
  timeout: soakDurationMs + 10 * patienceMs,
}, async (context) => {
  context.skip(process.platform !== 'linux', 'only Linux reports anonymous memory');
  const deployment = new Deployment();
  const { all, serving } = deployment;
  const ledger = new Ledger();
  onTestFailed(() => {
    for (const { program } of all) report(`${program.name}\n${program.log.slice(-2_000)}`);
  });
  onTestFinished(() => deployment.close());
  for (let count = 0; count < 3; count++) await deployment.start();

  const startMs = performance.now();
  const elapsedMs = (): number => performance.now() - startMs;
  const load = setInterval(() => void ledger.send(serving), requestEveryMs);
  onTestFinished(() => clearInterval(load));
  async function replace(): Promise<void> {
    for (let round = 1; round * replaceEveryMs < soakDurationMs; round++) {
      await sleep(Math.max(0, round * replaceEveryMs - elapsedMs()));
      const isCrash = round % 3 === 2;
      if (isCrash) await deployment.stop(serving[1]!, 'SIGKILL');
      await deployment.start();
      if (!isCrash) await deployment.stop(serving[1]!, 'SIGTERM');
    }
  }
  async function measure(): Promise<void> {
    for (let round = 0; elapsedMs() < soakDurationMs; round++) {
      const memory = await deployment.measure();
      const progress = `${Math.round(elapsedMs() / 1_000)} s, ${ledger.failures.length} of ${ledger.sent} failed`;
      if (round % 30 === 0) report(`${progress}, MiB: ${memory}`);
      await sleep(1_000);
    }
  }
  // Only twice, because frequent collections would hide the peaks.
  const liveHeapMib = async () => (await call(all[0]!, 'GET', '/live-heap')) / 2 ** 20;
  const halfway = sleep(soakDurationMs / 2).then(liveHeapMib);
  const [heapBefore] = await Promise.all([halfway, replace(), measure()]);
  clearInterval(load);
  const heapAfter = await liveHeapMib();

  await until('the last responses', () => ledger.users.length === userCount);
  await until('the last answers', () => ledger.answers.reading === 0);
  await until('the last jobs', async () => (await call(serving[0]!, 'GET', '/unfinished')) === 0);
  const peaks = all.map(({ peakMib }) => Math.ceil(peakMib));
  report(`peaks in MiB: ${peaks.join(', ')}`);
  report(`live heap in MiB: ${heapBefore.toFixed(1)} halfway, ${heapAfter.toFixed(1)} at the end`);
  report([`${ledger.failures.length} of ${ledger.sent} failed`, ...ledger.failures].join('\n'));
  report(`cached pages: ${JSON.stringify(ledger.pages)}`);
  report(`streamed answers: ${ledger.answers.right}`);
  expect(ledger.answers.wrong).toEqual([]);
  expect(ledger.answers.right).toBeGreaterThan(0);
  expect(ledger.pages.stale).toBe(0);
  expect(ledger.pages.hits).toBeGreaterThan(0);
  await ledger.audit(serving[0]!);
  // A replica that starts from the bucket alone must have everything too.
  while (serving.length > 0) await deployment.stop(serving[0]!, 'SIGTERM');
  await ledger.audit(await deployment.start());
  expect(ledger.failures.length).toBeLessThan(ledger.sent / 100);
  expect(Math.max(...peaks)).toBeLessThanOrEqual(anonymousMibMax);
  expect(heapAfter - heapBefore).toBeLessThanOrEqual(heapGrowthMibMax);
});
