/** Runs one random workflow program under latency and faults, and checks the promises of workflows. */
import { isDeepStrictEqual } from 'node:util';
import { QuorateError } from '../../../src/base/errors.ts';
import { SeededRandom } from '../../../src/base/seeded-random.ts';
import {
  json,
  type RaceLosses,
  type StepRun,
  type Store,
  type Workflow,
  type WorkflowRun,
} from '../../../src/store.ts';

import { runControlFlow } from './control-flow.ts';
import { forever, numbers } from './rig.ts';
import { VirtualCluster } from './virtual-cluster.ts';
import { always, generate, interpret, type Program } from './workflow-programs.ts';

interface Task {
  readonly program: Program;
  readonly at: string;
}

interface Instance {
  readonly store: Store;
  readonly flow: Workflow<Task>;
  /** The old code lacks the program's patches. */
  readonly isOld: boolean;
  isDead: boolean;
}

const options = { attempts: 50, retryMs: 20 } as const;
const isUnder = (path: string, prefix: string): boolean => path.startsWith(`${prefix}/`);

/** Returns the violations. */
export function runTrial(seed: number): Promise<string[]> {
  return new Trial(seed).run();
}

class Trial {
  readonly #cluster = new VirtualCluster('native');
  readonly #random: SeededRandom;
  readonly #problems: string[] = [];
  /** By path: what the handler saw there, which must be the same every time. */
  readonly #seen = new Map<string, unknown>();
  readonly #tries = new Map<string, number>();
  /** The steps whose callbacks have returned, with their run and name. */
  readonly #done = new Map<string, { readonly id: string; readonly name: string }>();
  /** The losing branches of the races that have returned. */
  readonly #losers = new Set<string>();
  readonly #running = new Map<object, string>();
  /** The paths of the steps and children that were called. */
  readonly #called = new Set<string>();
  readonly #taken = new Map<string, unknown>();
  #hasFaults = false;

  constructor(seed: number) {
    this.#random = new SeededRandom(seed);
  }

  async run(): Promise<string[]> {
    const cluster = this.#cluster;
    const program = generate(this.#random);
    const client = cluster.open();
    const flow = client.workflow<Task>('flow');
    const faults = this.#below(3) === 0 ? 0 : 1 + this.#below(5);
    let isOld = faults > 0 && this.#below(3) === 0;
    const instances = numbers(2).map(() => this.#start(isOld));
    const accepted: number[] = [];
    await flow.push({ program, at: '' }, { id: 'top' });
    for (const event of numbers(this.#below(5)))
      cluster.clock.after(
        1 + this.#below(3_000),
        async () => (await flow.send('top', 'e', event)) && accepted.push(event),
      );
    const isFinished = async () => (await flow.get('top'))!.finishedAt !== undefined;
    for (let left = faults; left > 0 && !(await isFinished()); left--) {
      await cluster.clock.advance(1 + this.#below(1_200));
      const isDeploy = isOld && this.#below(2) === 0;
      isOld &&= !isDeploy;
      this.#hasFaults = true;
      const kind = this.#below(isDeploy ? 2 : 4);
      for (const at of isDeploy ? [0, 1] : [this.#below(2)]) {
        const victim = instances[at]!;
        if (kind > 1) {
          cluster.setConnected(victim.store, false);
          await cluster.clock.advance(50 + this.#below(kind === 2 ? 1_500 : 7_000));
          cluster.setConnected(victim.store, true);
          continue;
        }
        victim.isDead = kind === 0;
        if (victim.isDead) cluster.crash(victim.store);
        else void victim.store.close({ drainMs: this.#below(2_000), graceMs: 500 });
        instances[at] = this.#start(isOld);
      }
    }
    for (let stepMs = 2_000; stepMs < 2e6 && !(await isFinished()); stepMs *= 1.5)
      await cluster.clock.advance(stepMs);
    await cluster.clock.advance(3_000);
    const { state, result, error, events = [] } = (await flow.get('top'))!;
    const expected =
      state === 'completed' && interpret(program, '', (path) => this.#seen.get(path));
    if (state !== 'completed') this.#problems.push(`the run is ${state}: ${error}`);
    else if (!isDeepStrictEqual(result, expected))
      this.#problems.push(
        `the result is ${JSON.stringify(result)}, not ${JSON.stringify(expected)}`,
      );
    else
      this.#checkEvents(
        accepted,
        events.map(({ value }) => value),
      );
    if ((await flow.size()) > 0) this.#problems.push('a child is left over');
    for (const { text, fields } of cluster.lines)
      if (/has changed|unexpected|outside a step/.test(text))
        this.#problems.push(`${text} ${JSON.stringify(fields)}`);
    for (const { store } of [...instances, { store: client }]) cluster.crash(store);
    return this.#problems;
  }

  #below(max: number): number {
    return Math.floor(this.#random.fraction() * max);
  }

  #start(isOld: boolean): Instance {
    const cluster = this.#cluster;
    const store = openSlow(cluster, () => 1 + this.#below(8));
    const instance = {
      store,
      flow: store.workflow('flow', json<Task>(), options),
      isOld,
      isDead: false,
    };
    void instance.flow.work(({ program, at }, run) => this.#evaluate(instance, run, program, at), {
      concurrency: 100,
    });
    return instance;
  }

  #saw<Value>(path: string, value: Value): Value {
    if (this.#seen.has(path) && !isDeepStrictEqual(this.#seen.get(path), value))
      this.#problems.push(
        `a replay differs at ${path}: ${JSON.stringify([this.#seen.get(path), value])}`,
      );
    this.#seen.set(path, value);
    return value;
  }

  async #evaluate(
    instance: Instance,
    run: WorkflowRun,
    program: Program,
    at: string,
  ): Promise<unknown> {
    const { id } = program;
    const path = `${at}/${id}`;
    const part = (inner: Program, key = '') =>
      this.#evaluate(instance, run, inner, `${path}${key}`);
    const step = (name: string, where: string, ms: number, fails = 0, retryMs = 1) => {
      this.#called.add(where);
      const work = (given: StepRun) =>
        this.#work(instance, { id: run.id, name }, where, given, ms, fails);
      return run.step(name, work, { attempts: fails === always ? 2 : 50, retryMs });
    };
    switch (program.type) {
      case 'step':
        return this.#saw(path, await step(id, path, program.ms, program.fails, program.retryMs));
      case 'wait': {
        const event = await run.waitFor('e', { timeoutMs: program.ms });
        if (event !== undefined) this.#taken.set(path, event);
        return this.#saw(path, event ?? null);
      }
      case 'native-race': {
        const deadline = run.sleep(id, program.ms + this.#slackOf(path));
        return this.#saw(
          path,
          (await Promise.race([step(id, `${path}/step`, program.ms), deadline])) ?? null,
        );
      }
      case 'patch':
        if (instance.isOld) return null;
        if (this.#saw(path, await run.patched(path))) await step(id, `${path}/step`, 5);
        else if (!this.#hasFaults && !this.#hasLost(path))
          this.#problems.push(`${path} is not patched in a new run`);
        return null;
      case 'child':
        this.#called.add(path);
        return run.invoke(id, instance.flow, { program: program.body, at: path });
      case 'race':
        return this.#race(
          run,
          id,
          path,
          program.parts.map((each, index) => () => part(each, `:${index}`)),
        );
      default:
        return runControlFlow(run, program, part);
    }
  }

  /** Puts a native race's deadline within the latency of its step's end. */
  #slackOf(path: string): number {
    return (path.length * 7) % 20;
  }

  async #race(
    run: WorkflowRun,
    name: string,
    path: string,
    parts: (() => Promise<unknown>)[],
  ): Promise<unknown> {
    let first: number | undefined;
    const branches = parts.map((part, index) => () => part().finally(() => (first ??= index)));
    const check = (winner: number, { succeeded, unknown }: RaceLosses, isOwn: boolean): void => {
      this.#saw(path, winner);
      this.#saw(`${path}/losses`, [succeeded, unknown]);
      const losers = numbers(parts.length).flatMap((index) =>
        index === winner ? [] : `${path}:${index}`,
      );
      const isLosers = (step: string) => losers.some((loser) => isUnder(step, loser));
      for (const loser of losers) this.#losers.add(loser);
      if (!this.#hasFaults)
        for (const step of this.#running.values())
          if (isLosers(step)) this.#problems.push(`${step} still runs after its race`);
      const done = [...this.#done].flatMap(([step, { id, name }]) =>
        id === run.id && isLosers(step) ? name : [],
      );
      for (const each of done)
        if (!succeeded.includes(each) && !unknown.includes(each))
          this.#problems.push(`${path} does not report ${each}`);
      if (
        isOwn &&
        !this.#hasFaults &&
        [...this.#called].every((each) => !isLosers(each)) &&
        succeeded.length + unknown.length > 0
      )
        this.#problems.push(`${path} reports steps that were never called`);
    };
    try {
      const outcome = await run.race(name, Object.fromEntries(branches.entries()));
      check(Number(outcome.winner), outcome, true);
      return [Number(outcome.winner), outcome.value];
    } catch (error) {
      check(first!, error as RaceLosses, false);
      throw error;
    }
  }

  async #work(
    instance: Instance,
    step: { readonly id: string; readonly name: string },
    path: string,
    { signal }: StepRun,
    ms: number,
    fails: number,
  ): Promise<string> {
    if (instance.isDead) return forever();
    if (this.#seen.has(path)) this.#problems.push(`${path} runs again after its result was seen`);
    if (this.#hasLost(path)) this.#problems.push(`${path} starts after its race has returned`);
    this.#running.set(signal, path);
    await this.#cluster.sleep(ms);
    this.#running.delete(signal);
    if (instance.isDead) return forever();
    if (ms % 2 === 1) signal.throwIfAborted();
    this.#tries.set(path, (this.#tries.get(path) ?? 0) + 1);
    if (this.#tries.get(path)! <= fails) throw new Error(path);
    this.#done.set(path, step);
    return path;
  }

  #hasLost(path: string): boolean {
    return [...this.#losers].some((loser) => isUnder(path, loser));
  }

  /** Each event is consumed once or reported. A loser consumes one only if it went on to a step. */
  #checkEvents(accepted: readonly number[], left: readonly unknown[]): void {
    const isReported = this.#cluster.lines.some(({ text }) =>
      text.includes(`${left.length} unconsumed`),
    );
    if (left.length > 0 && !isReported && !this.#hasFaults)
      this.#problems.push('unconsumed events are not reported');
    for (const event of accepted) {
      const takers = [...this.#taken].flatMap(([path, value]) => (value === event ? path : []));
      const uses =
        takers.filter((path) => !this.#hasLost(path)).length + Number(left.includes(event));
      const mayBeFollowed = [...this.#losers].some(
        (loser) =>
          takers.some((path) => isUnder(path, loser)) &&
          [...this.#called].some((path) => isUnder(path, loser)),
      );
      if (uses > 1 || (uses === 0 && !mayBeFollowed))
        this.#problems.push(`event ${event} was used ${uses} times`);
    }
  }
}

/** A store whose requests and responses take time, and so can be lost. */
export function openSlow(cluster: VirtualCluster, latencyMs: () => number): Store {
  return cluster.open((backend) => {
    const native = backend.native.bind(backend);
    backend.native = async (request, limits) => {
      await cluster.sleep(latencyMs());
      const response = await native(request, limits);
      await cluster.sleep(latencyMs());
      try {
        backend.checkConnected();
      } catch {
        throw new QuorateError('connection-lost', 'the response was lost', {
          maybeApplied: true,
        });
      }
      return response;
    };
    return backend;
  });
}
