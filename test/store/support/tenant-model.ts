/**
 * Drives a queue's rules with random calls, and checks each start against a plain model of its tenants and groups.
 * The model predicts no order. It says what may start, what must be able to, and whose turn was skipped.
 */
import { expect } from 'vitest';
import { SeededRandom } from '../../../src/base/seeded-random.ts';
import { listItems, queueStats } from '../../../src/primitives/queue/inspect.ts';
import { cancelItem, configureQueue } from '../../../src/primitives/queue/manage.ts';
import { whenReady } from '../../../src/primitives/queue/ready-polls.ts';
import * as tenants from '../../../src/primitives/queue/tenant-rules.ts';
import type { Limits } from '../../../src/primitives/queue/tenant-state.ts';
import { completeItem, failItem } from '../../../src/primitives/queue/work.ts';
import { body, noRetention, RuleRig, throws } from './rule-rig.ts';

const queue = 'q';
const names = ['a', 'b', 'c'];
const perMs = 1_000;
const retryMs = 300;
const policy = {
  attempts: 1_000,
  retryMs,
  visibilityMs: 1e9,
  backoff: 'fixed',
  version: 1,
} as const;

interface Item {
  readonly id: string;
  readonly tenant: string | undefined;
  readonly group: string | undefined;
  /** Only ungrouped items have one, because it reorders a group. */
  readonly priority: number;
  dueMs: number;
  isSuspect?: boolean;
  claim?: { readonly lease: string; readonly token: number } | undefined;
}

interface Model {
  /** The unfinished ones, in push order. */
  items: Item[];
  groupConcurrency: number;
  defaults: Required<Limits>;
  readonly tenants: Record<string, { overrides: Limits; pausedMs: number; starts: number[] }>;
  /** For each tenant and group that could start an item, those that have since taken a turn. */
  readonly passedBy: Map<string, Set<string>>;
}

export class TenantTrial {
  /** How often each thing happened, so that a test can tell that it has covered them. */
  readonly seen: Record<string, number> = {};
  readonly #random: SeededRandom;
  readonly #log: ((rig: RuleRig) => unknown)[] = [];
  #rig = new RuleRig();
  #pushes = 0;
  #backup: { readonly entries: number; readonly model: Model } | undefined;
  #model: Model = {
    items: [],
    groupConcurrency: 1,
    defaults: { concurrency: 2, rateLimit: { points: 3, perMs }, sizeMax: 8 },
    tenants: Object.fromEntries(
      names.map((name) => [name, { overrides: {}, pausedMs: 0, starts: [] }]),
    ),
    passedBy: new Map(),
  };

  constructor(seed: number) {
    this.#random = new SeededRandom(seed);
  }

  run(steps: number): void {
    this.#configure();
    for (let step = 0; step < steps; step++) {
      this.#step();
      this.#noteEligible();
      if (step % 10 === 0) this.#checkCounts();
    }
    this.#drain();
  }

  #step(): void {
    const model = this.#model;
    const tenant = this.#pick(names);
    const own = model.tenants[tenant]!;
    const running = this.#pick(model.items.filter(({ claim }) => claim));
    const roll = this.#random.below(100);
    if (roll < 28) this.#push();
    else if (roll < 52) this.#claim();
    else if (roll < 70) running && this.#complete(running);
    else if (roll < 74) running && this.#fail(running);
    else if (roll < 84) this.#pass(this.#pick([1, 50, 300, 700]));
    else if (roll < 86) this.#crash(this.#pick(['a', 'b']));
    else if (roll < 89) {
      const [name, value] = this.#pick(Object.entries(this.#limits()));
      const limits = { [name]: this.#pick([value, null]) };
      this.#apply((rig) => rig.run(tenants.setTenant, { queue, tenant, limits }));
      own.overrides = { ...own.overrides, [name]: limits[name] ?? undefined };
    } else if (roll < 91) {
      const forMs = this.#pick([undefined, 100, 900]);
      this.#apply((rig) => rig.run(tenants.pauseTenant, { queue, tenant, forMs }));
      own.pausedMs = Math.max(own.pausedMs, this.#rig.nowMs + (forMs ?? Infinity));
    } else if (roll < 94) {
      this.#apply((rig) => rig.run(tenants.resumeTenant, { queue, tenant }));
      own.pausedMs = 0;
    } else if (roll < 96) {
      model.defaults = this.#limits();
      model.groupConcurrency = this.#pick([1, 1, 2]);
      this.#configure();
    } else if (roll < 97) this.#cancel(tenant);
    else if (roll < 98) this.#apply((rig) => rig.stop(400));
    else if (this.#backup === undefined)
      this.#backup = { entries: this.#log.length, model: structuredClone(model) };
    else this.#recover(this.#backup);
  }

  #limits(): Required<Limits> {
    const some = () => this.#pick([1, 2, 3, 100]);
    return { concurrency: some(), rateLimit: { points: some(), perMs }, sizeMax: 3 * some() };
  }

  #limitsOf(tenant: string): { concurrency: number; points: number; sizeMax: number } {
    const { defaults, tenants } = this.#model;
    const { overrides } = tenants[tenant]!;
    return {
      concurrency: overrides.concurrency ?? defaults.concurrency!,
      points: (overrides.rateLimit ?? defaults.rateLimit!).points,
      sizeMax: overrides.sizeMax ?? defaults.sizeMax!,
    };
  }

  #configure(): void {
    const { groupConcurrency, defaults } = this.#model;
    const settings = {
      groupConcurrency,
      keepCompleted: { ...noRetention, count: 3, ageMs: 5_000, bytes: 1e6 },
      tenantConcurrency: defaults.concurrency,
      tenantRateLimit: defaults.rateLimit,
      tenantSizeMax: defaults.sizeMax,
    };
    this.#apply((rig) => rig.run(configureQueue, { queue, settings }));
  }

  #push(): void {
    const tenant = this.#pick([undefined, ...names]);
    const group = this.#pick([undefined, 'g', 'g', 'h']);
    const priority = group === undefined ? this.#pick([0, 0, 0, -1]) : 0;
    const id = `i${this.#pushes++}`;
    const push = (rig: RuleRig) => rig.push(id, { tenant, group, priority }, body);
    if (tenant !== undefined && this.#of(tenant).length >= this.#limitsOf(tenant).sizeMax) {
      this.#count('full');
      return throws(() => push(this.#rig), 'tenant-full');
    }
    this.#apply(push);
    this.#model.items.push({ id, tenant, group, priority, dueMs: 0 });
  }

  #claim(): void {
    const lease = this.#pick(['a', 'b']);
    const request = { lease, max: this.#pick([1, 1, 4]), policy, takesTurns: true, longRunning: 0 };
    if (this.#eligible().length > 0) expect(this.#rig.run(whenReady, queue)).toBe(true);
    const { grants, drained } = this.#apply((rig) => rig.claim(request));
    for (const { id, token } of grants) {
      const item = this.#model.items.find((each) => each.id === id)!;
      expect(this.#obstacle(item, 'may'), `${id} starts`).toBeUndefined();
      if (!item.isSuspect) this.#checkTurn(item);
      this.#tookTurn(item);
      this.#count(item.isSuspect ? 'rerun' : 'start');
      Object.assign(item, { claim: { lease, token }, isSuspect: false });
      if (item.tenant) this.#model.tenants[item.tenant]!.starts.push(this.#rig.nowMs);
      this.#noteEligible();
    }
    if (!drained) return;
    expect(this.#eligible(), 'left waiting').toEqual([]);
    for (const item of this.#model.items) this.#count(this.#obstacle(item, 'may') ?? 'free');
  }

  /** What keeps the item from starting. With `must`, also what the queue is allowed to wait for. */
  #obstacle(item: Item, mode: 'may' | 'must'): string | undefined {
    const { items, groupConcurrency, tenants } = this.#model;
    const { nowMs } = this.#rig;
    if (item.claim || item.dueMs > nowMs) return 'not waiting';
    const taken = (among: Item[]): number =>
      among.filter(({ claim }) => claim).length +
      Number(mode === 'must' && among.some(({ isSuspect }) => isSuspect));
    if (item.tenant !== undefined) {
      const { concurrency, points } = this.#limitsOf(item.tenant);
      const { pausedMs, starts } = tenants[item.tenant]!;
      const own = this.#of(item.tenant);
      const windowMs = mode === 'may' ? perMs : perMs * 1.01;
      const reserved = Number(mode === 'must' && own.some(({ isSuspect }) => isSuspect));
      if (pausedMs > nowMs) return 'pause';
      if (taken(own) >= concurrency) return 'concurrency';
      if (starts.filter((atMs) => atMs + windowMs > nowMs).length + reserved >= points)
        return 'rate';
    }
    if (item.group === undefined) return undefined;
    const inGroup = this.#of(item.tenant).filter(({ group }) => group === item.group);
    if (taken(inGroup) >= groupConcurrency) return 'group concurrency';
    if (item.isSuspect) return undefined;
    if (groupConcurrency === 1 && inGroup.some(({ dueMs }) => dueMs > nowMs)) return 'backoff';
    const older = items.slice(0, items.indexOf(item)).filter(({ group }) => group === item.group);
    const isWaiting = (each: Item) => !each.claim && !each.isSuspect && each.dueMs <= nowMs;
    if (older.some((each) => each.tenant === item.tenant && isWaiting(each))) return 'order';
    const isAhead = (each: Item) => mode === 'must' || isWaiting(each) || this.#wasAlwaysOrdered;
    return item.tenant && older.some((each) => !each.tenant && isAhead(each))
      ? 'adoption'
      : undefined;
  }

  get #wasAlwaysOrdered(): boolean {
    if (this.#model.groupConcurrency > 1) this.#count('unordered');
    return this.seen.unordered === undefined;
  }

  #eligible(): Item[] {
    return this.#model.items.filter((item) => !item.isSuspect && !this.#obstacle(item, 'must'));
  }

  /** The tenant's and the group's name in `passedBy`, each with the prefix that its rivals share. */
  #turnsOf({ tenant = '', group = '', priority }: Item): [rivals: string, name: string][] {
    return [
      [`${priority}:`, tenant],
      [`${priority}/${tenant}/`, group],
    ];
  }

  #noteEligible(): void {
    const { passedBy } = this.#model;
    const keys = this.#eligible().flatMap((item) =>
      this.#turnsOf(item).map((turn) => turn.join('')),
    );
    for (const key of passedBy.keys()) if (!keys.includes(key)) passedBy.delete(key);
    for (const key of keys) passedBy.getOrInsert(key, new Set());
  }

  /** None takes a second turn while another waits for one. A rerun, or an item of a higher priority, uses one too. */
  #checkTurn(item: Item): void {
    expect(this.#eligible().filter(({ priority }) => priority < item.priority)).toEqual([]);
    for (const [rivals, name] of this.#turnsOf(item))
      for (const [key, passers] of this.#model.passedBy) {
        if (!key.startsWith(rivals) || key === rivals + name) continue;
        expect(passers.has(name), `${item.id} passes ${key} again`).toBe(false);
        passers.add(name);
        this.#count('turn');
      }
  }

  #tookTurn(item: Item): void {
    for (const priority of [0, -1])
      for (const turn of this.#turnsOf({ ...item, priority }))
        this.#model.passedBy.delete(turn.join(''));
  }

  #complete(item: Item): void {
    const claim = { id: item.id, token: item.claim!.token };
    expect(this.#apply((rig) => rig.run(completeItem, { queue, claim }))).toBe(true);
    this.#model.items = this.#model.items.filter((each) => each !== item);
  }

  #fail(item: Item): void {
    const claim = { id: item.id, token: item.claim!.token };
    this.#apply((rig) => rig.run(failItem, { queue, claim, policy, error: 'bad' }));
    Object.assign(item, { claim: undefined, dueMs: this.#rig.nowMs + retryMs });
  }

  #crash(lease: string): void {
    this.#apply((rig) => rig.crash(lease));
    for (const item of this.#model.items)
      if (item.claim?.lease === lease) Object.assign(item, { claim: undefined, isSuspect: true });
  }

  #cancel(tenant: string): void {
    const cancelled = this.#pick([this.#of(tenant), this.#of(undefined).slice(0, 1)]);
    const [first] = cancelled;
    if (first?.tenant !== undefined) {
      const purged = this.#apply((rig) => rig.run(tenants.purgeTenant, { queue, tenant }));
      expect(purged).toEqual({ count: cancelled.length });
    } else if (first) this.#apply((rig) => rig.run(cancelItem, { queue, id: first.id }));
    this.#model.items = this.#model.items.filter((item) => !cancelled.includes(item));
  }

  /** Loses the entries since the backup, and every session. */
  #recover({ entries, model }: { entries: number; model: Model }): void {
    const { nowMs } = this.#rig;
    this.#log.length = entries;
    this.#rig = new RuleRig();
    for (const entry of this.#log) entry(this.#rig);
    this.#model = model;
    this.#backup = undefined;
    const downMs = nowMs - this.#rig.nowMs + 100;
    this.#apply((rig) => rig.stop(downMs));
    for (const lease of 'ab') this.#crash(lease);
    this.#count('recovery');
  }

  #checkCounts(): void {
    const listed = this.#rig.run(tenants.listTenants, { queue, limit: 10 }).tenants;
    const sizes = listed.map(({ name }) => this.#of(name).length);
    expect(sizes).toEqual(sizes.toSorted((a, b) => b - a));
    for (const state of ['completed', 'cancelled'] as const) {
      const { items } = this.#rig.run(listItems, { queue, state, limit: 100 });
      for (const tenant of names) {
        const own = items.filter((item) => item.tenant === tenant).map(({ id }) => id);
        const page = this.#rig.run(listItems, { queue, tenant, state, limit: 100 });
        const { counts } = this.#rig.run(tenants.getTenant, { queue, tenant });
        expect([page.items.map(({ id }) => id), counts[state]]).toEqual([own, own.length]);
      }
    }
    for (const tenant of names) {
      const own = this.#of(tenant);
      const waiting = own.filter(({ claim, dueMs }) => !claim && dueMs <= this.#rig.nowMs);
      const { counts } = this.#rig.run(tenants.getTenant, { queue, tenant });
      expect([counts.waiting, counts.delayed + counts.running]).toEqual([
        waiting.length,
        own.length - waiting.length,
      ]);
      const { items } = this.#rig.run(listItems, { queue, tenant, state: 'waiting', limit: 100 });
      expect(items.map(({ id }) => id).sort()).toEqual(waiting.map(({ id }) => id).sort());
      if (own.length > 0) expect(listed.map(({ name }) => name)).toContain(tenant);
    }
  }

  /** Every item finishes, and nothing of any tenant is left. */
  #drain(): void {
    for (const tenant of names) {
      const limits = { concurrency: null, rateLimit: null, sizeMax: null };
      this.#rig.run(tenants.setTenant, { queue, tenant, limits });
      this.#rig.run(tenants.resumeTenant, { queue, tenant });
      Object.assign(this.#model.tenants[tenant]!, { overrides: {}, pausedMs: 0 });
    }
    for (let rounds = 10 + 10 * this.#model.items.length; this.#model.items.length > 0; rounds--) {
      expect(rounds, 'rounds left').toBeGreaterThan(0);
      this.#noteEligible();
      this.#claim();
      for (const item of this.#model.items) if (item.claim) this.#complete(item);
      this.#pass(400);
    }
    this.#pass(100_000);
    expect(this.#rig.run(queueStats, queue).heldTenants).toBe(0);
    const left = this.#rig
      .records('#')
      .filter((key) => !/^#(format|client|tokens|pages|downtime)/.test(key));
    expect(left).toEqual(['#queue/q', '#queues']);
  }

  #pass(durationMs: number): void {
    this.#apply((rig) => rig.pass(durationMs));
  }

  #apply<Result>(entry: (rig: RuleRig) => Result): Result {
    this.#log.push(entry);
    return entry(this.#rig);
  }

  #of(tenant: string | undefined): Item[] {
    return this.#model.items.filter((item) => item.tenant === tenant);
  }

  #count(what: string): void {
    this.seen[what] = (this.seen[what] ?? 0) + 1;
  }

  #pick<Value>(values: readonly Value[]): Value {
    return values[this.#random.below(values.length || 1)]!;
  }
}
