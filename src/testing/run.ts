/** Runs one plan: starts the instances, makes the workload's calls, lets the run settle, and checks it. */
import type { Work } from '../store/runtime/work.ts';
import type { Store } from '../store/store.ts';
import { Clients } from './clients.ts';
import type { Finding } from './findings.ts';
import type { Settings } from './options.ts';
import type { Plan } from './plans.ts';
import type { SimulatedProcess } from './simulated-process.ts';
import { Stage } from './stage.ts';
import { complaintOf } from './verdict.ts';

/** Work counts as never settling after this many clock steps without progress. */
const stalledStepsMax = 20_000;
/** Progress only earns this many, or each retry of an endless handler would start the count again. */
const stepsPerProgress = 500;
/** An idle step, as of a schedule that is not due, is far cheaper than a call. */
const stepsPerCall = 20;

export class Run {
  readonly plan: Plan;
  readonly stage: Stage;
  readonly clients: Clients;
  /** The queues that still had items when `check` ran. Only for the run that is reported. */
  busyQueues: string[] = [];
  /** The store refers weakly to a handler that it has abandoned, so this keeps it. */
  #jobs: Work[] = [];
  /** How often the clock has moved. */
  #steps = 0;

  constructor(settings: Settings, plan: Plan, isTraced = false) {
    this.plan = plan;
    this.stage = new Stage(settings, plan, isTraced);
    this.clients = new Clients(this.stage);
  }

  get finding(): Finding | undefined {
    return this.stage.findings.first;
  }

  /** A measure of its CPU time, in calls. */
  get cost(): number {
    return this.stage.calls.length + this.#steps / stepsPerCall;
  }

  async play(): Promise<this> {
    const { stage, clients } = this;
    const { beforeRun, instances } = stage.settings;
    await this.#call('beforeRun()', 'error', stage.world, () => beforeRun?.());
    for (let count = 0; count < instances && !this.finding; count++) stage.launch(0);
    await this.#waitFor(() => stage.running.length < instances && 'start()');
    stage.bucket.upload();
    stage.phase = 'working';
    if (!this.finding) clients.start(this.plan.calls);
    await this.#settle();
    stage.phase = 'checking';
    await this.#check();
    for (const instance of [...stage.instances]) instance.kill();
    await stage.clock.settle();
    for (const cleanup of stage.cleanups) cleanup();
    return this;
  }

  async #settle(): Promise<void> {
    const { settling } = this.stage;
    for (;;) {
      await this.#waitFor(() => this.#unfinished());
      if (this.finding || settling.leftMs <= 0) return;
      const wasQuiet = settling.quietInMs <= 0;
      await this.#step(Math.min(settling.leftMs, wasQuiet ? Infinity : settling.quietInMs));
      if (!wasQuiet && settling.quietInMs <= 0 && !(await this.#hasWorkAhead())) return;
    }
  }

  /** Whether there is a timer, a schedule or an unfinished item. */
  async #hasWorkAhead(): Promise<unknown> {
    const { stage } = this;
    const [instance] = stage.running;
    if (instance === undefined || stage.settling.hasTimers) return true;
    const { store } = instance;
    stage.phase = 'checking';
    const hasWork = await this.#call('the store', 'error', instance, async () => {
      const scheduled = store.core.scheduledQueues.size + (await store.jobs()).length;
      return scheduled > 0 || (await busyQueuesOf(store)).length > 0;
    });
    stage.phase = 'working';
    return hasWork;
  }

  #unfinished(): string | false {
    const { instances, running, settings } = this.stage;
    this.#jobs = [...instances].flatMap(({ store }) => store.core.work.filter(() => true));
    const [call] = this.clients.pending;
    const [job] = this.#jobs;
    if (job !== undefined)
      return `the handler of item ${job.init.id} in queue ${job.init.item?.queue}`;
    if (running.length < settings.instances) return 'start()';
    return call !== undefined && `workload call ${call}`;
  }

  async #check(): Promise<void> {
    const { settings, running, findings, trace } = this.stage;
    const [instance] = running;
    if (instance === undefined) return;
    const context = { app: instance.app, outcomes: [...this.clients.outcomes] };
    const list = () => busyQueuesOf(instance.store).catch(() => []);
    if (trace) this.busyQueues = (await this.#call('the store', 'error', instance, list)) ?? [];
    const check = async () => settings.check && complaintOf(await settings.check(context));
    const complaint = await this.#call('check()', 'check', instance, check);
    if (complaint !== undefined) findings.report('check', complaint);
  }

  /** Calls the user's function, and moves the clock until it has settled. */
  async #call<Value>(
    name: string,
    rule: Finding['rule'],
    where: SimulatedProcess,
    code: () => Value | Promise<Value>,
  ) {
    if (this.finding) return undefined;
    let result: { value: Value } | undefined;
    where
      .enter(async () => code())
      .then(
        (value) => (result = { value }),
        (error: unknown) => this.stage.findings.threw(rule, `${name} threw`, error),
      );
    await this.#waitFor(() => result === undefined && name);
    return result?.value;
  }

  /** Moves the clock for as long as `pending` names something. */
  async #waitFor(pending: () => string | false): Promise<void> {
    const { clock, settling, findings } = this.stage;
    const fromMs = clock.monotonicMs();
    await clock.settle();
    for (let stalledSteps = 0; !this.finding; stalledSteps++) {
      const what = pending();
      if (what === false) return;
      const { progressMs } = settling;
      const leftMs = settling.stalledInMs(fromMs, this.#jobs.length > 0);
      if (leftMs <= 0 || stalledSteps > stalledStepsMax) {
        const text = `${what} never settles: it waits for something that does not happen, or for real I/O`;
        return findings.report('never-settles', text);
      }
      await this.#step(leftMs);
      if (settling.progressMs > progressMs)
        stalledSteps = Math.max(0, stalledSteps - stepsPerProgress);
    }
  }

  async #step(limitMs: number): Promise<void> {
    const { clock, computations } = this.stage;
    this.#steps++;
    if (computations.length > 0) await Promise.all(computations.splice(0));
    await clock.advance(Math.min(clock.idleMs, limitMs));
  }
}

async function busyQueuesOf(store: Store): Promise<string[]> {
  const names = (await store.queues()).map(({ name }) => name);
  const sizes = await Promise.all(names.map((name) => store.queue(name).size()));
  return names.filter((_, at) => sizes[at]! > 0);
}
