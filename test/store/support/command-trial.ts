/**
 * Runs a random workflow program whose handlers and steps call commands, through crashes, dead letters and
 * retries a week later. Each command must take effect once, and each key must expire in time.
 */
import { SeededRandom } from '../../../src/base/seeded-random.ts';
import {
  json,
  machine,
  map,
  PermanentError,
  type Store,
  type Workflow,
  type WorkflowRun,
} from '../../../src/store.ts';
import { runControlFlow } from './control-flow.ts';
import { dayMs, minuteMs, storedKeys } from './machine-rig.ts';
import { forever, numbers } from './rig.ts';
import { VirtualCluster } from './virtual-cluster.ts';
import { always, generate, type Program } from './workflow-programs.ts';
import { openSlow } from './workflow-trial.ts';

interface Task {
  readonly program: Program;
  readonly at: string;
}

interface Replica {
  readonly store: Store;
  readonly flow: Workflow<Task>;
  /** Resolves to the key. */
  book(effect: string, key: string): Promise<string>;
  isDead: boolean;
}

const ledger = machine({
  state: { counts: map<string, number>() },
  commands: {
    book: ({ counts }, effect: string) => void counts.set(effect, (counts.get(effect) ?? 0) + 1),
  },
  queries: { counts: ({ counts }) => new Map(counts) },
});

/** Returns the violations. */
export function runCommandTrial(seed: number): Promise<string[]> {
  return new CommandTrial(seed).run();
}

class CommandTrial {
  readonly #cluster = new VirtualCluster('native');
  readonly #random: SeededRandom;
  readonly #problems: string[] = [];
  readonly #replicas: Replica[] = [];
  readonly #acknowledged = new Set<string>();
  readonly #tries = new Map<string, number>();
  /** The keys of work that has succeeded while no replica crashed. */
  readonly #finished = new Set<string>();
  #isRepaired = false;

  constructor(seed: number) {
    this.#random = new SeededRandom(seed);
  }

  async run(): Promise<string[]> {
    const cluster = this.#cluster;
    let client = cluster.open();
    await client
      .workflow<Task>('flow')
      .push({ program: generate(this.#random), at: '' }, { id: 'top' });
    for (const at of numbers(3))
      await client.queue('jobs').push(at, at === 0 ? {} : { id: `job-${at}` });
    for (const at of [0, 1]) this.#replace(at);
    for (let left = this.#below(5); left > 0; left--) {
      await cluster.clock.advance(1 + this.#below(1_000));
      this.#replace(this.#below(2));
    }
    // Otherwise, the outage of a week interrupts the work wherever it is.
    if (this.#below(3) > 0) await this.#drain(client);
    await this.#stopFor(7 * dayMs, client);
    client = cluster.open();
    for (const at of [0, 1]) this.#replace(at);
    await this.#drain(client);
    this.#isRepaired = true;
    for (const name of ['flow', 'jobs']) {
      const queue = client.queue(name);
      for await (const { id, error } of queue.failed())
        if (error === 'undeliverable') await queue.retry(id);
    }
    await this.#drain(client);
    await this.#checkEffects(client);
    await this.#stopFor(11 * minuteMs, client);
    const left = storedKeys(cluster, 'result');
    for (const key of this.#finished)
      if (left.includes(`book/${key}`)) this.#problems.push(`${key} outlives its work`);
    await cluster.clock.advance(30 * dayMs);
    for (const key of ['result', 'call'].flatMap((folder) => storedKeys(cluster, folder)))
      this.#problems.push(`${key} outlives 30 days`);
    return this.#problems;
  }

  async #checkEffects(client: Store): Promise<void> {
    const counts = await (await client.machine('ledger', ledger)).queries.counts();
    for (const effect of new Set([...this.#acknowledged, ...counts.keys()]))
      if (counts.get(effect) !== 1)
        this.#problems.push(`${effect} took effect ${counts.get(effect) ?? 0} times`);
    const { state, error } = (await client.workflow('flow').get('top'))!;
    const { completed } = await client.queue('jobs').counts();
    if (state !== 'completed' || completed !== 3)
      this.#problems.push(`the run is ${state} (${error}), after ${completed} jobs`);
    // Its success covers the steps that a crash has kept from being shortened, and those that failed.
    for (const key of storedKeys(this.#cluster, 'result'))
      if (key.startsWith('book/flow/top/')) this.#finished.add(key.slice('book/'.length));
  }

  #below(max: number): number {
    return Math.floor(this.#random.fraction() * max);
  }

  async #drain(client: Store): Promise<void> {
    const isBusy = async () =>
      (await client.queue('flow').size()) + (await client.queue('jobs').size()) > 0;
    for (let ms = 1_000; ms < 2e6 && (await isBusy()); ms *= 1.5)
      await this.#cluster.clock.advance(ms);
    await this.#cluster.clock.advance(2_000);
  }

  async #stopFor(durationMs: number, client: Store): Promise<void> {
    for (const replica of this.#replicas) replica.isDead = true;
    for (const { store } of [...this.#replicas, { store: client }]) this.#cluster.crash(store);
    await this.#cluster.clock.advance(durationMs);
  }

  #replace(at: number): void {
    const old = this.#replicas[at];
    if (old?.isDead === false) {
      old.isDead = true;
      this.#cluster.crash(old.store);
    }
    const store = openSlow(this.#cluster, () => 1 + this.#below(8));
    const options = { attempts: 50, retryMs: 20 };
    // Work starts before the machine has opened.
    const opened = store.machine('ledger', ledger);
    opened.catch(() => {});
    const book = async (effect: string, idempotencyKey: string) => {
      if (replica.isDead) return forever();
      await (await opened).commands.book(effect, { idempotencyKey });
      this.#acknowledged.add(effect);
      return idempotencyKey;
    };
    const replica: Replica = {
      store,
      flow: store.workflow('flow', json<Task>(), options),
      book,
      isDead: false,
    };
    this.#replicas[at] = replica;
    void replica.flow.work((task, run) => this.#handle(replica, task, run), { concurrency: 100 });
    void store.queue('jobs', json(), options).work(async (job, { id }) => {
      for (const user of ['ada', 'bob'])
        this.#bookedLast(await book(`job ${job} ${user}`, `${id}:${user}`));
      this.#mail();
    });
  }

  #bookedLast(key: string): void {
    if (this.#isRepaired) this.#finished.add(key);
  }

  #mail(): void {
    if (!this.#isRepaired) throw new PermanentError('undeliverable');
  }

  async #handle(replica: Replica, { program, at }: Task, run: WorkflowRun): Promise<void> {
    // This step is recorded early, so the instance that completes the run may never have seen its key.
    const key = await run.step('open', () => replica.book(`${at} opened`, `open:${run.id}`));
    await this.#evaluate(replica, run, program, at);
    if (run.id !== 'top') return;
    await run.step('mail', async ({ id }) => {
      await replica.book('mailed', id);
      this.#mail();
    });
    this.#bookedLast(key);
  }

  async #evaluate(
    replica: Replica,
    run: WorkflowRun,
    program: Program,
    at: string,
  ): Promise<unknown> {
    const { id } = program;
    const path = `${at}/${id}`;
    const part = (inner: Program, key = '') => this.#evaluate(replica, run, inner, path + key);
    const step = (ms: number, fails: number) =>
      run.step(
        id,
        async (given) => {
          await replica.book(path, given.id);
          await this.#cluster.sleep(ms);
          this.#tries.set(path, (this.#tries.get(path) ?? 0) + 1);
          if (this.#tries.get(path)! <= fails) throw new Error(path);
        },
        { attempts: fails === always ? 2 : 50 },
      );
    switch (program.type) {
      case 'step':
        return step(program.ms, program.fails);
      case 'native-race':
      case 'patch':
        return step(10, 0);
      case 'wait':
        return run.waitFor('e', { timeoutMs: program.ms });
      case 'child':
        return run.invoke(id, replica.flow, { program: program.body, at: path });
      case 'race':
        return run.race(
          id,
          Object.fromEntries(
            program.parts.map((each, index) => [index, () => part(each, `:${index}`)]),
          ),
        );
      default:
        return runControlFlow(run, program, part);
    }
  }
}
