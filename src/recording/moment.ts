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

/** How many of a member's latest log entries and commands are shown. */
export const logTailMax = 50;
export const commandsMax = 20;

/** The known tail of a log. */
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

/** A member's state according to its latest events. */
export interface MemberMoment {
  readonly name: string;
  readonly process: ProcessFact['state'];
  /** Undefined while the member is down or has not reported a role. */
  readonly role: ReplicaFact['role'];
  readonly term: number;
  readonly vote: string | null;
  readonly leader: string | null;
  readonly commit: number;
  readonly applied: number;
  readonly voters: readonly string[];
  readonly learners: readonly string[];
  readonly log: LogTail;
  /** The most recent commands, oldest first. */
  readonly commands: readonly AppliedCommand[];
  /** The state machine's state, if recorded. */
  readonly state: string | undefined;
  /**
   * Values received by gossip, each with its sender, or undefined if it originated at this member.
   */
  readonly heard: ReadonlyMap<string, string | undefined>;
  /** This member's view of the others. Absent members count as alive. */
  readonly believes: ReadonlyMap<string, (RumourFact & { type: 'believes' })['state']>;
}

/** A message in flight. */
export type InFlightMessage = MessageFact & { type: 'sent' } & { readonly atMs: number };

/** The cluster's state after `count` events. */
export interface Moment {
  /** How many events have happened. */
  readonly count: number;
  /** The time of the last event. */
  readonly atMs: number;
  /** In order of first appearance. */
  readonly members: ReadonlyMap<string, MemberMoment>;
  /** Slow or cut links, by {@link linkKey}. */
  readonly links: ReadonlyMap<string, LinkFact>;
  /** The sides of a network partition, or empty if there is none. */
  readonly sides: SplitFact['sides'];
  readonly inFlight: ReadonlyMap<number, InFlightMessage>;
}

/** The key of a one-way link in {@link Moment.links}. */
export function linkKey(from: string, to: string): string {
  return `${from} → ${to}`;
}

/** A mutable state to which events are applied. */
export class GrowingMoment implements Moment {
  count: number;
  atMs: number;
  readonly members: Map<string, MemberMoment>;
  readonly links: Map<string, LinkFact>;
  sides: SplitFact['sides'];
  readonly inFlight: Map<number, InFlightMessage>;

  /** Starts from a copy of `before`. */
  constructor(before: Moment = initialMoment) {
    this.count = before.count;
    this.atMs = before.atMs;
    this.members = new Map(before.members);
    this.links = new Map(before.links);
    this.sides = before.sides;
    this.inFlight = new Map(before.inFlight);
  }

  add(event: Recorded): void {
    this.count++;
    this.atMs = event.atMs;
    switch (event.type) {
      case 'sent':
        this.inFlight.set(event.message, event);
        return;
      case 'arrived':
      case 'lost':
        this.inFlight.delete(event.message);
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
        const before = this.members.get(member) ?? newMember(member);
        this.members.set(member, { ...before, ...changeBy(event, before) });
      }
    }
  }
}

const initialMoment: Moment = {
  count: 0,
  atMs: 0,
  members: new Map(),
  links: new Map(),
  sides: [],
  inFlight: new Map(),
};

const emptyState = {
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

function newMember(name: string): MemberMoment {
  return { name, process: 'running', role: undefined, ...emptyState };
}

type MemberEvent = Extract<Recorded, { member: string }> & { type: keyof typeof changes };

/** The fields of a member that an event changes. */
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
    if (state === 'wiped') return { ...process, role: undefined, ...emptyState };
    // Term, vote and log survive on disk. The role and the known leader were only in memory.
    if (state === 'down' || state === 'removed')
      return { ...process, role: undefined, leader: null };
    return process;
  },
  replica({ type: _type, member: _member, atMs: _atMs, ...changed }) {
    return changed;
  },
  entries({ from, entries }, { log }) {
    const isContiguous = from >= log.first && from <= log.first + log.entries.length;
    const before = isContiguous ? log.entries.slice(0, from - log.first) : [];
    const all = [...before, ...entries];
    const dropped = Math.max(0, all.length - logTailMax);
    return { log: { first: from - before.length + dropped, entries: all.slice(dropped) } };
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
