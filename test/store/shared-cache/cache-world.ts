/** Replicas of a simulated cluster use one shared cache at random, while faults happen. */
import { partsOf } from '../../../src/store/backends/embedded/clustered.ts';
import { openCache } from '../../../src/store/shared-cache/open-caches.ts';
import { text } from '../../../src/store/values/formats.ts';
import {
  type Build,
  ClusterWorld,
  type Replica,
  type ReplicaOptions,
} from '../../cluster/rigs/cluster-world.ts';
import { type Call, History } from './history.ts';

export const faultKinds = [
  'crash',
  'deploy',
  'loss',
  'full',
  'partition',
  'recovery',
  'restore',
  'killed leader',
  'cut-off leader',
  'cut-off reader',
  'handover',
  'pause',
  'takeover',
] as const;
/** Like `deploy`, `upgrade` replaces every member by one of this build. It also ends the rollback window. */
export type FaultKind = (typeof faultKinds)[number] | 'upgrade';

export interface WorldOptions {
  readonly readLeases?: boolean;
  /** Whether the clocks' rates differ by up to 9%. */
  readonly drifts?: boolean;
  /** The release that the members start with, and that one client keeps. */
  readonly released?: Build;
}

const current = { cluster: { recover: 'auto' } } as const;
/** Few counters, so that keys collide and are freed. */
const settings = { counters: 8, waitMs: 250, bytesMax: 400_000 };
const keys = [...'abcdef'];
const tagSets = [[], [], ['x'], ['x', 'y']];

export class CacheWorld {
  readonly cluster: ClusterWorld;
  readonly history = new History();
  /** The gets that a lease has served. */
  leasedHits = 0;
  readonly #options: WorldOptions;
  #replicaOptions: ReplicaOptions;
  readonly #broken: Record<string, string> = {};
  readonly #below: (count: number) => number;
  readonly #paused = new Set<Replica>();
  #lossPercent = 0;
  #isQuiet = false;
  #values = 0;

  constructor(seed: number, options: WorldOptions = {}) {
    this.#options = options;
    this.#replicaOptions = options.released ? { ...current, build: options.released } : current;
    this.cluster = new ClusterWorld(seed);
    const random = this.cluster.world.randomFor('cache calls');
    this.#below = (count) => random.below(count);
  }

  /** @returns the broken promises */
  async run(faults: readonly FaultKind[], size = 3): Promise<Record<string, string>> {
    const { cluster } = this;
    const { released: build } = this.#options;
    await cluster.scaleUp(size, this.#replicaOptions);
    await cluster.until(() => cluster.voters.length === Math.min(size, 3));
    if (build) await cluster.scaleUp(1, { build, cluster: { ...current.cluster, role: 'client' } });
    const total = cluster.running.length;
    cluster.onReady = (replica) => this.#serve(replica);
    for (const replica of cluster.running) this.#serve(replica);
    await cluster.pass(2_000);
    for (const kind of faults) {
      await this.#inject(kind);
      const missing = total - cluster.running.length;
      const started = Array.from({ length: missing }, () => this.#start());
      await cluster.run(Promise.all(started), 300_000);
      const reads = cluster.running.map(({ store }) => store!.get('k', { timeoutMs: 120_000 }));
      await cluster.run(Promise.all(reads), 130_000);
      for (const _ of [1, 2]) await this.#getEverywhere('lost delete');
      this.#isQuiet = false;
      await cluster.pass(2_000);
    }
    await this.#checkHitsResume();
    for (const { bytes } of cluster.bucket.memory.objects.values())
      if (Buffer.from(bytes).includes('secret')) this.#broken['in the bucket'] = 'a key or value';
    for (const line of cluster.lines) if (line.includes('secret')) this.#broken.logged = line;
    return { ...this.#broken, ...this.history.violations() };
  }

  async #checkHitsResume(): Promise<void> {
    const { cluster } = this;
    this.#isQuiet = true;
    await cluster.pass(12_000);
    for (const writer of cluster.running) {
      await cluster.run(this.#call(writer, { type: 'get', key: 'last' }));
      await cluster.run(this.#set(writer, 'last', []));
      // A writer that has let a fetch time out costs one more miss.
      await this.#getEverywhere('last');
      await cluster.pass(100);
      await this.#getEverywhere('last');
      // At the level, a client of the latest release only misses.
      const gets = this.history.calls
        .slice(-cluster.running.length)
        .filter(({ process }) => !writer.options.build && !(process as Replica).options.build);
      if (gets.some(({ value }) => value === undefined)) this.#broken['hits resume'] = writer.name;
    }
  }

  async #inject(kind: FaultKind): Promise<void> {
    const { cluster } = this;
    const { running, world } = cluster;
    const victim = this.#pick(running);
    if (kind === 'crash') return cluster.kill(victim, this.#pick(['lost', 'kept'] as const));
    if (kind === 'recovery' || kind === 'restore') return this.#loseWrites(kind);
    if (kind === 'deploy') this.#replicaOptions = current;
    if (kind === 'upgrade')
      this.#replicaOptions = { cluster: { ...current.cluster, rollbackWindowMs: 0 } };
    if (kind === 'deploy' || kind === 'upgrade') {
      for (const old of running.filter(({ member }) => member).slice(0, 3)) {
        await cluster.run(this.#start());
        await cluster.run(cluster.stop(old));
      }
      if (kind === 'upgrade')
        await cluster.until(() =>
          cluster.voters.every(({ member }) => member!.engine.has('cache-rows')),
        );
      return;
    }
    if (kind !== 'full' && kind !== 'partition' && kind !== 'loss') return this.#strandReader(kind);
    const setFull = (action: 'activate' | 'deactivate') =>
      cluster.run(
        cluster.voters[0]!.backend!.served!.kv.alarm({ action, alarm: 'no-space', memberId: 1n }),
      );
    if (kind === 'full') {
      // Random calls soon clear a full store's cache, so one value is replaced at once.
      await cluster.run(this.#set(victim, 'replaced', []));
      await setFull('activate');
      await cluster.run(this.#set(victim, 'replaced', []));
      await this.#getEverywhere('replaced');
    } else if (kind === 'partition') this.#cutOff(victim);
    else {
      this.#lossPercent = 10;
      world.network.setFaults({ resetChance: 0.005, delayMs: [1, 20] });
    }
    await cluster.pass(4_000);
    this.#lossPercent = 0;
    world.network.heal();
    world.network.setFaults({ resetChance: 0, delayMs: [0.05, 0.3] });
    if (kind === 'full') await setFull('deactivate');
  }

  #start(): Promise<unknown> {
    return this.cluster.start(this.#replicaOptions).opened;
  }

  /** A replica reads one key all the time. Right after the fault, another one deletes that key. */
  async #strandReader(kind: FaultKind): Promise<void> {
    const { cluster } = this;
    const kvOf = ({ backend }: Replica) => backend!.served!.kv;
    const leads = (replica: Replica) => partsOf(kvOf(replica)).proposer.leadership.isLeader;
    if (kind === 'takeover') {
      for (const extra of cluster.running.slice(2)) await cluster.run(cluster.stop(extra));
      await cluster.until(() => cluster.record?.pair !== undefined);
    }
    await cluster.until(() => cluster.voters.some(leads));
    const leader = cluster.voters.find(leads)!;
    const [first, second = leader] = cluster.voters.filter((each) => each !== leader);
    const [reader, writer] = kind === 'cut-off leader' ? [leader, first!] : [first!, second];
    const deleter = cluster.running.find(({ options }) => options.cluster?.role) ?? writer;
    this.#isQuiet = true;
    await cluster.pass(300);
    await cluster.run(this.#set(writer, 'held', []));
    const poll = async (times: number): Promise<void> => {
      for (let left = times; left > 0; left--) {
        void this.#call(reader, { type: 'get', key: 'held' });
        await cluster.sleep(10);
      }
    };
    await cluster.run(poll(20));
    if (kind === 'pause') this.#paused.add(reader);
    if (kind === 'pause') reader.node.pause();
    else this.#cutOff(reader);
    if (kind === 'killed leader') cluster.kill(leader);
    const remove = async (): Promise<void> => {
      if (kind === 'handover') await kvOf(leader).moveLeader(kvOf(writer).header().memberId);
      await this.#call(deleter, { type: 'delete', key: 'held' });
    };
    const removed = remove();
    if (kind === 'pause') {
      await cluster.run(removed);
      reader.node.resume();
    }
    await cluster.run(poll(30));
    this.#isQuiet = false;
    if (kind === 'takeover')
      await cluster.until(
        () => cluster.record?.takeover !== undefined || cluster.record?.sole !== undefined,
      );
    await cluster.pass(2_000);
    cluster.world.network.heal();
    await cluster.run(removed);
  }

  /** An acknowledged delete reaches neither the bucket nor the value's writer, which survives a recovery. */
  async #loseWrites(kind: 'recovery' | 'restore'): Promise<void> {
    const { cluster } = this;
    const { running, voters } = cluster;
    const lost = kind === 'recovery' ? voters.slice(1) : running;
    this.#isQuiet = true;
    await cluster.pass(500);
    await cluster.run(voters[0]!.store!.flush(() => this.#set(voters[0]!, 'lost delete', [])));
    for (const other of running) if (!lost.includes(other)) this.#cutOff(other);
    await cluster.run(this.#call(lost[0]!, { type: 'delete', key: 'lost delete' }));
    for (const replica of lost) cluster.kill(replica, 'lost');
    cluster.world.network.heal();
    if (kind === 'restore') await cluster.run(cluster.restore({ force: true }), 300_000);
  }

  #cutOff({ name }: Replica): void {
    const others = this.cluster.running.map((each) => each.name);
    this.cluster.world.network.partition([name], others);
  }

  #serve(replica: Replica): void {
    const { clock } = replica.ports!;
    if (this.#options.drifts) replica.node.clocks.rate = this.#pick([0.96, 1, 1.04]);
    const state = replica.options.build ? undefined : this.#instrument(replica);
    const step = (): void => {
      clock.after(this.#below(60), step);
      if (state && state.entries.bytes > settings.bytesMax) this.#broken.bytesMax = replica.name;
      const key = this.#pick(keys);
      // Several calls in one turn test the order of calls that nobody awaits.
      for (let left = this.#pick([1, 1, 3]); left > 0 && !this.#isQuiet; left--)
        void this.#anyCall(replica, key);
    };
    step();
  }

  #instrument({ store }: Replica) {
    const state = openCache(store!.core, 'c', {
      ...settings,
      readLeases: this.#options.readLeases,
    });
    const { mailbox } = state.peers;
    const [send, leased] = [mailbox.send.bind(mailbox), state.leased.bind(state)];
    mailbox.send = async (...args) => this.#below(100) < this.#lossPercent || send(...args);
    state.leased = (key) => {
      const value = leased(key);
      if (value !== undefined) this.leasedHits++;
      return value;
    };
    return state;
  }

  /** Its result counts as that of a get. */
  async #getOrSet(replica: Replica, key: string, tags: string[]): Promise<void> {
    const { cluster, history } = this;
    const load = async (): Promise<string> => {
      const value = `secret ${++this.#values};`;
      const call = { type: 'load', process: replica, key, tags, value } as const;
      await history.record(call, cluster.world.nowMs, () => cluster.sleep(this.#below(80)));
      return value;
    };
    const run = () =>
      replica.store!.sharedCache('c', text, settings).getOrSet(`secret ${key}`, load, { tags });
    await history
      .record({ type: 'get', process: replica, key }, cluster.world.nowMs, run)
      .catch((error) => {
        if (error.code !== 'closing') this.#broken.error = String(error);
      });
  }

  #anyCall(replica: Replica, key: string): Promise<void> {
    const dice = this.#below(100);
    if (dice < 15) return this.#getOrSet(replica, key, this.#pick(tagSets));
    if (dice < 70) return this.#call(replica, { type: 'get', key });
    if (dice < 88) return this.#set(replica, key, this.#pick(tagSets), this.#pick([100, 60_000]));
    if (dice < 92) return this.#call(replica, { type: 'delete', key });
    if (dice < 98)
      return this.#call(replica, { type: 'invalidate', tags: [this.#pick(['x', 'y'])] });
    return this.#call(replica, { type: 'clear' });
  }

  #set(replica: Replica, key: string, tags: string[], ttlMs = 600_000): Promise<void> {
    const value = `secret ${++this.#values};`.repeat(this.#below(40) === 0 ? 15_000 : 1);
    // Clocks that drift disagree about the time.
    const expiresAtMs = this.#options.drifts ? Infinity : this.cluster.world.nowMs + ttlMs;
    return this.#call(replica, { type: 'set', key, tags, value, expiresAtMs }, ttlMs);
  }

  #getEverywhere(key: string): Promise<unknown> {
    const { cluster } = this;
    return cluster.run(
      Promise.all(cluster.running.map((each) => this.#call(each, { type: 'get', key }))),
    );
  }

  async #call(replica: Replica, call: Omit<Call, 'process'>, ttlMs?: number): Promise<void> {
    const { world } = this.cluster;
    const cache = replica.store!.sharedCache('c', text, settings);
    const { type, tags, value } = call;
    const key = `secret ${call.key}`;
    const startMs = world.nowMs;
    const run = {
      load: () => Promise.reject(new Error('only a loader is a load')),
      get: () => cache.get(key),
      set: () => cache.set(key, value!, { tags, ttlMs, timeoutMs: 3_000 }),
      delete: () => cache.delete(key),
      invalidate: () => cache.invalidate({ tags }),
      clear: () => cache.clear(),
    }[type];
    await this.history.record({ ...call, process: replica }, startMs, run).catch((error) => {
      if (type === 'get' || error.name !== 'QuorateError') this.#broken.error = String(error);
    });
    const waitedMs = world.nowMs - startMs;
    if (type === 'get' && waitedMs > settings.waitMs + 20 && !this.#paused.has(replica))
      this.#broken.waitMs = `${waitedMs} ms`;
  }

  #pick<Item>(items: readonly Item[]): Item {
    return items[this.#below(items.length)]!;
  }
}
