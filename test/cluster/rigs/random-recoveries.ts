/**
 * Random losses of a cluster with `recover: 'auto'`, under clock drift, pauses and one-sided bucket
 * outages. Even seeds also run out of space. No operator helps. The audit checks what the mode promises:
 * - Once a recovered cluster has responded, no call that begins later is served by an earlier one.
 * - A lock has one holder, unless that is paused, and fencing tokens grow.
 * - A flushed write is never lost.
 * - The store is back once the faults stop.
 */

import { hasCode } from '../../../src/base/has-code.ts';
import type { SeededRandom } from '../../../src/base/seeded-random.ts';
import { revisionsPerRestore } from '../../../src/member/backup/restore-bumps.ts';
import { checkAftermath, untilHealthy } from './aftermath.ts';
import { ClusterWorld, type Replica } from './cluster-world.ts';
import { quotaBytes, Shortages } from './shortages.ts';

const leaseMs = 2_000;
const steps = 4;
const replicasMax = 4;
/** Unflushed writes count as used, and this workload alone would exceed a quota of one fill. */
const quotaFills = 4;
const actions = ['wipe', 'isolate', 'isolate', 'crash', 'stop', 'cut', 'outage', 'pause', 'heal'];

/** Resolves to the number of recoveries. @throws an error that names the seed and what went wrong */
export async function runRandomRecoveries(seed: number, mustReturn = true): Promise<number> {
  const run = new Run(seed, mustReturn && seed % 2 === 0);
  try {
    await run.play().catch((error: unknown) => {
      if (mustReturn) throw error;
    });
    const recoveries = run.cluster.record?.recoveries ?? 0;
    if (mustReturn && run.violations.length === 0) await run.replaceAll();
    if (run.violations.length > 0) throw new Error(run.violations[0]);
    return recoveries;
  } catch (cause) {
    const story = [...run.story, ...run.cluster.lines.slice(-12)].join('\n');
    throw new Error(`seed ${seed} (auto): ${(cause as Error).message}\n${story}`, { cause });
  }
}

/** For planted bugs: fails only if the audit does, not if the cluster merely stays down. */
export function runRecoveriesForViolations(seed: number): Promise<number> {
  return runRandomRecoveries(seed, false);
}

class Run {
  readonly cluster: ClusterWorld;
  readonly story: string[] = [];
  readonly violations: string[] = [];
  readonly #random: SeededRandom;
  readonly #shortages: Shortages | undefined;
  readonly #flushed: string[] = [];
  readonly #holders = new Map<Replica, AbortSignal>();
  readonly #paused = new Set<Replica>();
  /** The replicas that new ones cannot reach either. */
  #isolated: Replica[] = [];
  #generation = 0;
  #token = 0;

  constructor(seed: number, hasShortages: boolean) {
    this.cluster = new ClusterWorld(seed);
    this.#random = this.cluster.world.random;
    this.#shortages = hasShortages ? new Shortages(this.cluster) : undefined;
    this.cluster.onReady = (replica) => {
      void this.#repeat(replica, (key) => this.#write(replica, key));
      void this.#repeat(replica, () => this.#lock(replica));
    };
  }

  async play(): Promise<void> {
    const { cluster } = this;
    cluster.bucket.failureRate = this.#pick([0, 0, 0.02]);
    const first = Array.from({ length: 1 + this.#random.below(3) }, () => this.#start().opened);
    await cluster.run(Promise.all(first));
    for (let step = 0; step < steps && this.violations.length === 0; step++) {
      if (this.#shortages !== undefined) await this.#fill(this.#shortages);
      await cluster.pass(this.#random.below(1_000));
      const action = this.#pick(actions);
      this.#fault(action);
      // An isolated cluster tests the lease only if a replacement has the time to start.
      const waitMs = this.#pick(
        action === 'isolate' ? [3_000, 14_000, 14_000] : [300, 3_000, 8_000],
      );
      await cluster.pass(waitMs * (0.5 + this.#random.fraction()));
    }
    this.#heal();
    cluster.bucket.failureRate = 0;
    this.#shortages?.freeDisks();
    void this.#shortages?.freeQuota();
    const last = this.#start();
    const store = await cluster.run(last.opened);
    // The platform restarts a process that its full disk has stopped.
    for (const replica of cluster.running.filter(({ error }) => hasCode(error, 'disk-full'))) {
      cluster.kill(replica);
      this.#start(replica);
    }
    const failed = cluster.running.find(({ error }) => error !== undefined);
    if (failed !== undefined) throw new Error(`${failed.name} failed: ${failed.error}`);
    await cluster.until(() => cluster.running.every((each) => each.store !== undefined));
    const patient = { timeoutMs: 50_000 };
    await cluster.run(Promise.all(cluster.running.map((each) => each.store!.get('k', patient))));
    if (this.#shortages !== undefined) {
      await this.#shortages.untilFillsEnd();
      await untilHealthy(cluster, store);
    }
    await cluster.run(store.lock('last', () => {}));
    const keys = [...this.#flushed];
    const values = await cluster.run(Promise.all(keys.map((key) => store.get(key, patient))));
    const lost = keys.filter((_, at) => values[at] === undefined);
    if (lost.length > 0) this.violations.push(`the flushed writes ${lost} are lost`);
  }

  replaceAll(): Promise<void> {
    return checkAftermath(this.cluster, () => this.#start());
  }

  async #fill(shortages: Shortages): Promise<void> {
    const { running, world } = this.cluster;
    const what = this.#pick(['nothing', 'the quota', 'one disk', 'every disk']);
    const victim = this.#pick(running);
    this.story.push(`${Math.round(world.nowMs)} ms: ${victim.name} fills ${what}`);
    if (what === 'the quota')
      for (let left = quotaFills; left > 0; left--) shortages.fillQuota(victim);
    else if (what === 'one disk') shortages.fillDisk(victim);
    else if (what === 'every disk') for (const replica of running) shortages.fillDisk(replica);
    await this.cluster.pass(this.#random.below(4_000));
  }

  #fault(action: string): void {
    const { cluster } = this;
    const { running, world, bucket } = cluster;
    const victim = this.#pick(running);
    this.story.push(`${Math.round(world.nowMs)} ms: ${action} ${victim.name}`);
    if (action === 'wipe') for (const replica of running) cluster.kill(replica);
    else if (action === 'isolate') {
      this.#isolated = running;
      for (const { name } of running) bucket.cutOff.add(name);
    } else if (action === 'crash') {
      cluster.kill(victim, this.#pick(['kept', 'lost']));
      if (this.#random.below(2) === 0) this.#start(victim);
    } else if (action === 'stop') {
      void cluster.stop(victim);
      world.after(this.#pick([50, 300, 5_000]), 'kill', () => cluster.kill(victim));
    } else if (action === 'cut') {
      const others = running.filter((each) => each !== victim).map(({ name }) => name);
      world.network.partition([victim.name], others, { oneWay: this.#random.below(4) === 0 });
    } else if (action === 'outage') bucket.cutOff.add(this.#pick(['*', victim.name]));
    else if (action === 'pause') this.#pause(victim);
    else this.#heal();
    if (cluster.running.length < replicasMax && action !== 'heal') this.#start();
  }

  #pause(victim: Replica): void {
    if (this.#paused.has(victim)) return;
    this.#paused.add(victim);
    // Only its token fences a paused holder.
    this.#holders.delete(victim);
    victim.node.pause();
    this.cluster.world.after(500 + this.#random.below(10_000), 'resume', () => {
      this.#paused.delete(victim);
      victim.node.resume();
    });
  }

  #heal(): void {
    this.#isolated = [];
    this.cluster.world.network.heal();
    this.cluster.bucket.cutOff.clear();
  }

  #start(volumeOf?: Replica): Replica {
    const sessionTtlMs = this.#pick([2_000, 15_000]);
    const cluster = { recover: 'auto', leaseMs, backupEveryMs: 5_000, standbys: 0 } as const;
    const replica = this.cluster.start(
      { sessionTtlMs, cluster, ...(this.#shortages && { quotaBytes: quotaFills * quotaBytes }) },
      volumeOf,
    );
    replica.node.clocks.rate = 0.96 + 0.08 * this.#random.fraction();
    const isolated = this.#isolated.map(({ name }) => name);
    if (!isolated.includes(replica.name))
      this.cluster.world.network.partition([replica.name], isolated);
    return replica;
  }

  /** Failed calls are expected. Their number is not audited, because faults are never far. */
  async #repeat(replica: Replica, work: (key: string) => Promise<void>): Promise<void> {
    const { clock, random } = replica.ports!;
    const id = this.cluster.replicas.indexOf(replica);
    for (let round = 0; !replica.isStopping && replica.error === undefined; round++) {
      await Promise.allSettled([work(`${id}/${round}`)]);
      await new Promise<void>((resolve) => clock.after(100 + random.below(500), resolve));
    }
  }

  async #write({ name, store }: Replica, key: string): Promise<void> {
    const write = async (): Promise<void> => {
      const before = this.#generation;
      const revision = await store!.put(key, '', { timeoutMs: 3_000 });
      const generation = Math.floor(Number(revision) / revisionsPerRestore);
      if (generation < before)
        this.violations.push(`${name} wrote to cluster ${generation} after ${before} had served`);
      this.#generation = Math.max(this.#generation, generation);
    };
    if (this.#random.below(2) === 0) return write();
    await store!.flush(write, { timeoutMs: this.#pick([1_000, 20_000]) });
    this.#flushed.push(key);
  }

  async #lock(replica: Replica): Promise<void> {
    const { name, store, ports } = replica;
    const before = this.#token;
    await store!.lock('shared', async ({ signal, fencingToken }) => {
      const token = Number(fencingToken);
      if (token <= before) this.violations.push(`${name} got the token ${token} after ${before}`);
      this.#token = Math.max(this.#token, token);
      for (const [other, held] of this.#holders) {
        if (!other.isGone && !held.aborted && !signal.aborted)
          this.violations.push(`${name} and ${other.name} hold the lock`);
      }
      this.#holders.set(replica, signal);
      await new Promise<void>((end) => ports!.clock.after(this.#pick([100, 10_000]), end));
      this.#holders.delete(replica);
    });
  }

  #pick<const Item extends string | number | object>(items: readonly Item[]): Item {
    return items[this.#random.below(items.length)]!;
  }
}
