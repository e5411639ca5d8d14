/**
 * Random deploys and faults for the simulator. The seed picks one of five platforms:
 * - `orderly` keeps the contract: it kills at most one replica after each has become ready, or after
 *   it has scaled down to two. That replica may return with a damaged disk. No call may fail.
 * - `busy` is the same on overloaded hosts: processes stall often, and signals arrive at different times.
 * - `volumes` adds every fault, but always restarts a replica on its disk. No restore may be needed.
 * - `dns` is the same without a bucket, and with stale DNS.
 * - `hostile` also loses and damages disks at any time. An operator restores if the cluster stays down after that.
 * On all of them, the audit finds nothing, and the target roles are reached once the faults stop.
 * Objects vanish from every bucket, and the running replicas must repair the backup.
 */

import type { SeededRandom } from '../../../src/base/seeded-random.ts';
import { requestBootstrap } from '../../../src/cluster/replica/directory.ts';
import { checkAftermath } from './aftermath.ts';
import { Audit } from './audit.ts';
import { ClusterWorld, type Replica } from './cluster-world.ts';
import { afflict, copiesSlowly, damage, diskTroubles, mendDisks } from './disk-troubles.ts';
import { Shortages } from './shortages.ts';
import { Vanishing } from './vanishing.ts';

const platforms = ['orderly', 'volumes', 'hostile', 'dns', 'busy'] as const;
export type Platform = (typeof platforms)[number];

const replicasMax = 6;
const steps = 10;
const recoveryMs = 40_000;
/** A replica that has stepped aside several times waits this long before it copies the store again. */
const rejoinMsMax = 160_000;
const probationMs = 4_000;
const damageable = ['log', 'log', 'vote'];
/** Shorter than the silence after which a voter counts as failed. */
const stallMsMax = 700;

export interface RunSummary {
  readonly platform: Platform;
  readonly acknowledged: number;
  readonly epochs: number;
  readonly restores: number;
  readonly digest: string;
  /** The causes for which a member rejected writes. */
  readonly alarms: readonly string[];
}

/** @throws an error that names the seed and what went wrong */
export async function runRandomDeploys(
  seed: number,
  platform: Platform = platforms[seed % platforms.length]!,
): Promise<RunSummary> {
  const run = new Run(seed, platform);
  try {
    const summary = await run.play();
    await run.replaceAll();
    return summary;
  } catch (cause) {
    const story = [...run.story, ...run.cluster.lines.slice(-12)].join('\n');
    throw new Error(`seed ${seed} (${platform}): ${(cause as Error).message}\n${story}`, { cause });
  }
}

/** For planted bugs: fails only if the audit does, not if the cluster merely stays down. */
export async function runForViolations(seed: number): Promise<void> {
  // Skip the `busy` platform: it has no faults that `orderly` lacks, and takes longer.
  const run = new Run(seed, platforms[seed % platforms.indexOf('busy')]!);
  await Promise.allSettled([run.play()]);
  const [violation] = run.violations;
  if (violation !== undefined) throw new Error(violation);
}

/** No disk may end a store that has opened. */
function hasFailedStart({ store, error }: Replica, codes: RegExp): boolean {
  return store === undefined && codes.test(Object(error).code);
}

class Run {
  readonly cluster: ClusterWorld;
  readonly story: string[] = [];
  readonly #platform: Platform;
  readonly #audit: Audit;
  readonly #vanishing: Vanishing;
  readonly #shortages: Shortages;
  readonly #random: SeededRandom;
  /** Stopped replicas whose volumes come back. */
  #parked: Replica[] = [];
  /** Where each process's log begins. One whose start fails closes, and warns, before it is stopped. */
  readonly #firstLines = new Map<Replica, number>();
  #hasLostDisk = false;
  #haveFaultsStopped = false;

  constructor(seed: number, platform: Platform) {
    this.cluster = new ClusterWorld(seed, { hasBucket: platform !== 'dns' });
    this.#platform = platform;
    this.#audit = new Audit(this.cluster, 400);
    this.#shortages = new Shortages(this.cluster);
    this.#vanishing = new Vanishing(this.cluster);
    this.#random = this.cluster.world.random;
  }

  get violations(): readonly string[] {
    return this.#audit.violations;
  }

  get #keepsContract(): boolean {
    return this.#platform === 'orderly' || this.#platform === 'busy';
  }

  async play(): Promise<RunSummary> {
    const { cluster } = this;
    await this.#begin();
    for (let step = 0; step < steps; step++) {
      const lost = this.#vanishing.strike(this.#platform === 'hostile');
      if (lost.length > 0) this.#tell(`${lost.length} objects vanish, from ${lost[0]}`);
      await (this.#keepsContract ? this.#orderlyStep() : this.#faultyStep());
      this.#checkAudit();
    }
    await this.#recover();
    await this.#checkRoles();
    this.#checkAudit();
    const { epoch: epochs = 0, restores = 0 } = cluster.record ?? {};
    const { acknowledged } = this.#audit;
    this.#audit.isOver = true;
    await this.#vanishing.checkRepaired();
    return {
      platform: this.#platform,
      acknowledged,
      epochs,
      restores,
      alarms: cluster.lines.flatMap(
        (line) => /rejecting new writes: the (disk|storage quota)/.exec(line)?.[1] ?? [],
      ),
      digest: cluster.world.digest,
    };
  }

  async replaceAll(): Promise<void> {
    this.#tell('every replica is replaced');
    await checkAftermath(this.cluster, () => this.#start());
  }

  async #begin(): Promise<void> {
    const { cluster } = this;
    if (this.#platform === 'busy') void this.#stallProcesses();
    if (!this.#keepsContract) cluster.bucket.failureRate = this.#pick([0, 0.05, 0.2]);
    const started = Array.from({ length: 1 + this.#random.below(3) }, () => this.#start());
    if (this.#platform === 'dns') {
      await cluster.pass(100);
      await cluster.run(requestBootstrap(started[0]!.ports!));
    }
    if (this.#platform === 'hostile') await cluster.pass(this.#random.below(500));
    else await cluster.run(Promise.all(started.map(({ opened }) => opened)));
  }

  async #orderlyStep(): Promise<void> {
    const { cluster } = this;
    const old = cluster.running;
    const usual = ['roll', 'kill', 'kill', 'surge', 'up', 'down', 'zero'];
    const action = this.#random.below(25) === 0 ? 'blue-green' : this.#pick(usual);
    this.#tell(`${action} with ${old.length}`);
    const add = (count: number) =>
      cluster.run(Promise.all(Array.from({ length: count }, () => this.#start().opened)));
    const stopOne = async (replica: Replica) => {
      if (this.#platform === 'busy')
        await cluster.sleep(this.#random.below(this.#pick([5, 50, 500])));
      await cluster.stop(replica);
    };
    const stop = (replicas: Replica[]) => cluster.run(Promise.all(replicas.map(stopOne)));
    if (action === 'up') await add(Math.min(2, replicasMax - old.length));
    else if (action === 'down') {
      // Right after a blue-green deploy, the second copy may still be on its way.
      const hadCopies = old.filter(({ member }) => member !== undefined).length >= 2;
      await stop(this.#shuffled(old).slice(1 + this.#random.below(3)));
      if (old.length > 2 && hadCopies && cluster.running.length === 2)
        await this.#crashOne(cluster.running);
    } else if (action === 'blue-green') {
      await add(replicasMax - old.length);
      await cluster.pass(1.1 * probationMs);
      const blue = cluster.running;
      const green = [1, 2, 3].map(() => copiesSlowly(cluster, this.#start()));
      await cluster.run(Promise.all(green.map(({ opened }) => opened)), 120_000);
      await cluster.pass(this.#pick([0, 2_000]));
      await stop(blue);
      mendDisks(cluster);
    } else if (action === 'zero') {
      await stop(old);
      await add(1 + this.#random.below(3));
    } else {
      await add(action === 'surge' ? Math.min(3, old.length) : 1);
      if (action === 'kill') await this.#crashOne(old);
      else await stop(action === 'roll' ? [this.#pick(old)] : old);
    }
    await cluster.pass(this.#random.below(600));
  }

  /** The platform starts the next replica, and waits for it, before it stops another. */
  async #crashOne(among: readonly Replica[]): Promise<void> {
    const { cluster } = this;
    const victim = this.#pick(among);
    const isDamaged = this.#random.below(3) === 0;
    this.#tell(`${victim.name} crashes${isDamaged ? ', and is damaged' : ''}`);
    cluster.kill(victim, this.#pick(['kept', 'lost']));
    if (isDamaged) damage(victim, this.#pick(damageable));
    if (cluster.running.length >= replicasMax) await cluster.pass(8_000);
    else await cluster.run(this.#start(isDamaged ? victim : undefined).opened);
  }

  async #stallProcesses(): Promise<void> {
    const { cluster } = this;
    const stalled = new Set<Replica>();
    while (!this.#haveFaultsStopped) {
      await cluster.sleep(this.#random.below(this.#pick([20, 200])));
      const candidates = cluster.replicas.filter((each) => !each.isGone && !stalled.has(each));
      if (candidates.length === 0) continue;
      const victim = this.#pick(candidates);
      const stallMs = this.#random.below(this.#pick([30, 30, 200, stallMsMax]));
      stalled.add(victim);
      victim.node.pause();
      void cluster.sleep(stallMs).then(async () => {
        victim.node.resume();
        await cluster.sleep(stallMs / 2);
        stalled.delete(victim);
      });
    }
  }

  async #faultyStep(): Promise<void> {
    const { cluster } = this;
    const { running, world, bucket } = cluster;
    const victim = running.length > 0 ? this.#pick(running) : undefined;
    const actions = [
      'start',
      'start',
      'stop',
      'stop',
      'crash',
      'crash',
      'zero',
      'cut',
      'cut',
      'pause',
      'heal',
      'outage',
      'full-disk',
      'full-quota',
      'disk-trouble',
      'disk-trouble',
    ];
    const action = victim === undefined ? 'start' : this.#pick(actions);
    this.#tell(`${action} ${victim?.name ?? ''}`);
    if (action === 'start') {
      const count = Math.min(1 + this.#random.below(2), replicasMax - running.length);
      for (let added = 0; added < count; added++)
        this.#shortages.crowd(this.#start(this.#parked.shift()));
    } else if (action === 'stop') this.#stop(victim!);
    else if (action === 'zero') for (const replica of running) this.#stop(replica);
    else if (action === 'crash') {
      cluster.kill(victim!, this.#pick(['kept', 'lost']));
      const isDamaged = this.#platform === 'hostile' && this.#random.below(3) === 0;
      if (isDamaged) damage(victim!, this.#pick(damageable));
      this.#hasLostDisk ||= isDamaged;
      this.#park(victim!, true);
    } else if (action === 'cut') {
      const others = running.filter((replica) => replica !== victim).map(({ name }) => name);
      world.network.partition([victim!.name], others, { oneWay: this.#random.below(4) === 0 });
      if (this.#random.below(3) === 0) bucket.cutOff.add(victim!.name);
    } else if (action === 'pause') {
      victim!.node.pause();
      world.after(500 + this.#random.below(8_000), 'resume', () => victim!.node.resume());
    } else if (action === 'heal') this.#heal();
    else if (action === 'full-quota') this.#shortages.fillQuota(victim!);
    else if (action === 'disk-trouble') {
      const trouble = this.#pick(diskTroubles);
      const victims = this.#pick([[victim!], [victim!], running]);
      this.#tell(`${trouble} on ${victims.length}`);
      for (const replica of victims) afflict(replica, trouble);
    } else if (action === 'full-disk')
      for (const replica of this.#pick([[victim!], running])) this.#shortages.fillDisk(replica);
    else if (this.#platform === 'dns') {
      const stale = cluster.dns().filter(() => this.#random.below(2) === 0);
      cluster.dns = () => stale;
    } else bucket.cutOff.add('*');
    await cluster.pass(this.#pick([20, 200, 1_000, 3_000, 6_000]) * this.#random.fraction() * 2);
  }

  #start(volumeOf?: Replica): Replica {
    if (volumeOf !== undefined && this.#random.below(2) === 0) volumeOf.node.readdress();
    const zone = this.#pick(['a', 'a', 'b', 'c']);
    const options = {
      ...this.#shortages.options,
      cluster: { zone, standbys: 1, leaveTimeoutMs: 10_000, probationMs },
    };
    const replica = this.cluster.start(volumeOf ? {} : options, volumeOf);
    this.#firstLines.set(replica, this.cluster.lines.length);
    replica.node.clocks.rate = 0.96 + 0.08 * this.#random.fraction();
    return replica;
  }

  #stop(replica: Replica): void {
    const { cluster } = this;
    const linesBefore = this.#firstLines.get(replica) ?? cluster.lines.length;
    const stopping = cluster.stop(replica);
    const graceMs = this.#pick([30, 300, 20_000, 20_000]) * (0.6 + this.#random.fraction());
    let isKilled = false;
    void Promise.race([stopping, cluster.sleep(graceMs)]).then(() => {
      isKilled = !replica.isGone;
      cluster.kill(replica);
      const complaint = new RegExp(`^\\w+ ${replica.name}: (could not seal|closing without)`);
      const hasComplained = cluster.lines.slice(linesBefore).some((line) => complaint.test(line));
      this.#park(replica, isKilled || hasComplained);
    });
  }

  /**
   * Decides whether a stopped replica's disk comes back. With a bucket, the disk of a replica that
   * closed cleanly is never needed.
   */
  #park(replica: Replica, mayBeNeeded: boolean): void {
    const keepsDisk =
      this.#platform === 'dns' ||
      (this.#platform === 'volumes' && mayBeNeeded) ||
      this.#random.below(3) === 0;
    if (keepsDisk) this.#parked.push(replica);
    else this.#hasLostDisk ||= mayBeNeeded;
  }

  #heal(): void {
    const { cluster } = this;
    cluster.world.network.heal();
    cluster.bucket.cutOff.clear();
    mendDisks(cluster);
    cluster.dns = () => cluster.running.map(({ node }) => node.ip);
  }

  async #recover(): Promise<void> {
    const { cluster } = this;
    this.#tell('the faults stop');
    this.#haveFaultsStopped = true;
    this.#heal();
    cluster.bucket.failureRate = 0;
    this.#shortages.freeDisks();
    void this.#shortages.freeQuota();
    await cluster.until(() =>
      cluster.replicas.every(({ isGone, isStopping }) => isGone || !isStopping),
    );
    await cluster.pass(1);
    // The platform restarts a process whose start its disk has stopped.
    for (const replica of cluster.running.filter((each) => hasFailedStart(each, /^disk-/))) {
      cluster.kill(replica);
      this.#parked.push(replica);
    }
    for (const replica of this.#parked.splice(0)) this.#start(replica);
    if (cluster.running.length === 0) this.#start();
    if (await this.#becomesAvailable()) return;
    if (!this.#hasLostDisk)
      throw new Error('the cluster stayed down, although no needed disk was lost');
    if (!cluster.lines.some((line) => line.includes('quorate restore --bucket')))
      throw new Error('nobody printed the command to restore');
    this.#tell(`restored from: ${(await cluster.run(this.#vanishing.restore())).source}`);
    // Replicas that served data from before the restore must stop, and the platform replaces them.
    await cluster.until(() =>
      cluster.running.every(
        ({ store, error }) => !store || error !== undefined || cluster.record!.state === 'running',
      ),
    );
    await cluster.pass(6_000);
    for (const replica of cluster.running.filter(({ error }) => error !== undefined)) {
      if (Object(replica.error).code !== 'cluster-restored') continue;
      cluster.kill(replica);
      this.#start(this.#random.below(2) === 0 ? replica : undefined);
    }
    if (!(await this.#becomesAvailable()))
      throw new Error('the cluster stayed down after a restore');
  }

  async #becomesAvailable(): Promise<boolean> {
    const { cluster } = this;
    const sinceMs = cluster.world.nowMs;
    const isUp = () =>
      this.#audit.acknowledgedAtMs > sinceMs + 100 && cluster.running.every(({ store }) => store);
    // Time must pass even if the only replica has failed to start.
    void cluster.sleep(recoveryMs + 1);
    await cluster.until(() => isUp() || cluster.world.nowMs > sinceMs + recoveryMs, 2 * recoveryMs);
    const failed = cluster.running.find(({ error }) => error !== undefined);
    // A start rejects only after its cleanup, when the disk may work again. A damaged one is replaced.
    if (failed !== undefined && hasFailedStart(failed, /^disk-|^(log|vote)-damaged/)) {
      const isDamaged = hasFailedStart(failed, /damaged/);
      if (isDamaged && !this.#hasLostDisk)
        throw new Error(`${failed.name} failed: ${failed.error}`);
      cluster.kill(failed);
      this.#start(isDamaged ? undefined : failed);
      return this.#becomesAvailable();
    }
    if (failed !== undefined) throw new Error(`${failed.name} failed: ${failed.error}`);
    return isUp();
  }

  async #checkRoles(): Promise<void> {
    const { cluster } = this;
    const count = cluster.running.length;
    const wanted = `${Math.min(3, count)}+${Math.min(1, Math.max(0, count - 3))}+${Math.max(0, count - 4)}`;
    const hasSteppedAside = cluster.lines.some((line) => line.includes('is a client until'));
    const untilMs = cluster.world.nowMs + recoveryMs + (hasSteppedAside ? rejoinMsMax : 0);
    for (;;) {
      const roles = await cluster.roles().catch((error: unknown) => String(error));
      const isPaired =
        count !== 2 || this.#platform === 'dns' || cluster.record?.pair !== undefined;
      if (roles === wanted && isPaired) return;
      if (cluster.world.nowMs > untilMs) throw new Error(`the roles are ${roles}, not ${wanted}`);
      await cluster.pass(500);
    }
  }

  #checkAudit(): void {
    const { violations, failures } = this.#audit;
    const bugs = this.cluster.lines.filter((line) => /invariant|diverged/.test(line));
    const [problem] = [
      ...violations,
      ...bugs,
      ...this.#shortages.evictions,
      ...(this.#keepsContract ? failures : []),
    ];
    if (problem !== undefined) throw new Error(problem);
  }

  #tell(what: string): void {
    this.story.push(`${Math.round(this.cluster.world.nowMs)} ms: ${what}`);
    this.cluster.loggerOf('platform').info({}, what);
  }

  #pick<const Item extends string | number | object>(items: readonly Item[]): Item {
    return items[this.#random.below(items.length)]!;
  }

  #shuffled<Item>(items: readonly Item[]): Item[] {
    const keyed = items.map((item) => ({ item, key: this.#random.fraction() }));
    return keyed.sort((a, b) => a.key - b.key).map(({ item }) => item);
  }
}
