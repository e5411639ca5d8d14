/**
 * Stored schedules through random deploys and faults. No item is retained, so the queue cannot hide a second
 * push. Each item's completion writes a key instead, which a restore loses together with its push.
 */
import { QuorateError } from '../../../src/base/errors.ts';
import type { Store } from '../../../src/store/store.ts';
import { json } from '../../../src/store/values/formats.ts';
import { all } from '../../store/support/virtual-cluster.ts';
import { untilHealthy } from './aftermath.ts';
import { ClusterWorld, type Replica } from './cluster-world.ts';
import { quotaBytes, Shortages } from './shortages.ts';

const steps = ['deploy', 'crash', 'partition', 'packet loss', 'full store', 'restore'] as const;
export type Step = (typeof steps)[number];
const everySecond = { cron: '* * * * * *', overlap: true };
const startupSchedules = {
  cron: everySecond,
  interval: { everyMs: 1_500, overlap: true },
  slow: { everyMs: 1_000 },
};
const quotaFills = 8;

const queueOf = (store: Store) =>
  store.queue('q', json<number>(), { keepCompleted: { count: 0 }, attempts: 100 });
const timeOf = (itemId: string): number => Date.parse(itemId.split('@')[1]!);

/** Resolves to the violations by check, and to what the run has covered. */
export async function runScheduleDeploys(seed: number, plan?: readonly Step[]) {
  const run = new Run(seed);
  await run.play(plan ?? run.shuffledSteps());
  return { violations: run.violations, seen: run.seen };
}

class Run {
  readonly violations: Record<string, string> = {};
  readonly seen = new Set<string>();
  readonly #cluster: ClusterWorld;
  readonly #shortages: Shortages;
  readonly #recovers: boolean;
  /** Grows when writes may have been lost. */
  #epoch = 0;
  #serial = 0;
  #isOver = false;
  #lastSlow = { id: '', epoch: 0 };

  constructor(seed: number) {
    // The cron library reads the real time, although its results do not depend on it.
    this.#cluster = new ClusterWorld(seed, { trap: false });
    this.#shortages = new Shortages(this.#cluster);
    this.#recovers = seed % 2 === 0;
    this.#cluster.onReady = (replica) => this.#startService(replica);
  }

  shuffledSteps(): Step[] {
    const left = [...steps];
    return steps.map(() => left.splice(this.#below(left.length), 1)[0]!);
  }

  async play(plan: readonly Step[]): Promise<void> {
    const cluster = this.#cluster;
    await this.#fillUp();
    const managing = this.#manage();
    for (const step of plan) {
      await cluster.pass(2_000 + this.#below(1_000));
      await this.#take(step);
      await this.#fillUp();
    }
    this.#isOver = true;
    const { store } = cluster.running[0]!;
    await untilHealthy(cluster, store!);
    await cluster.run(managing);
    await cluster.pass(8_000);
    await cluster.run(this.#check(store!));
  }

  async #take(step: Step): Promise<void> {
    const cluster = this.#cluster;
    const { network } = cluster.world;
    const victim = cluster.running[this.#below(3)]!;
    if (step === 'deploy') {
      for (const old of cluster.running) {
        await cluster.run(this.#start().opened);
        await cluster.run(cluster.stop(old));
      }
    } else if (step === 'crash') {
      cluster.kill(victim, 'lost');
      await cluster.run(this.#start(victim).opened);
    } else if (step === 'partition') {
      const others = cluster.running.filter((each) => each !== victim).map(({ name }) => name);
      network.partition([victim.name], others, { oneWay: this.#below(2) === 0 });
      await cluster.pass(4_000);
      network.heal();
    } else if (step === 'packet loss') {
      network.setFaults({ lossChance: 0.1 });
      await cluster.pass(3_000);
      network.setFaults({ lossChance: 0 });
    } else if (step === 'full store') {
      for (let left = quotaFills; left > 0; left--) this.#shortages.fillQuota(victim);
      await cluster.pass(4_000);
      if (cluster.lines.some((line) => /scheduled items.*is full/.test(line))) this.seen.add(step);
      void this.#shortages.freeQuota();
      await untilHealthy(cluster, victim.store!);
    } else {
      this.#epoch++;
      for (const replica of cluster.running) cluster.kill(replica);
      if (!this.#recovers) await cluster.run(cluster.restore({ force: true }));
    }
  }

  async #fillUp(): Promise<void> {
    const cluster = this.#cluster;
    while (cluster.running.length < 3) this.#start();
    await cluster.run(Promise.all(cluster.running.map(({ opened }) => opened)));
  }

  #start(volumeOf?: Replica): Replica {
    const recovery = this.#recovers && ({ recover: 'auto', leaseMs: 6_000 } as const);
    const cluster = { probationMs: 0, backupEveryMs: 3_000, ...recovery };
    const limits = { historyMs: 2_000, sessionTtlMs: 2_000, timeoutMs: 3_000 };
    return this.#cluster.start(
      { cluster, ...limits, quotaBytes: quotaFills * quotaBytes },
      volumeOf,
    );
  }

  /** Each replica works, and puts the same schedules with its own payload until that succeeds. */
  #startService(replica: Replica): void {
    this.#disturbCalls(replica);
    const queue = queueOf(replica.store!);
    const handle: Parameters<typeof queue.work>[0] = async (_, { id, writes }) => {
      if (id.startsWith('slow')) await this.#runSlowly(replica.store!, id);
      writes.put(`done/${id}/${this.#serial++}`, '');
    };
    void queue.work(handle, { concurrency: 10 });
    for (const [id, options] of Object.entries(startupSchedules)) {
      const put = (): unknown =>
        queue.schedules
          .put(id, this.#serial++, options)
          .catch(() => replica.isStopping || replica.ports!.clock.after(500, put));
      put();
    }
  }

  async #runSlowly(store: Store, id: string): Promise<void> {
    const { id: previous, epoch } = this.#lastSlow;
    if (previous !== '' && previous < id) {
      const item = await queueOf(store).get(previous);
      if (item && epoch === this.#epoch) this.violations.overlap = `${id} ran beside ${previous}`;
    }
    if (previous < id) this.#lastSlow = { id, epoch: this.#epoch };
    await store.core.client.rest(1_700);
  }

  /** Delays requests, so that transactions overlap, and loses replies. */
  #disturbCalls({ backend, ports }: Replica): void {
    const native = backend!.native.bind(backend);
    backend!.native = async (request, limits) => {
      if (!this.#isOver && this.#below(2) === 0)
        await new Promise<void>((resolve) => ports!.clock.after(this.#below(150), resolve));
      const reply = await native(request, limits);
      if (this.#isOver || this.#below(20) > 0) return reply;
      throw new QuorateError('connection-lost', 'the reply was lost', { maybeApplied: true });
    };
  }

  /** Starts a schedule and stops it at its due time, over and over. A call may fail, or die with its replica. */
  async #manage(): Promise<void> {
    while (!this.#isOver) {
      const ready = this.#cluster.running.filter(({ store }) => store !== undefined);
      const store = ready[this.#below(ready.length || 1)]?.store;
      const round = store && this.#startAndStop(store).catch((error) => this.#expected(error));
      await Promise.race([round, this.#cluster.sleep(8_000)]);
      await this.#cluster.sleep(100);
    }
  }

  async #startAndStop(store: Store): Promise<void> {
    const { schedules } = queueOf(store);
    const { client, clock } = store.core;
    const [id, stop] = [`managed-${this.#serial++}`, this.#below(2) ? 'pause' : 'delete'] as const;
    await schedules.put(id, 0, { ...everySecond, limit: 3 });
    await client.rest(1_000 - (clock.wallMs() % 1_000));
    await schedules[stop](id);
    const [stoppedMs, stopped] = [clock.wallMs(), await schedules.get(id)];
    await client.rest(1_200);
    const later = await schedules.get(id);
    const isStopped = later?.nextAt === undefined && later?.pushed === stopped?.pushed;
    const hasLateItem = (await all(store.entries({ prefix: `done/${id}@` }))).some(
      ({ key }) => timeOf(key.split('/')[1]!) > stoppedMs,
    );
    if (!isStopped || hasLateItem) this.violations.stopped = `${id} went on after ${stop}()`;
    this.seen.add(stop);
  }

  #expected(error: unknown): void {
    const isExpected = ['timeout', 'no-space', 'closing'].includes(Object(error).code);
    if (!isExpected) this.violations.errors = String(error);
  }

  /** Stops every schedule, lets the queue drain, and compares what was pushed with what was done. */
  async #check(store: Store): Promise<void> {
    const queue = queueOf(store);
    const endMs = store.now().getTime();
    for await (const { id } of queue.schedules.list()) await queue.schedules.pause(id);
    while ((await queue.size()) > 0) await store.core.client.rest(500);
    const done = (await all(store.entries({ prefix: 'done/' }))).map(
      ({ key }) => key.split('/')[1]!,
    );
    const twice = done.find((id, at) => done.indexOf(id) < at);
    if (twice !== undefined) this.violations.once = `${twice} was pushed twice`;
    for await (const { id, pushed, skipped, everyMs = 1_000 } of queue.schedules.list()) {
      const times = done.filter((each) => each.startsWith(`${id}@`)).map(timeOf);
      if (times.length !== pushed)
        this.violations.counted = `${id} pushed ${pushed} items, and ${times.length} ran`;
      if (times.some((timeMs) => (timeMs - times[0]!) % everyMs !== 0))
        this.violations.steady = `the times of ${id} have shifted`;
      if (id in startupSchedules && !(times.at(-1)! > endMs - 4_000))
        this.violations.alive = `${id} has stopped`;
      if (skipped > 0) this.seen.add('skip');
    }
  }

  #below(count: number): number {
    return this.#cluster.world.random.below(count);
  }
}
