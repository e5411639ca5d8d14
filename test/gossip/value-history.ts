/**
 * A random history of members that share values, with leaves, crashes, returns under the same name,
 * cold starts, lone periods, pauses, partitions and wrong clocks. It uses only the public calls.
 *
 * - A write ends on all members if one that holds it stays until the network heals, unless a later
 *   write replaced it or its writer was warned.
 * - `leave()` passes on what the member holds, or warns.
 * - `pullValues()` does not miss a setting that the whole cluster had.
 * - No call hangs.
 */
import type { SeededRandom } from '../../src/base/seeded-random.ts';
import type { Gossip } from '../../src/gossip/api.ts';
import type { SharedMap } from '../../src/gossip/values/shared.ts';
import { SimulatedAgents } from './simulated-agents.ts';

const steps = 24;
const callMsMax = 90_000;
const healMsMax = 400_000;
const hourMs = 3_600_000;
const clockErrorsMs = [-hourMs, -60_000, 60_000, hourMs, 48 * hourMs];
const contendedKeys = ['x', 'y'];

/** One run of a member's program. */
interface Life {
  readonly name: string;
  state: 'opening' | 'running' | 'leaving' | 'over';
  gossip?: Gossip;
  map?: SharedMap<number>;
  /** The ids of all writes that it has held. */
  readonly seen: Set<number>;
  /** The keys that it was told are rejected, and those that it could not pass on when it left. */
  readonly rejected: Set<string>;
  readonly abandoned: Set<string>;
}

/** A write, whose value is its id. Later writes have greater ids. */
interface Write {
  readonly id: number;
  readonly key: string;
  readonly writer: Life;
  readonly atMs: number;
  /** The write that the writer held before. */
  readonly overwrote: Write | undefined;
  /** Whether its writer was told that it is rejected. */
  isRejected?: boolean;
}

/** Returns the broken promises of one history. */
export function runHistory(seed: number): Promise<string[]> {
  return new History(seed).run();
}

class History {
  readonly #sim: SimulatedAgents;
  readonly #random: SeededRandom;
  readonly #names: string[];
  readonly #lives: Life[] = [];
  readonly #writes: Write[] = [];
  /** The deleted keys, each with the member that deleted it. No such key is written again. */
  readonly #deleted = new Map<string, Life>();
  readonly #calls = new Set<{ what: string; sinceMs: number; life: Life }>();
  readonly #faults: string[] = [];
  #isPartitioned = false;
  #hadWrongClock = false;
  /** Whether all members once had the setting, and nothing has kept one from it since. */
  #isSettingEstablished = false;

  constructor(seed: number) {
    this.#sim = new SimulatedAgents(seed, { lossChance: seed % 3 === 0 ? 0.05 : 0 });
    this.#random = this.#sim.world.randomFor('history');
    this.#names = ['a', 'b', 'c', 'd', 'e'].slice(0, 3 + this.#random.below(3));
  }

  async run(): Promise<string[]> {
    const usual = [
      ...[this.#write, this.#write, this.#write, this.#delete, this.#leave, this.#leave],
      ...[this.#crash, this.#startOne, this.#startAll, this.#shrinkAndGrow, this.#startCold],
    ];
    const network = this.#random.below(2) === 0 ? [this.#partition, this.#heal] : [];
    const clocks = this.#random.below(2) === 0 ? [this.#breakClock, this.#correctClocks] : [];
    const actions = [...usual, ...network, ...clocks];
    this.#startAll();
    for (let step = 0; step < steps; step++) {
      await this.#pass(this.#pick([0, 50, 500, 2_000, 6_000])!);
      await this.#pick(actions)!.call(this);
    }
    await this.#finish();
    return this.#faults;
  }

  get #running(): Life[] {
    return this.#lives.filter(({ state }) => state === 'running');
  }

  #pick<T>(items: readonly T[]): T | undefined {
    return items[this.#random.below(Math.max(1, items.length))];
  }

  async #pass(durationMs: number): Promise<void> {
    await this.#sim.pass(durationMs);
    for (const call of this.#calls) {
      if (this.#sim.world.nowMs - call.sinceMs < callMsMax) continue;
      this.#faults.push(`hang: ${call.what}`);
      this.#calls.delete(call);
    }
    const holders = this.#running.filter(({ map }) => map!.has('setting')).length;
    const isDisturbed = this.#isPartitioned || this.#hadWrongClock;
    if (holders === 0 || isDisturbed) this.#isSettingEstablished = false;
    else if (holders === this.#running.length && this.#calls.size === 0) {
      this.#isSettingEstablished = true;
    }
  }

  /** Runs a call in the background. It must settle in time, unless its process ends. */
  #call(life: Life, what: string, call: () => Promise<void>): void {
    const entry = { what: `${what} on ${life.name}`, sinceMs: this.#sim.world.nowMs, life };
    this.#calls.add(entry);
    void call()
      .catch((error: Error & { code?: string }) => {
        const isExpected = error.code === 'gossip-stopped' && life.state !== 'running';
        if (!isExpected) this.#faults.push(`error: ${entry.what}: ${error.message}`);
      })
      .finally(() => this.#calls.delete(entry));
  }

  #end(life: Life): void {
    life.state = 'over';
    this.#sim.crash(life.name);
    this.#isSettingEstablished &&= this.#running.some(({ map }) => map!.has('setting'));
    for (const call of this.#calls) if (call.life === life) this.#calls.delete(call);
  }

  #start(name: string): void {
    if (this.#lives.some((life) => life.name === name && life.state !== 'over')) return;
    const life: Life = {
      name,
      state: 'opening',
      seen: new Set(),
      rejected: new Set(),
      abandoned: new Set(),
    };
    this.#lives.push(life);
    const warned = ({ keys = [] }: { keys?: string[] }, message: string) => {
      const named = message.startsWith('leaving') ? life.abandoned : life.rejected;
      for (const key of keys.map((each) => each.replace('shared/', ''))) {
        named.add(key);
        const write = this.#writes.findLast((each) => each.writer === life && each.key === key);
        if (write !== undefined && named === life.rejected) write.isRejected = true;
      }
    };
    this.#call(life, 'start', async () => {
      const join = this.#names.map((each) => this.#sim.address(each));
      // A member that stops during the exchange looks like one with another key.
      const gossip = await this.#sim.open(name, { join }, warned).catch(() => undefined);
      if (gossip === undefined) return this.#end(life);
      const map = gossip.map<number>('shared');
      Object.assign(life, { gossip, map, state: 'running' });
      void (async () => {
        for await (const { value } of map.changes()) if (value !== undefined) life.seen.add(value);
      })();
      // A member with a write of its own is not empty, but knows no more than before.
      if (this.#random.below(2) === 0) this.#set(life, `key-${this.#writes.length}`);
      const holders = this.#running.filter((other) => other.map!.has('setting'));
      const wasEstablished = this.#isSettingEstablished;
      await gossip.pullValues();
      if (life.state !== 'running' || map.has('setting')) return;
      const wasAvailable = holders.some(({ state }) => state === 'running');
      if (wasEstablished && this.#isSettingEstablished && wasAvailable) {
        this.#faults.push(`pull: ${name} missed the setting`);
      }
      this.#set(life, 'setting');
    });
  }

  #set(life: Life, key: string): void {
    const id = this.#writes.length;
    const atMs = this.#sim.world.nowMs;
    this.#writes.push({ id, key, writer: life, atMs, overwrote: this.#held(life, key) });
    life.map!.set(key, id);
  }

  #held(life: Life, key: string): Write | undefined {
    return this.#writes[life.map!.get(key) ?? -1];
  }

  #write(life = this.#pick(this.#running)): void {
    if (life === undefined) return;
    this.#set(life, this.#pick([...contendedKeys, `key-${this.#writes.length}`])!);
  }

  #delete(): void {
    const life = this.#pick(this.#running);
    if (life === undefined) return;
    const key = this.#pick([...life.map!.keys()].filter((each) => each.startsWith('key')));
    if (key === undefined) return;
    life.map!.delete(key);
    this.#deleted.set(key, life);
  }

  #leave(life = this.#pick(this.#running)): void {
    if (life === undefined) return;
    if (this.#random.below(2) === 0) this.#write(life);
    const held = [...life.map!].map(([, id]) => this.#writes[id]!);
    life.state = 'leaving';
    this.#call(life, 'leave', async () => {
      await life.gossip!.leave();
      const seen = this.#lives.flatMap((other) => (other === life ? [] : [...other.seen]));
      for (const write of held) {
        const isPassedOn = seen.some((id) => this.#satisfies(this.#writes[id], write));
        if (isPassedOn || this.#deleted.has(write.key) || life.abandoned.has(write.key)) continue;
        this.#faults.push(`leave: ${life.name} silently dropped ${write.key}`);
      }
      this.#end(life);
    });
  }

  #crash(): void {
    const life = this.#pick(this.#lives.filter(({ state }) => state !== 'over'));
    if (life !== undefined) this.#end(life);
  }

  #startOne(): void {
    this.#start(this.#pick(this.#names)!);
  }

  #startAll(): void {
    for (const name of this.#names) this.#start(name);
  }

  /** Leaves one member alone for a while. It is busy when the others return, and may then leave. */
  async #shrinkAndGrow(): Promise<void> {
    const last = this.#pick(this.#running);
    if (last === undefined) return;
    for (const life of this.#running) if (life !== last) this.#leave(life);
    await this.#pass(this.#pick([4_000, 15_000, 40_000])!);
    this.#write(last);
    this.#startAll();
    await this.#pass(this.#pick([1, 2, 3, 300])!);
    await this.#sim.pause(last.name, 2_500);
    if (this.#random.below(2) === 0 && last.state === 'running') this.#leave(last);
  }

  async #startCold(): Promise<void> {
    for (const life of this.#lives) if (life.state !== 'over') this.#end(life);
    for (const name of this.#names) {
      await this.#pass(this.#pick([0, 0, 300])!);
      this.#start(name);
    }
  }

  #partition(): void {
    const side = this.#names.filter(() => this.#random.below(2) === 0);
    const rest = this.#names.filter((name) => !side.includes(name));
    this.#sim.world.network.partition(side, rest);
    this.#isPartitioned = true;
    this.#isSettingEstablished = false;
  }

  #heal(): void {
    this.#sim.world.network.heal();
    this.#isPartitioned = false;
  }

  #breakClock(): void {
    this.#sim.setClockError(this.#pick(this.#names)!, this.#pick(clockErrorsMs)!);
    this.#hadWrongClock = true;
    this.#isSettingEstablished = false;
  }

  #correctClocks(): void {
    for (const name of this.#names) this.#sim.setClockError(name, 0);
  }

  /** Whether a member that holds `held` has `write` or a later one. */
  #satisfies(held: Write | undefined, write: Write): boolean {
    if (held?.key !== write.key) return false;
    if (held.id >= write.id) return true;
    for (let older = write.overwrote; older !== undefined; older = older.overwrote) {
      if (older === held) return false;
    }
    // The clocks order writes that did not see each other, to the millisecond.
    return this.#hadWrongClock || write.atMs - held.atMs <= 1;
  }

  async #finish(): Promise<void> {
    this.#heal();
    const stayers = this.#running;
    const held = stayers.flatMap(({ map }) => [...map!].map(([, id]) => this.#writes[id]!));
    const missing = (writes: readonly Write[]) =>
      writes.flatMap((write) => {
        if (this.#deleted.has(write.key) || this.#isExcused(write)) return [];
        return this.#running
          .filter((life) => !this.#satisfies(this.#held(life, write.key), write))
          .map((life) => `lost: ${life.name} lacks write ${write.id} of ${write.key}`);
      });
    // While clocks are wrong, only a writer that is still there can be warned.
    await this.#until(() => missing(held.filter(({ writer }) => stayers.includes(writer))));
    this.#correctClocks();
    await this.#until(() => {
      this.#startAll();
      const waiting = [...this.#calls].map(({ what }) => `hang: ${what}`);
      return [...waiting, ...missing(held), ...this.#undeleted(stayers), ...this.#differences()];
    });
  }

  /** Whether its writer was told of a rejection, or the writer of one that overwrote it was. */
  #isExcused(write: Write): boolean {
    return this.#writes.some((other) => {
      for (let older: Write | undefined = other; older !== undefined; older = older.overwrote) {
        if (older === write) return other.isRejected;
      }
      return false;
    });
  }

  #undeleted(stayers: readonly Life[]): string[] {
    return [...this.#deleted]
      .filter(([key, by]) => stayers.includes(by) && !by.rejected.has(key))
      .filter(([key]) => this.#running.some(({ map }) => map!.has(key)))
      .map(([key]) => `lost: the deletion of ${key}`);
  }

  #differences(): string[] {
    const views = this.#running.map(({ map }) => [...map!].sort().join(' '));
    return new Set(views).size > 1 ? [`split: ${views.join(' | ')}`] : [];
  }

  async #until(faults: () => string[]): Promise<void> {
    const endMs = this.#sim.world.nowMs + healMsMax;
    while (faults().length > 0 && this.#sim.world.nowMs < endMs) await this.#pass(2_000);
    this.#faults.push(...faults());
  }
}
