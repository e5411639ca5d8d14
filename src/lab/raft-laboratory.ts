/**
 * An interactive cluster of production members in virtual time, on a network slow enough to watch.
 * It records one group, which stores short texts; the system group runs unrecorded.
 */
import type { QuorateError } from '../base/errors.ts';
import { machine } from '../machine/definition.ts';
import { map } from '../machine/parts.ts';
import type { TypedGroup } from '../member/groups/typed-group.ts';
import type { Recorded, Recording, SaidFact } from '../recording/recording.ts';
import { Recorder } from '../sim/record/recorder.ts';
import { typedCommand, typedState } from '../sim/report/typed-descriptions.ts';
import { SimCluster } from '../sim/run/cluster.ts';
import { quickHardware } from '../sim/run/plan.ts';
import { Repairs } from '../sim/run/repairs.ts';
import { type Laboratory, Timetable } from './laboratory.ts';
import type { Act, Session, TimedAction } from './session.ts';

/** The replicated state: strings by key. */
const notes = machine({
  state: { notes: map<string, string>() },
  commands: {
    write({ notes }, { key, value }: { readonly key: string; readonly value: string }): string {
      const before = notes.get(key) ?? '';
      notes.set(key, value);
      return before;
    },
  },
  queries: { read: ({ notes }, key: string) => notes.get(key) ?? '' },
});
const groupName = 'notes';

type Notes = TypedGroup<typeof notes>;

/** 3 to 18 ms between members: 60 times the latency within one rack. */
const hardware = { ...quickHardware, networkSlowness: 60 };
/** A slow link's latency. `networkSlowness` multiplies it, to at most 250 ms. */
const slowLinkMs = [1, 4] as const;
/** Heartbeats are sparse enough to watch. Quiescence is off, so a lost leader is noticed soon. */
const engineSettings = { heartbeatTicks: 6, quiesceAfterTicks: 0 };

const writeTimeoutMs = 10_000;

const linkDescriptions = { cut: 'cut', slow: 'slow', mend: 'whole again' } as const;

/** Error codes with which a member may stop after its disk was wiped. */
const wipedCodes = ['wrong-incarnation', 'removed-member', 'name-taken', 'member-failed'];

export class RaftLaboratory implements Laboratory {
  readonly #cluster: SimCluster<Notes>;
  readonly #repairs: Repairs;
  readonly #recorder: Recorder;
  readonly #timetable: Timetable;

  constructor(session: Session) {
    const { seed, members } = session;
    this.#timetable = new Timetable(session);
    const describer = { command: typedCommand, state: typedState };
    this.#recorder = new Recorder({
      group: groupName,
      describer,
      eventsMax: Number.POSITIVE_INFINITY,
      untilViolation: false,
    });
    this.#cluster = new SimCluster<Notes>({
      seed,
      members,
      hardware,
      clientsPerMember: 0,
      thinkMs: 1,
      engineSettings,
      application: {
        group: groupName,
        open: (member, { timeoutMs }) => member.group(groupName, notes, { timeoutMs }),
        step: () => Promise.resolve(),
      },
      recorder: this.#recorder,
      // Leave real time and randomness usable: the web page runs in the same JavaScript realm.
      trap: false,
      memberOptions: { replaceLostDisk: true, secret: 'laboratory' },
    });
    this.#repairs = new Repairs(this.#cluster);
  }

  get events(): readonly Recorded[] {
    return this.#recorder.events;
  }

  get nowMs(): number {
    return this.#cluster.world.nowMs;
  }

  get session(): Session {
    return this.#timetable.session;
  }

  async advance(limitMs: number): Promise<void> {
    const { world } = this.#cluster;
    const count = this.events.length;
    const endMs = world.nowMs + Math.ceil(limitMs);
    while (this.events.length === count && world.nowMs < endMs) {
      for (const action of this.#timetable.due(world.nowMs)) this.#perform(action);
      await world.settleTo(world.nowMs + 1);
    }
  }

  act(act: Act): TimedAction {
    // Run the recorded actions that are due first, as a replay would.
    for (const action of this.#timetable.due(this.nowMs)) this.#perform(action);
    const action = this.#timetable.add(act, this.nowMs);
    this.#perform(action);
    return action;
  }

  recording(): Recording {
    const { seed, members } = this.session;
    const title = `${members} members, seed ${seed}`;
    return this.#recorder.recording({ source: 'laboratory', title });
  }

  #perform(act: Act): void {
    const { names } = this.#cluster;
    const named = [
      ...('member' in act ? [act.member] : []),
      ...('from' in act ? [act.from, act.to] : []),
      ...('sides' in act ? act.sides.flat() : []),
    ];
    // Actions can come from a shared URL, which may name members that never existed.
    if (named.some((name) => !names.includes(name))) return;
    if ('from' in act) this.#changeLink(act);
    else if ('member' in act) this.#performOnMember(act);
    else if (act.do === 'add') this.#addMember();
    else this.#split(act.sides);
  }

  #performOnMember(act: Act & { readonly member: string }): void {
    const { member: name } = act;
    const cluster = this.#cluster;
    const node = cluster.node(name);
    if (cluster.gone.has(name)) return;
    switch (act.do) {
      case 'kill':
        if (!node.running) return;
        this.#narrate('fault', `${name} is killed`, name);
        cluster.crash(name);
        return;
      case 'start':
        cluster.restart(name);
        return;
      case 'pause':
        if (!node.running || node.process?.paused === true) return;
        this.#narrate('fault', `${name} stands still`, name);
        node.pause();
        return;
      case 'resume':
        if (node.process?.paused !== true) return;
        this.#narrate('heal', `${name} goes on`, name);
        node.resume();
        return;
      case 'wipe':
        this.#wipe(name);
        return;
      case 'remove':
        if (cluster.present.length < 2) return;
        this.#narrate('membership', `${name} is to leave the cluster`, name);
        this.#repairs.remove(name);
        return;
      case 'transfer':
        this.#transfer(name);
        return;
      case 'write':
        this.#write(act);
    }
  }

  #wipe(name: string): void {
    const cluster = this.#cluster;
    this.#narrate('fault', `${name} is killed, and its disk is wiped`, name);
    cluster.allowStopCodes(name, wipedCodes);
    // The member loses its durable state, which the checkers must not report.
    cluster.checkers.consensus.exemptFromDurability.add(name);
    cluster.crash(name);
    cluster.node(name).volume.wipe();
    this.#recorder.add({ type: 'process', member: name, state: 'wiped' });
  }

  #addMember(): void {
    if (this.#cluster.present.length >= membersMax) return;
    this.#repairs.join();
  }

  #transfer(name: string): void {
    const cluster = this.#cluster;
    const id = cluster.ids.get(name);
    const requester = cluster.present.find((each) => cluster.running(each) !== undefined);
    if (id === undefined || requester === undefined) return;
    this.#narrate('phase', `${name} is asked to lead`, name);
    cluster
      .running(requester)!
      .service.transferLeadership(id)
      .catch(this.#failureReporter(name, 'not done'));
  }

  #write({ member: name, key, value }: Extract<Act, { readonly do: 'write' }>): void {
    const incarnation = this.#cluster.running(name);
    const what = `${key} = ${value}`;
    if (incarnation === undefined) {
      this.#narrate('client', `${name} cannot take it: ${what}`, name);
      return;
    }
    this.#narrate('client', `${name} is asked to write ${what}`, name);
    incarnation.service.commands
      .write({ key, value }, { timeoutMs: writeTimeoutMs })
      .then(
        () => this.#narrate('client', `${name} has written ${what}`, name),
        this.#failureReporter(name, `${what} is not written`),
      );
  }

  #failureReporter(name: string, what: string): (error: QuorateError) => void {
    return ({ message, code, maybeApplied }) => {
      const perhaps = maybeApplied ? ', or perhaps it is' : '';
      this.#narrate('client', `${name}: ${what}${perhaps}: ${message} (${code})`, name);
    };
  }

  #changeLink({ do: change, from, to }: Extract<Act, { readonly from: string }>): void {
    const { network } = this.#cluster.world;
    if (from === to) return;
    const isRestored = change === 'mend';
    this.#narrate(
      isRestored ? 'heal' : 'fault',
      `the link of ${from} and ${to} is ${linkDescriptions[change]}`,
    );
    for (const [a, b] of [
      [from, to],
      [to, from],
    ] as const) {
      if (change === 'cut') network.cut(a, b);
      else network.setLink(a, b, change === 'slow' ? { delayMs: slowLinkMs } : null);
    }
    if (change !== 'cut') network.heal([from, to]);
  }

  #split(sides: readonly (readonly string[])[]): void {
    const { network } = this.#cluster.world;
    network.heal();
    if (sides.length === 0) return this.#narrate('heal', 'the network is whole again');
    this.#narrate('fault', 'the network is split');
    const others = this.#cluster.names.filter((name) => !sides.flat().includes(name));
    const all = [...sides, others];
    for (const [at, side] of all.entries()) network.partition(side, all.slice(at + 1).flat());
  }

  #narrate(kind: SaidFact['kind'], text: string, member?: string): void {
    this.#recorder.add({ type: 'said', kind, text, ...(member === undefined ? {} : { member }) });
  }
}

/** The maximum cluster size in a laboratory. */
const membersMax = 7;
