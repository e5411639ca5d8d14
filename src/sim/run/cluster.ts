/**
 * A cluster of complete members in a simulated world: the production code on simulated clocks,
 * disks and networks. It starts and stops their processes, runs clients in them, and connects the
 * checkers.
 */
import { QuorateError } from '../../base/errors.ts';
import type { Engine } from '../../engine/engine.ts';
import type { EngineSettings } from '../../engine/settings.ts';
import { Refusal } from '../../machine/refusal.ts';
import type { Member } from '../../member/member.ts';
import { openMemberOn } from '../../member/open-member.ts';
import type { MemberOptions } from '../../member/options.ts';
import type { Tuning } from '../../member/startup-options.ts';
import type { Ports } from '../../ports/ports.ts';
import type { Random } from '../../ports/random.ts';
import { ConsensusChecker } from '../checkers/consensus.ts';
import { DurableLedger } from '../checkers/durable.ts';
import { Findings } from '../checkers/findings.ts';
import { OrderChecker } from '../checkers/order.ts';
import { StateChecker } from '../checkers/states.ts';
import type { Recorder } from '../record/recorder.ts';
import { shownError } from '../report/shown.ts';
import type { SimNode } from '../sim-node.ts';
import type { ProcessState } from '../sim-process.ts';
import { World } from '../world.ts';
import type { Hardware } from './plan.ts';
import { Story } from './story.ts';
import { type Checkers, MemberTaps } from './taps.ts';

export const port = 7000;

/** How long a member may take to open its group during faults. */
const openTimeoutMs = 600_000;

/** Small segments and frequent snapshots, so that short runs exercise rotation and compaction. */
export const tuning: Tuning = {
  engine: { snapshotAfterBytes: 8192, keptEntries: 20 },
  log: { segmentBytes: 65_536, batchBytesMax: 16_384, reserveBytes: 65_536 },
};

/** The capacity of a simulated disk. */
const capacityBytes = 2 ** 25;

/** Options for opening the application. */
export interface OpenOptions {
  readonly timeoutMs: number;
  /** The application version: 1, or 2 after an upgrade. Unversioned applications ignore it. */
  readonly version: number;
}

/** The application under test, which is opened on each member and called by clients. */
export interface Application<Service> {
  /** The name of its group. */
  readonly group: string;
  open(member: Member, options: OpenOptions): Promise<Service>;
  /** One step of a client. Throwing a `QuorateError` or `Refusal` does not fail the run. */
  step(service: Service, context: ClientContext): Promise<unknown>;
}

/** The context of a client's step. */
export interface ClientContext {
  /** Unique in the run. */
  readonly client: number;
  /** The member whose process it runs in. */
  readonly member: string;
  /** The client's seeded generator, for all its random choices. */
  readonly random: Random;
}

/** One process lifetime of a member. */
export interface Incarnation<Service> {
  readonly number: number;
  member: Member | undefined;
  /** The engine, which can still be inspected after the member has closed. */
  engine: Engine | undefined;
  taps: MemberTaps | undefined;
  service: Service | undefined;
  /** The number of client steps in flight. */
  steps: number;
  /** Why it stopped, or null after a clean close. Undefined while it runs or if it crashed. */
  ended: QuorateError | null | undefined;
}

/** A process that has joined and opened its application. */
export type RunningIncarnation<Service> = Incarnation<Service> & {
  member: Member;
  engine: Engine;
  service: Service;
};

export interface ClusterOptions<Service> {
  readonly seed: number;
  readonly members: number;
  readonly application: Application<Service>;
  /** Clients in each member's process. */
  readonly clientsPerMember: number;
  /** Mean time between two steps of a client. */
  readonly thinkMs: number;
  readonly hardware: Hardware;
  readonly onEvent?: ((line: string) => void) | undefined;
  /** Records the run. Default: none. */
  readonly recorder?: Recorder | undefined;
  /** Whether using real time, randomness or I/O throws. Default true. */
  readonly trap?: boolean;
  /** Member options other than names and addresses. */
  readonly memberOptions?: Partial<MemberOptions>;
  readonly engineSettings?: Partial<EngineSettings>;
}

/** Error codes with which a member may stop after an injected disk failure. */
const diskCodes = ['disk-failed', 'disk-sync-failed', 'short-write', 'disk-full'];

export class SimCluster<Service> {
  readonly world: World;
  readonly story: Story;
  readonly findings: Findings;
  readonly checkers: Checkers;
  /** All past and present members, in order of creation. */
  readonly names: string[] = [];
  /** The ids of members, by name, once they are known. */
  readonly ids = new Map<string, number>();
  /** Members that were or will be removed from the cluster. They are not restarted. */
  readonly gone = new Set<string>();
  /** Members that run the second version of the application from their next start on. */
  readonly upgraded = new Set<string>();
  /** Members that start with `repair`, to recover a corrupt log from their peers. */
  readonly repairing = new Set<string>();
  /** Error codes with which each member may stop, besides `closing`. */
  readonly excuses = new Map<string, Set<string>>();
  /** Whether clients keep sending requests. */
  clientsActive = true;
  readonly #options: ClusterOptions<Service>;
  /** The number of rejected client steps, by error code. */
  readonly refusals = new Map<string, number>();
  readonly #incarnations = new Map<string, Incarnation<Service>>();
  /** The names of all past and present member ids. */
  readonly #nameOfId = new Map<number, string>();
  #nextClient = 1;

  constructor(options: ClusterOptions<Service>) {
    this.#options = options;
    const { seed, onEvent, recorder, trap = true } = options;
    const { turnMsMax, diskSlowness, networkSlowness } = options.hardware;
    this.world = new World({
      seed,
      trap,
      networkSlowness,
      nodes: { turnMsMax, diskSlowness },
      ...(onEvent === undefined ? {} : { onEvent }),
    });
    recorder?.begin({ world: this.world, nameOf: (id) => this.nameOf(id) });
    this.story = new Story(
      () => this.world.nowMs,
      recorder && ((event) => recorder.recordStoryEvent(event)),
    );
    this.findings = new Findings((headline) => this.story.record('violation', undefined, headline));
    const onLeader = (name: string, group: number, term: number): void =>
      this.story.record('leader', name, `${name} leads group ${group} in term ${term}`, group);
    this.checkers = {
      consensus: new ConsensusChecker(this.findings, onLeader),
      states: new StateChecker(this.findings),
      order: new OrderChecker(this.findings),
    };
    if (recorder !== undefined) {
      this.checkers.states.onApplied = (applied) => recorder.applied(applied);
    }
    const names = Array.from({ length: options.members }, (_, at) => nameOf(at));
    const peers = names.map((name) => ({ name, address: `${name}:${port}` }));
    for (const name of names) this.#add(name, { peers });
  }

  /** The intended membership: all members that are not marked for removal. */
  get present(): string[] {
    return this.names.filter((name) => !this.gone.has(name));
  }

  node(name: string): SimNode {
    return this.world.node(name);
  }

  /** The name of the member that has or had an id. */
  nameOf(id: number): string {
    const known = this.#nameOfId.get(id);
    if (known !== undefined) return known;
    // The member may still be joining, and its peers learn its id before it does.
    for (const { engine } of this.#incarnations.values()) {
      const found = engine?.system.state.members.find((member) => member.id === id);
      if (found !== undefined) return found.name;
    }
    return `member ${id}`;
  }

  incarnationOf(name: string): Incarnation<Service> | undefined {
    return this.#incarnations.get(name);
  }

  /** A member's process, if it is running and has opened its application. */
  running(name: string): RunningIncarnation<Service> | undefined {
    const incarnation = this.#incarnations.get(name);
    if (incarnation?.service === undefined || incarnation.ended !== undefined) return undefined;
    return this.#isCurrent(name, incarnation)
      ? (incarnation as RunningIncarnation<Service>)
      : undefined;
  }

  /** Starts a new member, which joins through the others. Returns its name. */
  join(): string {
    const name = nameOf(this.names.length);
    const join = this.present.map((each) => `${each}:${port}`);
    this.story.record('membership', name, `${name} joins`);
    // Once an upgrade has begun, new members start with the new version.
    if (this.upgraded.size > 0) this.upgraded.add(name);
    this.#add(name, { join });
    return name;
  }

  crash(name: string, power: 'lost' | 'kept' = 'lost'): void {
    this.node(name).crash({ power });
  }

  /** Restarts the member if it is down or has stopped. */
  restart(name: string): void {
    const node = this.node(name);
    if (this.gone.has(name)) return;
    if (node.running) {
      if (this.#incarnations.get(name)?.ended === undefined) return;
      node.crash({ power: 'kept' });
    }
    this.story.record('start', name, `${name} starts again`);
    node.restart();
  }

  /** Allows the member to stop with these error codes from now on. */
  allowStopCodes(name: string, codes: readonly string[]): void {
    const known = this.excuses.get(name) ?? new Set();
    for (const code of codes) known.add(code);
    this.excuses.set(name, known);
  }

  /** Allows the member to stop with a disk error. */
  excuseDisk(name: string): void {
    this.allowStopCodes(name, diskCodes);
  }

  /** Runs until `condition` holds or a violation is found. */
  async until(condition: () => boolean, limitMs: number): Promise<void> {
    const stop = (): boolean => this.findings.any || condition();
    await this.world.settleUntil(stop, { limitMs, eventsPerSettling: 16 });
  }

  async pass(durationMs: number): Promise<void> {
    let over = false;
    this.world.after(durationMs, 'time is up', () => {
      over = true;
      this.world.settleSoon();
    });
    await this.until(() => over, durationMs + 1);
  }

  /** Whether the named members are all running, with no client step in flight. */
  settled(names: readonly string[]): boolean {
    return names.every((name) => {
      const incarnation = this.running(name);
      return (
        incarnation !== undefined &&
        incarnation.steps === 0 &&
        incarnation.taps?.waiting.length === 0
      );
    });
  }

  #add(name: string, options: { peers?: { name: string; address: string }[]; join?: string[] }) {
    this.names.push(name);
    const onProcess = (state: ProcessState): void => this.#record(name, state);
    const node = this.world.node(name, { capacityBytes, onProcess });
    node.run((ports) => void this.#runMember(name, ports, options));
  }

  #record(name: string, state: ProcessState): void {
    const { recorder } = this.#options;
    const isRemoved = state === 'down' && this.gone.has(name);
    recorder?.add({ type: 'process', member: name, state: isRemoved ? 'removed' : state });
  }

  #isCurrent(name: string, incarnation: Incarnation<Service>): boolean {
    const node = this.node(name);
    return node.running && node.starts === incarnation.number;
  }

  async #runMember(
    name: string,
    ports: Ports,
    discovery: { peers?: { name: string; address: string }[]; join?: string[] },
  ): Promise<void> {
    const node = this.node(name);
    const number = node.starts;
    const incarnation: Incarnation<Service> = {
      number,
      member: undefined,
      engine: undefined,
      taps: undefined,
      service: undefined,
      steps: 0,
      ended: undefined,
    };
    this.#incarnations.set(name, incarnation);
    const { application, clientsPerMember } = this.#options;
    const version = this.upgraded.has(name) ? 2 : 1;
    try {
      const listen = `${name}:${port}`;
      const repair = this.repairing.has(name);
      const identity = {
        name,
        dataDir: '',
        listen: `0.0.0.0:${port}`,
        advertise: listen,
        ...discovery,
      };
      const { memberOptions, engineSettings, recorder } = this.#options;
      const options = { ...memberOptions, ...identity, clusterToken: 'world', repair };
      const ledger = new DurableLedger();
      const watched: Ports = { ...ports, disk: ledger.watch(ports.disk) };
      const engine = { ...tuning.engine, ...engineSettings };
      const member = await openMemberOn(watched, options, { ...tuning, engine });
      incarnation.member = member;
      await member.joined;
      incarnation.engine = member.engine;
      this.ids.set(name, member.id);
      this.#nameOfId.set(member.id, name);
      incarnation.taps = new MemberTaps({
        name,
        member,
        incarnation: this.checkers.consensus.begin(name, number, ledger),
        checkers: this.checkers,
        // Follow the process, not the application: a member whose group failed to open still votes.
        alive: () => node.running && node.starts === number,
        nowMs: () => this.world.nowMs,
        settled: () => this.world.settleSoon(),
      });
      recorder?.watch(name, member.engine, () => this.#isCurrent(name, incarnation));
      void member.closed.then((error) => this.#onStopped(name, incarnation, error));
      incarnation.service = await application.open(member, { timeoutMs: openTimeoutMs, version });
    } catch (error) {
      if (!this.#isCurrent(name, incarnation)) return;
      if (!(error instanceof QuorateError)) {
        this.findings.report(
          'unnamed-error',
          `${name} failed without an error code: ${String(error)}`,
        );
        return;
      }
      this.#onStopped(name, incarnation, error);
      // A real application would exit if its group failed to open. Left running, the member would
      // keep voting without being observed.
      this.crash(name, 'kept');
      return;
    }
    for (let i = 0; i < clientsPerMember; i++) void this.#runClient(name, ports, incarnation);
  }

  #onStopped(name: string, incarnation: Incarnation<Service>, error: QuorateError | null): void {
    if (incarnation.ended !== undefined || !this.#isCurrent(name, incarnation)) return;
    incarnation.ended = error;
    if (error === null) {
      this.story.record('end', name, `${name} has closed`);
      return;
    }
    this.story.record('end', name, `${name} has stopped: ${error.message} (${error.code})`);
    if (error.code === 'machine-too-old' && this.#upgradeLate(name)) return;
    const isExpected = this.excuses.get(name)?.has(error.code) ?? false;
    if (isExpected || error.code === 'closing') return;
    this.findings.report(
      'member-ended',
      `${name} stopped, and no injected fault explains it: ${error.message} (${error.code})`,
    );
  }

  /** Upgrades a member that joined with the old version while the others were upgraded. */
  #upgradeLate(name: string): boolean {
    if (this.upgraded.size === 0 || this.upgraded.has(name)) return false;
    this.upgraded.add(name);
    this.world.after(100, `upgrade ${name}`, () => this.restart(name));
    return true;
  }

  /** A client in a member's process: one step at a time, with pauses. */
  async #runClient(name: string, ports: Ports, incarnation: Incarnation<Service>): Promise<void> {
    const { application, thinkMs } = this.#options;
    const { clock } = ports;
    const client = this.#nextClient++;
    const random = this.world.randomFor(`client ${client}`);
    const context: ClientContext = { client, member: name, random };
    while (incarnation.ended === undefined) {
      const pauseMs = thinkMs * 2 * random.fraction();
      await new Promise<void>((resolve) =>
        clock.after(pauseMs, () => {
          resolve();
          this.world.settleSoon();
        }),
      );
      if (!this.clientsActive || incarnation.ended !== undefined) continue;
      incarnation.steps++;
      try {
        await application.step(incarnation.service!, context);
      } catch (error) {
        if (!(error instanceof QuorateError || error instanceof Refusal)) {
          this.findings.report('client-failed', `a client of ${name} failed: ${shownError(error)}`);
          return;
        }
        this.refusals.set(error.code, (this.refusals.get(error.code) ?? 0) + 1);
      } finally {
        incarnation.steps--;
      }
    }
  }
}

/** a, b, c …; after z come a1, b1 … */
function nameOf(at: number): string {
  const letter = String.fromCharCode('a'.charCodeAt(0) + (at % 26));
  return at < 26 ? letter : `${letter}${Math.floor(at / 26)}`;
}
