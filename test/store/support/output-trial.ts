/** Runs a random workflow and a queue's handler that write output under faults, and checks what readers hold. */
import { isDeepStrictEqual } from 'node:util';
import { QuorateError } from '../../../src/base/errors.ts';
import { SeededRandom } from '../../../src/base/seeded-random.ts';
import {
  type ItemRun,
  json,
  type Output,
  type Queue,
  type StepRun,
  type Store,
  type Workflow,
  type WorkflowRun,
} from '../../../src/store.ts';
import { runControlFlow } from './control-flow.ts';
import { Page } from './output-rig.ts';
import { forever, numbers } from './rig.ts';
import { VirtualCluster } from './virtual-cluster.ts';
import { always, generate, type Program } from './workflow-programs.ts';

/** One attempt of a handler or step. */
interface Speech {
  readonly path: string;
  /** Each is unique, and greater than all that were written before. */
  readonly chunks: number[];
}

interface Part {
  readonly program: Program;
  readonly at: string;
}

const options = { attempts: 50, retryMs: 20, output: json<number>() } as const;
const names = ['flow', 'plain'] as const;
const faults = ['crash', 'drain', 'outage', 'recovery', 'cancel'] as const;

/** Returns the violations, and the kinds of events that readers have had. */
export function runOutputTrial(seed: number): Promise<{ problems: string[]; kinds: string[] }> {
  return new Trial(seed).run();
}

class Trial {
  readonly #cluster = new VirtualCluster('native');
  readonly #random: SeededRandom;
  readonly #problems: string[] = [];
  /** A step's result is its index here. */
  readonly #speeches: Speech[] = [];
  readonly #tries = new Map<string, number>();
  readonly #pages: { readonly name: string; readonly page: Page; readonly done: Promise<void> }[] =
    [];
  readonly #children = new Set<string>();
  #chunks = 0;
  #isSettled = false;

  constructor(seed: number) {
    this.#random = new SeededRandom(seed);
  }

  async run() {
    const cluster = this.#cluster;
    const program = generate(this.#random);
    const client = cluster.open();
    const queues = names.map((name) => client.queue(name));
    for (const queue of queues) await queue.push(0, { id: 'top' });
    let workers = numbers(2).map(() => this.#start(program));
    const readers = numbers(2).map(() => this.#open());
    let restore = cluster.backUp();
    for (let left = this.#below(7); left >= 0; left--) {
      for (const name of names) this.#read(readers, name);
      await cluster.clock.advance(1 + this.#below(900));
      if (this.#below(2) === 0) restore = cluster.backUp();
      await cluster.clock.advance(1 + this.#below(300));
      const fault = faults[this.#below(this.#below(4) === 0 ? 5 : 4)]!;
      const at = this.#below(2);
      if (fault === 'cancel') await queues[at]!.cancel('top');
      else if (fault === 'outage') {
        const victim = (this.#below(2) === 0 ? workers : readers)[at]!;
        cluster.setConnected(victim, false);
        await cluster.clock.advance(50 + this.#below(7_000));
        cluster.setConnected(victim, true);
      } else if (fault === 'recovery') {
        for (const store of workers) cluster.crash(store);
        await restore();
        workers = workers.map(() => this.#start(program));
      } else {
        if (fault === 'crash') cluster.crash(workers[at]!);
        else void workers[at]!.close({ drainMs: this.#below(2_000), graceMs: 500 });
        workers[at] = this.#start(program);
      }
    }
    for (const queue of queues) await this.#finish(queue);
    this.#isSettled = true;
    await cluster.within(60_000, Promise.all(this.#pages.map(({ done }) => done)));
    for (const queue of queues) await this.#check(queue, 'top');
    for (const id of this.#children) await this.#check(client.queue('child'), id);
    for (const { text } of cluster.lines) if (/unexpected/.test(text)) this.#problems.push(text);
    for (const store of [client, ...workers, ...readers]) cluster.crash(store);
    const kinds = this.#pages.flatMap(({ page }) =>
      page.log.filter((each) => typeof each === 'string'),
    );
    return { problems: this.#problems, kinds };
  }

  #below(max: number): number {
    return Math.floor(this.#random.fraction() * max);
  }

  /** A store that batches its chunks, and whose slow requests sometimes lose their reply. */
  #open(): Store {
    const cluster = this.#cluster;
    return cluster.open((backend) => {
      const native = backend.native.bind(backend);
      backend.native = async (request, limits) => {
        await cluster.sleep(1 + this.#below(8));
        const response = await native(request, limits);
        await cluster.sleep(1 + this.#below(8));
        if (this.#below(25) > 0) return response;
        throw new QuorateError('connection-lost', 'the reply was lost', { maybeApplied: true });
      };
      return Object.assign(backend, { hasManualClock: false });
    });
  }

  /** A reader that moves between stores with its cursor, also after an end that a retry or recovery may undo. */
  #read(stores: readonly Store[], name: string): void {
    const page = new Page();
    const follow = async (): Promise<void> => {
      for (let isLast = false; !isLast && page.error === undefined;) {
        isLast = this.#isSettled;
        const stop = new AbortController();
        const pause = this.#cluster.sleep(1 + this.#below(3_000));
        if (!isLast) void pause.then(() => stop.abort());
        await page.follow(stores[this.#below(2)]!.queue(name), 'top', stop.signal);
        await (this.#below(2) === 0 ? pause : this.#cluster.sleep(this.#below(500)));
      }
    };
    this.#pages.push({ name, page, done: follow() });
  }

  #start(program: Program): Store {
    const store = this.#open();
    const child = store.workflow('child', json<Part>(), options);
    void child.work(
      async ({ program, at }, run) => {
        const heard: number[] = [];
        this.#children.add(run.id);
        await this.#evaluate({ run, heard, child }, program, at);
        return heard;
      },
      { concurrency: 100 },
    );
    void store.workflow('flow', json(), options).work(async (_, run) => {
      const heard: number[] = [];
      await this.#evaluate({ run, heard, child }, program, '');
      for (const [name, fails] of [
        ['cut', 0],
        ['last', 1],
      ] as const) {
        const work = (step: StepRun) => this.#work(name, step, 100, fails);
        heard.push(await run.step(name, work, { attempts: 1, crashes: 50, timeoutMs: 500 }));
      }
      return heard;
    });
    const plain = store.queue('plain', json(), { ...options, visibilityMs: 1_000 });
    void plain.work((_, run) => this.#handle(run));
    return store;
  }

  async #handle(run: ItemRun) {
    const step = (name: string) => run.step(name, (given) => this.#work(name, given, 300, 1));
    const heard = [await step('plain'), await this.#speak('before', run.output, 300)];
    await run.sleep('nap', 200);
    await step('caught').then(
      (speech) => heard.push(speech),
      () => {},
    );
    heard.push(await this.#work('handler', run, 600, 1));
    return heard;
  }

  /** @param execution `heard` gets the results of steps */
  async #evaluate(
    execution: { run: WorkflowRun; heard: number[]; child: Workflow<Part> },
    program: Program,
    at: string,
  ): Promise<unknown> {
    const { run, heard, child } = execution;
    const path = `${at}/${program.id}`;
    const part = (inner: Program, key = '') => this.#evaluate(execution, inner, `${path}${key}`);
    switch (program.type) {
      case 'step': {
        const { id, ms, fails, retryMs } = program;
        const policy = { attempts: fails === always ? 2 : 50, retryMs, timeoutMs: ms + 500 };
        return heard.push(await run.step(id, (step) => this.#work(path, step, ms, fails), policy));
      }
      case 'wait':
        return run.sleep(program.id, program.ms);
      case 'native-race': {
        const { id, ms } = program;
        const work = (step: StepRun) => this.#work(`${path}/native`, step, ms, 0);
        const contenders = [run.step(id, work), run.sleep(id, Math.ceil(ms / 2))];
        const speech = await Promise.race(contenders);
        return typeof speech === 'number' && heard.push(speech);
      }
      case 'patch':
        return run.patched(path);
      case 'child':
        return run.invoke(program.id, child, { program: program.body, at: path });
      case 'race': {
        const branches = program.parts.map((each, index) => () => part(each, `:race${index}`));
        return run.race(program.id, Object.fromEntries(branches.entries()));
      }
      default:
        return runControlFlow(run, program, part);
    }
  }

  /** Its first attempts throw, hang or postpone. Those that cannot succeed always throw. */
  async #work(path: string, run: StepRun | ItemRun, ms: number, fails: number): Promise<number> {
    const speech = await this.#speak(path, run.output, ms);
    this.#tries.set(path, (this.#tries.get(path) ?? 0) + 1);
    if (this.#tries.get(path)! > fails) return speech;
    const how = fails === always ? 0 : this.#below(4);
    if (how === 3) run.postpone(50);
    else if (how === 2) await forever();
    else throw new Error(path);
    return speech;
  }

  /** It ignores its signal, and awaits only some writes. */
  async #speak(path: string, output: Output, ms: number): Promise<number> {
    const chunks: number[] = [];
    const speech = this.#speeches.push({ path, chunks }) - 1;
    const count = this.#below(6);
    for (const _ of numbers(count)) {
      await this.#cluster.sleep(Math.ceil(ms / 6));
      chunks.push(++this.#chunks);
      const written = output.write(this.#chunks);
      if (this.#below(2) === 0) await written;
    }
    return speech;
  }

  async #finish(queue: Queue<unknown>): Promise<void> {
    for (let left = 200; left > 0; left--) {
      const { state } = (await queue.get('top'))!;
      if (state === 'completed' || state === 'cancelled') return;
      await this.#cluster.clock.advance(2_000);
      const from = this.#below(2) === 0 && { from: 'cut', keys: 'same' as const };
      if (state === 'failed') await queue.retry('top', { ...from });
    }
    const { state, error, steps } = (await queue.get('top'))!;
    throw new Error(`${queue.name} is still ${state}: ${error} ${JSON.stringify(steps.at(-1))}`);
  }

  async #check(queue: Queue<unknown>, id: string): Promise<void> {
    const note = (text: string, ...values: unknown[]) =>
      this.#problems.push(`${queue.name}: ${text} ${JSON.stringify(values)}`);
    const item = await queue.get(id);
    // A recovery can lose a child.
    if (item === undefined && id !== 'top') return;
    const { state, result, steps } = item!;
    const stored = (await queue.outputSoFar(id)).chunks.map(({ value }) => value);
    for (const { name, page } of this.#pages) {
      if (name !== queue.name) continue;
      if (page.error !== undefined || page.log.at(-1) !== `end ${state}`)
        note('a reader has not ended', state, String(page.error), page.log.at(-1));
      if (!isDeepStrictEqual(page.values, stored)) note('a reader differs', page.values, stored);
    }
    if (state !== 'completed') return;
    // The loser of a native race goes on, and keeps the text of its result unless its branch has lost too.
    const unheard = steps.flatMap(({ kind, result }) => {
      const speech =
        kind === 'step' && typeof result === 'number' ? this.#speeches[result] : undefined;
      if (!speech?.path.endsWith('/native')) return [];
      return !speech.path.includes(':race') || stored.includes(speech.chunks[0]) ? speech : [];
    });
    const heard = (result as unknown as number[]).map((speech) => this.#speeches[speech]!);
    const speeches = new Set([...heard, ...unheard]);
    const expected = [...speeches].flatMap(({ chunks }) => chunks).sort((a, b) => a - b);
    if (!isDeepStrictEqual(stored, expected)) note('the output is wrong', stored, expected);
  }
}
