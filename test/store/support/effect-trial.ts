/**
 * Runs a random program against an outside ledger that honours idempotency keys, through rolling deploys,
 * rollbacks, aborted requests, operator retries and recoveries that lose the tail. Every effect must
 * happen under one key, and that of a race's loser must be reported to the handler. The same
 * replicas run the business of `business-trial.ts`.
 */
import { SeededRandom } from '../../../src/base/seeded-random.ts';
import {
  json,
  PermanentError,
  type RaceLosses,
  type StepRun,
  type Store,
  type Workflow,
  type WorkflowRun,
} from '../../../src/store.ts';
import { BusinessTrial } from './business-trial.ts';
import { runControlFlow } from './control-flow.ts';
import { forever, numbers } from './rig.ts';
import { VirtualCluster } from './virtual-cluster.ts';
import { always, generate, type Program } from './workflow-programs.ts';
import { openSlow } from './workflow-trial.ts';

interface Task {
  readonly program: Program;
  readonly at: string;
  readonly continues?: boolean;
}

interface Replica {
  readonly store: Store;
  readonly flow: Workflow<Task>;
  /** The new code replaces a step behind each patch. */
  readonly isNew: boolean;
  isDead: boolean;
}

interface Entry {
  readonly effect: string;
  readonly key: string;
  readonly runId: string;
  /** How many recoveries came before it. A run cannot know what happened in a lost tail. */
  readonly epoch: number;
}

/** Returns the violations. The business doubles the cost of a trial. */
export function runEffectTrial(seed: number, hasBusiness = true): Promise<string[]> {
  return new EffectTrial(seed, hasBusiness).run();
}

class EffectTrial {
  readonly #cluster = new VirtualCluster('native');
  readonly #random: SeededRandom;
  readonly #problems = new Set<string>();
  readonly #ledger: Entry[] = [];
  readonly #tries = new Map<string, number>();
  readonly #replicas: Replica[] = [];
  readonly #usesVersion: boolean;
  readonly #breakage: 'uncaught' | 'rethrown' | 'status';
  readonly #business: BusinessTrial | undefined;
  #client = this.#cluster.open();
  #epoch = 0;
  #isRepaired = false;

  constructor(seed: number, hasBusiness: boolean) {
    this.#random = new SeededRandom(seed);
    this.#usesVersion = this.#below(3) === 0;
    // Keeps the later draws of the seeds that tests name.
    this.#below(2);
    this.#breakage = (['uncaught', 'rethrown', 'status'] as const)[this.#below(3)]!;
    if (!hasBusiness) return;
    // Its own numbers, so that a seed's program and deploys do not depend on it.
    const random = new SeededRandom(seed + 2 ** 20);
    this.#business = new BusinessTrial({
      below: (max) => Math.floor(random.fraction() * max),
      problem: (text) => void this.#problems.add(text),
      epoch: () => this.#epoch,
    });
  }

  async run(): Promise<string[]> {
    const { clock } = this.#cluster;
    const flow = () => this.#client.workflow<Task>('flow');
    await flow().push({ program: generate(this.#random), at: '' }, { id: 'top' });
    await this.#business?.begin(this.#client);
    for (const at of [0, 1]) this.#replace(at, this.#below(2) === 0);
    for (let left = 2 + this.#below(6); left > 0; left--) {
      await this.#business?.send(this.#client);
      const restore = this.#below(4) === 0 ? this.#cluster.backUp() : undefined;
      if (this.#below(3) === 0) await flow().send('top', 'e', left);
      await clock.advance(1 + this.#below(1_500));
      if (restore !== undefined) await this.#recover(restore);
      else this.#replace(this.#below(2), this.#below(2) === 0);
    }
    for (const at of [0, 1]) if (!this.#replicas[at]!.isNew) this.#replace(at, true);
    const settled = async () => {
      for (let ms = 2_000; ms < 2e6 && (await flow().size()) > 0; ms *= 1.5)
        await clock.advance(ms);
      return (await flow().get('top'))!;
    };
    const { error } = await settled();
    if (error !== 'undeliverable') this.#problems.add(`the run ended with: ${error}`);
    this.#isRepaired = true;
    const isPlain = this.#breakage === 'uncaught' && this.#below(2) === 0;
    if (error === 'undeliverable') await flow().retry('top', isPlain ? {} : { from: 'send' });
    const { state, error: last } = await settled();
    if (state !== 'completed' || (await flow().size()) > 0)
      this.#problems.add(`after the retry, the run is ${state} (${last}), or an item is left over`);
    await this.#drain();
    await this.#business?.finish(this.#client, () => this.#drain());
    this.#crashAll();
    return [...this.#problems];
  }

  async #drain(): Promise<void> {
    const isBusy = async () =>
      (await this.#client.queues()).some(
        ({ counts }) => counts.waiting + counts.delayed + counts.running + counts.sleeping > 0,
      );
    for (let ms = 1_000; ms < 2e6 && (await isBusy()); ms *= 1.5)
      await this.#cluster.clock.advance(ms);
  }

  #below(max: number): number {
    return Math.floor(this.#random.fraction() * max);
  }

  /** One step of a rolling deploy or of a rollback. */
  #replace(at: number, isNew: boolean): void {
    const old = this.#replicas[at];
    if (old?.isDead === false) {
      old.isDead = this.#below(3) === 0;
      if (old.isDead) this.#cluster.crash(old.store);
      else void old.store.close({ drainMs: this.#below(2_000), graceMs: 500 });
      this.#replicas.push(old);
    }
    const store = openSlow(this.#cluster, () => 1 + this.#below(8));
    const version = Number(isNew && this.#usesVersion);
    const flow = store.workflow('flow', json<Task>(), {
      attempts: 50,
      retryMs: 20,
      version,
    });
    const replica = { store, flow, isNew, isDead: false };
    this.#replicas[at] = replica;
    this.#business?.work(store, replica);
    void flow.work(
      async ({ program, at, continues }, run) => {
        if (continues) return run.continueAsNew({ program, at });
        await this.#evaluate(replica, run, program, at);
        return run.id === 'top' ? this.#mailing(replica, run) : undefined;
      },
      { concurrency: 100 },
    );
  }

  #crashAll(): void {
    for (const replica of this.#replicas) replica.isDead = true;
    for (const { store } of [...this.#replicas, { store: this.#client }])
      this.#cluster.crash(store);
  }

  async #recover(restore: () => Promise<void>): Promise<void> {
    this.#crashAll();
    await this.#cluster.clock.advance(20);
    await restore();
    this.#epoch++;
    this.#client = this.#cluster.open();
    for (const at of [0, 1]) this.#replace(at, this.#replicas[at]!.isNew);
  }

  /** One branch fails until an operator has repaired it. */
  async #mailing({ isDead }: Replica, run: WorkflowRun): Promise<void> {
    const send = (to: number): boolean => {
      if (to !== 1 && this.#isRepaired && !isDead)
        this.#problems.add('a retry repeats a sound branch');
      if (to !== 1 || this.#isRepaired) return true;
      if (this.#breakage === 'status') return false;
      throw new PermanentError('undeliverable');
    };
    try {
      await run.map('mails', numbers(3), async (to) => {
        if (!(await run.step('send', () => send(to)))) throw new PermanentError('undeliverable');
      });
    } catch (error) {
      if (this.#breakage === 'rethrown') await run.step('alert', () => {});
      throw error;
    }
  }

  async #evaluate(
    replica: Replica,
    run: WorkflowRun,
    program: Program,
    at: string,
  ): Promise<unknown> {
    const { id } = program;
    const path = `${at}/${id}`;
    const part = (inner: Program, key = '') => this.#evaluate(replica, run, inner, `${path}${key}`);
    const step = (variant: string, ms: number, fails = 0) =>
      run.step(
        id + variant,
        (given) => this.#request(replica, run.id, path + variant, given, { ms, fails }),
        { attempts: fails === always ? 2 : 50 },
      );
    switch (program.type) {
      case 'step':
        return step('', program.ms, program.fails);
      case 'wait':
        return run.waitFor('e', { timeoutMs: program.ms });
      // A native race reports nothing about its losers, so it stands for one more patch.
      case 'native-race':
      case 'patch':
        await step(replica.isNew && (await run.patched(id)) ? '#new' : '#old', 101);
        return run.sleep(id, 300);
      case 'child':
        return run.invoke(id, replica.flow, {
          program: program.body,
          at: path,
          continues: path.length % 2 === 0,
        });
      case 'race':
        return this.#race(
          replica,
          run,
          id,
          path,
          program.parts.map((each, index) => () => part(each, `:${index}`)),
        );
      default:
        return runControlFlow(run, program, part);
    }
  }

  async #race(
    replica: Replica,
    run: WorkflowRun,
    name: string,
    path: string,
    parts: (() => Promise<unknown>)[],
  ): Promise<void> {
    let first: number | undefined;
    const branches = parts.map((part, index) => () => part().finally(() => (first ??= index)));
    const check = (winner: unknown, { losers }: RaceLosses): void => {
      const reported = losers.filter(({ state }) => state === 'succeeded' || state === 'unknown');
      for (const { effect, key, runId, epoch } of replica.isDead ? [] : this.#ledger) {
        const hasLost = effect.startsWith(`${path}:`) && !effect.startsWith(`${path}:${winner}/`);
        if (
          hasLost &&
          runId === run.id &&
          epoch === this.#epoch &&
          !reported.some(({ id }) => id === key)
        )
          this.#problems.add(`${effect} took effect and is not reported`);
      }
    };
    try {
      const outcome = await run.race(name, Object.fromEntries(branches.entries()));
      check(outcome.winner, outcome);
    } catch (error) {
      check(first, error as RaceLosses);
      throw error;
    }
  }

  /** The effect happens at once, and the response takes `ms`. Some steps also push an item. */
  async #request(
    replica: Replica,
    runId: string,
    effect: string,
    { id: key, signal, writes }: StepRun,
    { ms, fails }: { ms: number; fails: number },
  ): Promise<void> {
    if (replica.isDead) return forever();
    this.#tries.set(effect, (this.#tries.get(effect) ?? 0) + 1);
    if (this.#tries.get(effect)! <= fails) throw new Error(effect);
    this.#book({ effect, key, runId, epoch: this.#epoch });
    await this.#cluster.sleep(ms);
    if (ms % 2 === 1) signal.throwIfAborted();
    const program = { type: 'step', id: 'pushed', ms: 1, fails: 0, retryMs: 1 } as const;
    if (ms % 3 === 0) writes.push(replica.flow, { program, at: effect });
  }

  #book(entry: Entry): void {
    const [purpose] = entry.effect.split('#');
    for (const { effect, key, epoch } of this.#ledger) {
      if (key === entry.key && effect !== entry.effect)
        this.#problems.add(`${effect} shares its key`);
      if (key === entry.key) continue;
      if (effect === entry.effect) this.#problems.add(`${effect} happened under two keys`);
      else if (epoch === entry.epoch && effect.startsWith(`${purpose}#`))
        this.#problems.add(`${purpose} happened in both versions`);
    }
    this.#ledger.push(entry);
  }
}
