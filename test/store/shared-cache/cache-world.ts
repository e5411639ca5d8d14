/** Replicas of a simulated cluster use one shared cache at random, while faults happen. */
import { QuorateError } from '../../../src/base/errors.ts';
import { text } from '../../../src/store/keys/formats.ts';
import { openCache } from '../../../src/store/shared-cache/open-caches.ts';
import { ClusterWorld, type Replica } from '../../cluster/rigs/cluster-world.ts';
import { type Call, History } from './history.ts';

export const faultKinds = [
  'crash',
  'deploy',
  'loss',
  'full',
  'partition',
  'recovery',
  'restore',
] as const;
export type FaultKind = (typeof faultKinds)[number];

const options = { cluster: { recover: 'auto' } } as const;
/** Few counters, so that keys collide. */
const settings = { counters: 16, waitMs: 250, bytesMax: 400_000 };
const keys = [...'abcdef'];
const tagSets = [[], [], ['x'], ['x', 'y']];

export class CacheWorld {
  readonly cluster: ClusterWorld;
  readonly history = new History();
  readonly #broken: Record<string, string> = {};
  readonly #below: (count: number) => number;
  #lossPercent = 0;
  #isQuiet = false;
  #values = 0;

  constructor(seed: number) {
    this.cluster = new ClusterWorld(seed);
    const random = this.cluster.world.randomFor('cache calls');
    this.#below = (count) => random.below(count);
  }

  /** @returns the broken promises */
  async run(faults: readonly FaultKind[], size = 3): Promise<Record<string, string>> {
    const { cluster } = this;
    await cluster.scaleUp(size, options);
    await cluster.until(() => cluster.voters.length === 3);
    cluster.onReady = (replica) => this.#serve(replica);
    for (const replica of cluster.running) this.#serve(replica);
    await cluster.pass(2_000);
    for (const kind of faults) {
      await this.#inject(kind);
      const missing = size - cluster.running.length;
      const started = Array.from({ length: missing }, () => cluster.start(options).opened);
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
      const gets = this.history.calls.slice(-cluster.running.length);
      if (gets.some(({ value }) => value === undefined)) this.#broken['hits resume'] = writer.name;
    }
  }

  async #inject(kind: FaultKind): Promise<void> {
    const { cluster } = this;
    const { running, world } = cluster;
    const victim = this.#pick(running);
    if (kind === 'crash') return cluster.kill(victim, this.#pick(['lost', 'kept'] as const));
    if (kind === 'recovery' || kind === 'restore') return this.#loseWrites(kind);
    if (kind === 'deploy') {
      for (const old of running.slice(0, 3)) {
        await cluster.run(cluster.start(options).opened);
        await cluster.run(cluster.stop(old));
      }
      return;
    }
    const setFull = (action: 'activate' | 'deactivate') =>
      cluster.run(
        cluster.voters[0]!.backend!.served!.kv.alarm({ action, alarm: 'no-space', memberId: 1n }),
      );
    if (kind === 'full') await setFull('activate');
    else if (kind === 'partition') this.#cutOff(victim);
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
    const state = openCache(replica.store!.core, 'c', settings);
    const { mailbox } = state.peers;
    const send = mailbox.send.bind(mailbox);
    mailbox.send = async (...args) => this.#below(100) < this.#lossPercent || send(...args);
    const step = (): void => {
      clock.after(this.#below(60), step);
      if (state.entries.bytes > settings.bytesMax) this.#broken.bytesMax = replica.name;
      const key = this.#pick(keys);
      // Several calls in one turn test the order of calls that nobody awaits.
      for (let left = this.#pick([1, 1, 3]); left > 0 && !this.#isQuiet; left--)
        void this.#anyCall(replica, key);
    };
    step();
  }

  #anyCall(replica: Replica, key: string): Promise<void> {
    const dice = this.#below(100);
    if (dice < 62) return this.#call(replica, { type: 'get', key });
    if (dice < 88) return this.#set(replica, key, this.#pick(tagSets), this.#pick([100, 60_000]));
    if (dice < 92) return this.#call(replica, { type: 'delete', key });
    if (dice < 98)
      return this.#call(replica, { type: 'invalidate', tags: [this.#pick(['x', 'y'])] });
    return this.#call(replica, { type: 'clear' });
  }

  #set(replica: Replica, key: string, tags: string[], ttlMs = 600_000): Promise<void> {
    const value = `secret ${++this.#values};`.repeat(this.#below(40) === 0 ? 15_000 : 1);
    const expiresAtMs = this.cluster.world.nowMs + ttlMs;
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
      get: () => cache.get(key),
      set: () => cache.set(key, value!, { tags, ttlMs, timeoutMs: 3_000 }),
      delete: () => cache.delete(key),
      invalidate: () => cache.invalidate({ tags }),
      clear: () => cache.clear(),
    }[type];
    await this.history.record({ ...call, process: replica }, startMs, run).catch((error) => {
      if (type === 'get' || !(error instanceof QuorateError)) this.#broken.error = String(error);
    });
    const waitedMs = world.nowMs - startMs;
    if (type === 'get' && waitedMs > settings.waitMs + 20) this.#broken.waitMs = `${waitedMs} ms`;
  }

  #pick<Item>(items: readonly Item[]): Item {
    return items[this.#below(items.length)]!;
  }
}
