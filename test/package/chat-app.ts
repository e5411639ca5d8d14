/** Runs replicas of examples/chat behind a proxy. A test decides when their model pauses or fails. */
import { once } from 'node:events';
import { cpSync, mkdirSync, readFileSync, renameSync, symlinkSync, writeFileSync } from 'node:fs';
import { createServer, request } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { pipeline } from 'node:stream';
import { Program } from '../processes/program.ts';
import { NewProject } from './new-project.ts';
import { sharedDirectory } from './shared-files.ts';

const root = join(import.meta.dirname, '../..');
const example = join(root, 'examples/chat');
const ready = 'listening on port ';

/** Wraps the example's model, and obeys the file `order` before the word 11. */
const obedientModel = `
import { readFileSync } from 'node:fs';
import { setTimeout } from 'node:timers/promises';
import { mockModel as original } from './original-model.mjs';

export function mockModel() {
  const model = original({ delayMs: 5 });
  const { doStream } = model;
  model.doStream = async (call) => {
    const { abortSignal: signal } = call;
    async function transform(part, controller) {
      if (part.delta === '11 ') {
        console.log('model reached 11 at', Date.now());
        signal.addEventListener('abort', () => console.log('model aborted'));
        let order;
        while (!['go', 'fail'].includes((order = readFileSync('order', 'utf8'))))
          await setTimeout(50, null, { signal });
        if (order === 'fail') part = { type: 'error', error: new Error('overloaded') };
      }
      controller.enqueue(part);
    }
    return { stream: (await doStream(call)).stream.pipeThrough(new TransformStream({ transform })) };
  };
  return model;
}`;

export class ChatApp {
  readonly replicas: Program[] = [];
  /** The replica that gets the proxy's next requests. */
  target!: Program;
  /** How many requests the proxy could not pass on. */
  badGateways = 0;
  readonly #project = new NewProject();
  readonly #folder = join(this.#project.folder, 'chat');
  readonly #proxy = createServer((incoming, response) => {
    const { url: path, method, headers } = incoming;
    const port = this.target.log.split(ready)[1]!.split('\n')[0];
    const options = { host: '127.0.0.1', port, path, method, headers, agent: false };
    const upstream = request(options, (reply) => {
      pipeline(reply, response.writeHead(reply.statusCode!, reply.headers), () => {});
    });
    upstream.on('error', () => {
      this.badGateways++;
      if (!response.headersSent) response.writeHead(502).end();
    });
    response.on('close', () => upstream.destroy());
    incoming.pipe(upstream);
  });

  get url(): string {
    return `http://127.0.0.1:${(this.#proxy.address() as AddressInfo).port}/`;
  }

  get running(): Program[] {
    return this.replicas.filter(({ running }) => running);
  }

  /** The replica that has called the model last. */
  get producer(): Program {
    const calledAt = ({ log }: Program) => Number(log.match(/(?<=11 at )\d+/g)?.at(-1) ?? 0);
    return this.replicas.toSorted((a, b) => calledAt(b) - calledAt(a))[0]!;
  }

  /** How often the replicas have printed a text. */
  count(text: string): number {
    return this.replicas.reduce((sum, { log }) => sum + log.split(text).length - 1, 0);
  }

  order(order: 'go' | 'pause' | 'fail'): void {
    writeFileSync(join(this.#folder, 'order'), order);
  }

  async open(): Promise<void> {
    const project = this.#project;
    const folder = this.#folder;
    const { dependencies } = JSON.parse(readFileSync(join(example, 'package.json'), 'utf8'));
    const packages = Object.entries(dependencies).map((each) => each.join('@'));
    const quiet = ['--no-audit', '--no-fund', '--ignore-scripts', '--prefer-offline'];
    const installed = sharedDirectory(packages.join(), project.folder, (into) =>
      project.npm('install', '--prefix', into, ...quiet, ...packages),
    );
    symlinkSync(join(installed, 'node_modules'), join(project.folder, 'node_modules'));
    const filter = (path: string) =>
      !/chat.(node_modules|data|bucket)/.test(path.slice(root.length));
    cpSync(example, folder, { recursive: true, filter });
    mkdirSync(join(folder, 'node_modules'));
    symlinkSync(root, join(folder, 'node_modules', 'quorate'));
    renameSync(join(folder, 'mock-model.mjs'), join(folder, 'original-model.mjs'));
    writeFileSync(join(folder, 'mock-model.mjs'), obedientModel);
    await once(this.#proxy.listen(0, '127.0.0.1'), 'listening');
    [this.target] = await Promise.all([this.start(), this.start(), this.start()]);
  }

  start(): Promise<Program> {
    const name = `replica-${this.replicas.length}`;
    const env = { PORT: '0', HOST: '127.0.0.1', DATA_DIR: name, FLEET: '{"sessionTtlMs":5000}' };
    const cwd = this.#folder;
    const replica = new Program(name, join(cwd, 'server.mjs'), [], ready, { cwd, env });
    this.replicas.push(replica);
    return replica.ready();
  }

  /** Runs a module beside the example's files, and returns its output. */
  runScript(code: string): string {
    return this.#project.runFile(join('chat', 'script.mjs'), code);
  }

  async close(): Promise<void> {
    this.#proxy.close().closeAllConnections();
    await Promise.all(this.replicas.map((each) => each.end('SIGKILL')));
    this.#project.remove();
  }
}
