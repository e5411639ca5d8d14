/**
 * The cluster's state at one point of a recording. States are immutable: each event derives a new
 * one, so a player may retain any of them.
 */
import type {
  LinkFact,
  MessageFact,
  ProcessFact,
  Recorded,
  ReplicaFact,
  RumourFact,
  SplitFact,
} from './recording.ts';

/** How many entries of a log are shown, and commands of a member: the last. */
export const logTailMax = 50;
export const commandsMax = 20;

/** A log's end, as far as it is known. */
export interface LogTail {
  /** The index of the first entry here. */
  readonly first: number;
  readonly entries: readonly { readonly term: number; readonly text: string }[];
}

export interface AppliedCommand {
  readonly index: number;
  readonly command: string;
  readonly answer: string;
}

/** A member, as its last facts tell it. */
export interface MemberMoment {
  readonly name: string;
  readonly process: ProcessFact['state'];
  /** Undefined while it does not run, or has not said. */
  readonly role: ReplicaFact['role'];
  readonly term: number;
  readonly vote: string | null;
  readonly leader: string | null;
  readonly commit: number;
  readonly applied: number;
  readonly voters: readonly string[];
  readonly learners: readonly string[];
  readonly log: LogTail;
  /** Its last commands, the latest last. */
  readonly commands: readonly AppliedCommand[];
  /** Its machine's state, where it is told. */
  readonly state: string | undefined;
  /** Values that it has heard by gossip, and of whom: undefined where it was the first. */
  readonly heard: ReadonlyMap<string, string | undefined>;
  /** What it holds of others; of whom nothing was said, that they are alive. */
  readonly believes: ReadonlyMap<string, (RumourFact & { type: 'believes' })['state']>;
}

/** A message that has been sent and has not ended. */
export type Underway = MessageFact & { type: 'sent' } & { readonly atMs: number };

/** A cluster after so many events. */
export interface Moment {
  /** How many events have happened. */
  readonly count: number;
  /** When the last of them was. */
  readonly atMs: number;
  /** In the order in which they became known. */
  readonly members: ReadonlyMap<string, MemberMoment>;
  /** Ways that are not whole, by {@link linkKey}. */
  readonly links: ReadonlyMap<string, LinkFact>;
  /** Members of different sides do not reach each other; empty while there is no split. */
  readonly sides: SplitFact['sides'];
  readonly underway: ReadonlyMap<number, Underway>;
}

/** The name of the way from one member to another in {@link Moment.links}. */
export function linkKey(from: string, to: string): string {
  return `${from} → ${to}`;
}

/** A moment while facts are added to it. */
export class GrowingMoment implements Moment {
  count: number;
  atMs: number;
  readonly members: Map<string, MemberMoment>;
  readonly links: Map<string, LinkFact>;
  sides: SplitFact['sides'];
  readonly underway: Map<number, Underway>;

  /** Goes on from a moment, which stays as it is. */
  constructor(before: Moment = beginning) {
    this.count = before.count;
    this.atMs = before.atMs;
    this.members = new Map(before.members);
    this.links = new Map(before.links);
    this.sides = before.sides;
    this.underway = new Map(before.underway);
  }

  add(event: Recorded): void {
    this.count++;
    this.atMs = event.atMs;
    switch (event.type) {
      case 'sent':
        this.underway.set(event.message, event);
        return;
      case 'arrived':
      case 'lost':
        this.underway.delete(event.message);
        return;
      case 'link':
        if (event.state === 'whole') this.links.delete(linkKey(event.from, event.to));
        else this.links.set(linkKey(event.from, event.to), event);
        return;
      case 'split':
        this.sides = event.sides;
        return;
      case 'said':
        return;
      default: {
        const { member } = event;
        const before = this.members.get(member) ?? newcomer(member);
        this.members.set(member, { ...before, ...changeBy(event, before) });
      }
    }
  }
}

const beginning: Moment = {
  count: 0,
  atMs: 0,
  members: new Map(),
  links: new Map(),
  sides: [],
  underway: new Map(),
};

const nothingHeld = {
  term: 0,
  vote: null,
  leader: null,
  commit: 0,
  applied: 0,
  voters: [],
  learners: [],
  log: { first: 1, entries: [] },
  commands: [],
  state: undefined,
  heard: new Map(),
  believes: new Map(),
} satisfies Partial<MemberMoment>;

function newcomer(name: string): MemberMoment {
  return { name, process: 'running', role: undefined, ...nothingHeld };
}

type MemberEvent = Extract<Recorded, { member: string }> & { type: keyof typeof changes };

/** What a fact changes of a member. */
function changeBy(event: MemberEvent, before: MemberMoment): Partial<MemberMoment> {
  const change = changes[event.type] as (
    event: MemberEvent,
    before: MemberMoment,
  ) => Partial<MemberMoment>;
  return change(event, before);
}

type Changes = {
  readonly [Type in 'process' | 'replica' | 'entries' | 'applied' | 'heard' | 'believes']: (
    event: Extract<Recorded, { type: Type }>,
    before: MemberMoment,
  ) => Partial<MemberMoment>;
};

const changes: Changes = {
  process({ state }) {
    const process = { process: state };
    if (state === 'wiped') return { ...process, role: undefined, ...nothingHeld };
    // Term, vote and log are on its disk; the rest was in memory.
    if (state === 'down' || state === 'removed')
      return { ...process, role: undefined, leader: null };
    return process;
  },
  replica({ type: _type, member: _member, atMs: _atMs, ...changed }) {
    return changed;
  },
  entries({ from, entries }, { log }) {
    const kept = from >= log.first && from <= log.first + log.entries.length;
    const before = kept ? log.entries.slice(0, from - log.first) : [];
    const all = [...before, ...entries];
    const left = Math.max(0, all.length - logTailMax);
    return { log: { first: from - before.length + left, entries: all.slice(left) } };
  },
  applied({ index, command, answer, state }, { applied, commands }) {
    return {
      applied: Math.max(applied, index),
      commands: [...commands, { index, command, answer }].slice(-commandsMax),
      ...(state === undefined ? {} : { state }),
    };
  },
  heard({ value, from }, { heard }) {
    return { heard: new Map(heard).set(value, from) };
  },
  believes({ of, state }, { believes }) {
    return { believes: new Map(believes).set(of, state) };
  },
};
