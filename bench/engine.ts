/**
 * The engine in isolation: three members in one process, with in-memory disks and links, and a
 * fixed number of proposals in flight at the leader. It shows each member's pure computation per
 * write, without system calls, promises or other processes. It reports the fastest of many short
 * slices, which unlike throughput is stable on a busy machine.
 *
 * `npm run bench -- engine [--slices N] [--bytes N]`. To profile it:
 * `node --cpu-prof dist/bench/engine.js`
 */
import { QuorateError } from '../src/base/errors.ts';
import { SeededRandom } from '../src/base/seeded-random.ts';
import type { Effect } from '../src/engine/effect.ts';
import type { Event } from '../src/engine/event.ts';
import type { Machine, Outcome } from '../src/engine/group/machine.ts';
import type { DiskResult, DiskTask } from '../src/engine/log/disk-operation.ts';
import { engineDefaults } from '../src/engine/settings.ts';
import { Startup } from '../src/engine/startup.ts';

function setting(name: string, fallback: number): number {
  const at = process.argv.indexOf(`--${name}`);
  return at === -1 ? fallback : Number(process.argv[at + 1] ?? fallback);
}

const slices = setting('slices', 40);
const commandBytes = setting('bytes', 256);
const inFlights = [256, 64, 1] as const;
const WRITES_PER_SLICE = 8192;
const TICK_MS = 50;

const outcome: Outcome = { ok: true, value: 1 };

const statelessMachine: Machine = {
  apply: () => outcome,
  snapshot: () => [].values(),
  restore: () => ({ chunk: () => {}, finish: () => {} }),
};

/** An in-memory disk that completes every task synchronously. */
class MemoryDisk {
  readonly #files = new Map<string, Uint8Array>();

  run(task: DiskTask): DiskResult {
    switch (task.type) {
      case 'list': {
        const inside = [...this.#files.keys()].filter((path) => path.startsWith(`${task.path}/`));
        return inside.map((path) => path.slice(task.path.length + 1));
      }
      case 'stat': {
        const file = this.#files.get(task.path);
        return file === undefined
          ? fileNotFound(task.path)
          : { kind: 'file', sizeBytes: file.length };
      }
      case 'read-whole':
        return this.#files.get(task.path)?.slice() ?? fileNotFound(task.path);
      case 'write-atomically':
        this.#files.set(task.path, task.content.slice());
        return null;
      case 'create':
        this.#files.set(task.path, new Uint8Array(task.sizeBytes));
        return null;
      case 'write': {
        let at = task.position;
        for (const buffer of task.buffers) {
          this.#capacityFor(task.path, at + buffer.length).set(buffer, at);
          at += buffer.length;
        }
        return null;
      }
      case 'read':
        return this.#files.get(task.path)!.slice(task.position, task.position + task.lengthBytes);
      case 'rename':
        this.#files.set(task.to, this.#files.get(task.from)!);
        this.#files.delete(task.from);
        return null;
      case 'remove':
        this.#files.delete(task.path);
        return null;
      case 'space':
        return { freeBytes: 2 ** 40, totalBytes: 2 ** 40 };
      default:
        return null;
    }
  }

  #capacityFor(path: string, bytes: number): Uint8Array {
    const file = this.#files.get(path) ?? new Uint8Array(0);
    if (file.length >= bytes) return file;
    const larger = new Uint8Array(bytes);
    larger.set(file);
    this.#files.set(path, larger);
    return larger;
  }
}

function fileNotFound(path: string): QuorateError {
  return new QuorateError('file-not-found', path);
}

/** One member, and the time spent in its engine. */
class EngineMember {
  readonly name: string;
  readonly startup: Startup;
  spentMs = 0;
  responseCount = 0;
  rejection: Error | undefined;
  isLeader = false;
  turnDue = false;
  readonly #world: World;
  readonly #disk = new MemoryDisk();
  readonly #links = new Map<number, { readonly other: EngineMember; readonly link: number }>();
  #nextLink = 2;

  constructor(name: string, world: World) {
    this.name = name;
    this.#world = world;
    const founders = ['a', 'b', 'c'].map((initialName) => ({
      name: initialName,
      address: `${initialName}:1`,
    }));
    this.startup = new Startup({
      name,
      address: `${name}:1`,
      moves: true,
      admits: () => true,
      tags: {},
      beginning: { type: 'found', founders, token: '' },
      replaceLostDisk: false,
      isOperated: true,
      settings: { ...engineDefaults, tickMs: TICK_MS, snapshotAfterBytes: 2 ** 28 },
      log: { segmentBytes: 2 ** 24, reserveBytes: 0, repair: false },
      random: new SeededRandom(name.charCodeAt(0)),
      mac: undefined,
      wake: () => {},
    });
  }

  deliver(event: Event): void {
    const startMs = performance.now();
    const effects = this.startup.handle(event);
    this.spentMs += performance.now() - startMs;
    if (event.type !== 'end-of-turn') this.turnDue = true;
    for (const effect of effects) this.#perform(effect);
  }

  #perform(effect: Effect): void {
    switch (effect.type) {
      case 'disk': {
        const { id, task } = effect.operation;
        const result = this.#disk.run(task);
        this.#world.enqueue(this, { type: 'disk', operation: id, result });
        return;
      }
      case 'dial': {
        const other = this.#world.member(effect.address);
        const link = other.#nextLink;
        other.#nextLink += 2;
        this.#links.set(effect.link, { other, link });
        other.#links.set(link, { other: this, link: effect.link });
        const certifiedNames = undefined;
        this.#world.enqueue(other, { type: 'link-accepted', link, certifiedNames });
        this.#world.enqueue(this, { type: 'link-connected', link: effect.link, certifiedNames });
        return;
      }
      case 'write': {
        const { other, link } = this.#links.get(effect.link)!;
        // Copy into one new buffer, as a socket would deliver it.
        const bytes = new Uint8Array(Buffer.concat(effect.buffers as Uint8Array[]));
        this.#world.enqueue(other, { type: 'link-received', link, bytes });
        return;
      }
      case 'close': {
        const { other, link } = this.#links.get(effect.link)!;
        this.#world.enqueue(other, { type: 'link-closed', link, error: null });
        return;
      }
      case 'turn':
        this.turnDue = true;
        return;
      case 'answer':
        this.responseCount++;
        if (!effect.outcome.ok) this.rejection = effect.outcome.error;
        return;
      case 'leadership':
        if (effect.group !== 0) this.isLeader = effect.role === 'leader';
        return;
      case 'closed':
        throw effect.error;
    }
  }
}

class World {
  readonly members = ['a', 'b', 'c'].map((name) => new EngineMember(name, this));
  #pendingEvents: { readonly to: EngineMember; readonly event: Event }[] = [];
  #nowMs = 0;
  #ticket = 1;

  enqueue(to: EngineMember, event: Event): void {
    this.#pendingEvents.push({ to, event });
  }

  member(address: string): EngineMember {
    return this.members.find(({ name }) => address === `${name}:1`)!;
  }

  /**
   * Delivers all pending events, then lets each member that asked for it flush its batched work.
   */
  turn(): void {
    const events = this.#pendingEvents;
    this.#pendingEvents = [];
    for (const { to, event } of events) to.deliver(event);
    for (const member of this.members) {
      if (!member.turnDue) continue;
      member.turnDue = false;
      member.deliver({ type: 'end-of-turn' });
    }
  }

  tick(): void {
    this.#nowMs += TICK_MS;
    for (const member of this.members) {
      member.deliver({ type: 'tick', nowMs: this.#nowMs, wallMs: this.#nowMs });
    }
  }

  until(condition: () => boolean): void {
    for (let turns = 1; !condition(); turns++) {
      this.turn();
      if (turns % 10 === 0) this.tick();
      if (turns > 100_000) throw new Error('what was waited for did not come');
    }
  }

  openGroup(): void {
    const deadlineMs = 1e9;
    for (const member of this.members) {
      const before = member.responseCount;
      const ticket = this.#ticket++;
      const machine = statelessMachine;
      member.deliver({ type: 'open-group', ticket, name: 'bench', machine, deadlineMs });
      this.until(() => member.responseCount > before);
    }
    this.until(() => this.members.some(({ isLeader }) => isLeader));
  }

  /** Performs `count` writes, topping up to `inFlight` outstanding ones on each turn. */
  write(leader: EngineMember, inFlight: number, count: number): void {
    const command = new Uint8Array(commandBytes).fill(7);
    const start = leader.responseCount;
    let started = 0;
    for (let turns = 0; leader.responseCount - start < count; turns++) {
      while (started < count && started - (leader.responseCount - start) < inFlight) {
        started++;
        leader.deliver({
          type: 'propose',
          group: 1,
          ticket: this.#ticket++,
          command,
          timeMs: 1e12,
          requiredTerm: 0,
          deadlineMs: 1e9,
        });
      }
      this.turn();
      if (turns % 100 === 99) this.tick();
    }
    if (leader.rejection !== undefined) throw leader.rejection;
  }
}

const world = new World();
world.tick();
world.until(() => world.members.every(({ startup }) => startup.engine !== undefined));
world.openGroup();
console.log(
  `${commandBytes}-byte commands; µs a write within the engine, the least of ${slices} slices`,
);
console.log('in flight   leader   both followers   all three');
for (const inFlight of inFlights) {
  let fastest = { leader: Number.POSITIVE_INFINITY, all: Number.POSITIVE_INFINITY };
  for (let slice = 0; slice < slices; slice++) {
    const leader = world.members.find(({ isLeader }) => isLeader)!;
    for (const member of world.members) member.spentMs = 0;
    world.write(leader, inFlight, inFlight === 1 ? WRITES_PER_SLICE / 16 : WRITES_PER_SLICE);
    const count = inFlight === 1 ? WRITES_PER_SLICE / 16 : WRITES_PER_SLICE;
    const all = world.members.reduce((sum, { spentMs }) => sum + spentMs, 0);
    const each = { leader: (leader.spentMs * 1000) / count, all: (all * 1000) / count };
    if (each.all < fastest.all) fastest = each;
  }
  const cells = [fastest.leader, fastest.all - fastest.leader, fastest.all].map((us) =>
    us.toFixed(2),
  );
  console.log(
    `${String(inFlight).padStart(9)}${cells[0]!.padStart(9)}${cells[1]!.padStart(17)}${cells[2]!.padStart(12)}`,
  );
}
