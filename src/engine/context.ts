/**
 * State shared by the engine's components while handling an event: identity, time, log, links,
 * replicas and the list of pending effects.
 */
import { QuorateError } from '../base/errors.ts';
import type { LogFacts } from '../ports/logger.ts';
import type { Random } from '../ports/random.ts';
import type { MemberId } from '../raft/entry.ts';
import type { Effect } from './effect.ts';
import type { Outcome } from './group/machine.ts';
import type { Replica } from './group/replica.ts';
import { type GroupId, SYSTEM_GROUP, type Ticket } from './ids.ts';
import type { DiskRequests } from './log/disk-requests.ts';
import type { MemberLog } from './log/member-log.ts';
import type { EngineObserver } from './observer.ts';
import type { CallResult } from './peers/calls.ts';
import type { Peers } from './peers/peers.ts';
import type { EngineSettings } from './settings.ts';

/** What is known of a member before anything happens to it. */
export interface ContextInit {
  readonly self: MemberId;
  readonly clusterId: number;
  readonly settings: EngineSettings;
  readonly random: Random;
  readonly disk: DiskRequests;
  readonly log: MemberLog;
  /** Repair a damaged log, or a replica that differs, from the other members. */
  readonly repair: boolean;
  /** Something has happened beside the events: lets a turn follow. */
  readonly wake: () => void;
}

type Done = (outcome: Outcome) => void;

const nothing: readonly never[] = [];

export class Context implements ContextInit {
  readonly self: MemberId;
  readonly clusterId: number;
  readonly settings: EngineSettings;
  readonly random: Random;
  readonly disk: DiskRequests;
  readonly log: MemberLog;
  readonly repair: boolean;
  readonly wake: () => void;
  /** Those of the groups that are open here, in the order of opening. */
  readonly replicas = new Map<GroupId, Replica>();
  /** Those to which something has happened in this turn: each notes itself. */
  readonly busy = new Set<Replica>();
  /** The links to the other members; there before the first event. */
  peers!: Peers;
  /** Told of what Raft does, while there is one. */
  observer: EngineObserver | undefined;
  /** The monotonic clock at the last tick. */
  nowMs = 0;
  /** The wall clock at the last tick: good enough for what the engine itself proposes. */
  wallMs = 0;
  state: 'running' | 'closing' | 'closed' = 'running';
  #effects: Effect[] = [];
  /** The application counts its tickets upwards from 0, the engine its own downwards. */
  #nextOwnTicket: Ticket = -1;
  /** What waits for the engine's own. */
  readonly #own = new Map<Ticket, Done>();

  constructor(init: ContextInit) {
    this.self = init.self;
    this.clusterId = init.clusterId;
    this.settings = init.settings;
    this.random = init.random;
    this.disk = init.disk;
    this.log = init.log;
    this.repair = init.repair;
    this.wake = init.wake;
  }

  emit(effect: Effect): void {
    this.#effects.push(effect);
  }

  /** Hands out what was gathered, and begins anew. */
  takeEffects(): readonly Effect[] {
    const effects = this.#effects;
    if (effects.length === 0) return nothing;
    this.#effects = [];
    return effects;
  }

  say(level: 'debug' | 'info' | 'warn' | 'error', facts: LogFacts, message: string): void {
    this.#effects.push({ type: 'log', level, facts, message });
  }

  /** A ticket for a request that the engine makes itself, or for a process that is no member. */
  ownTicket(done: Done): Ticket {
    const ticket = this.#nextOwnTicket--;
    this.#own.set(ticket, done);
    return ticket;
  }

  /** A request's one answer, to whoever has made it. */
  readonly answer = (ticket: Ticket, outcome: Outcome): void => {
    if (ticket >= 0) {
      this.#effects.push({ type: 'answer', ticket, outcome });
      return;
    }
    const done = this.#own.get(ticket);
    this.#own.delete(ticket);
    done?.(outcome);
  };

  /** Asks another member; `done` is called once, as {@link Peers.call} says. */
  call(
    peer: MemberId,
    kind: number,
    payload: Uint8Array,
    done: (result: CallResult) => void,
  ): void {
    const deadlineMs = this.nowMs + this.settings.callMsMax;
    this.peers.call(peer, { kind, payload, deadlineMs }, done);
  }

  /** The system group's replica, which every member has. */
  get system(): Replica {
    return this.replicas.get(SYSTEM_GROUP)!;
  }

  /** Proposes to the system group on the engine's own behalf. */
  propose(
    command: Uint8Array,
    done: Done,
    deadlineMs: number = this.nowMs + this.settings.callMsMax,
  ): void {
    const ticket = this.ownTicket(done);
    const { wallMs: timeMs } = this;
    const facts = { group: SYSTEM_GROUP, ticket, command, timeMs, requiredTerm: 0, deadlineMs };
    this.system.propose({ type: 'propose', ...facts });
  }

  /** Lets what was committed in the system group before now be applied here. */
  catchUp(done: Done, deadlineMs: number): void {
    const ticket = this.ownTicket(done);
    this.system.read({ type: 'read', group: SYSTEM_GROUP, ticket, deadlineMs });
  }

  /** The member ends: nothing more is taken, persisted or sent; whoever waits is told. */
  stop(error: QuorateError | null): void {
    if (this.state === 'closed') return;
    this.state = 'closed';
    const { code, message } = error ?? new QuorateError('closing', 'this member has closed');
    for (const replica of this.replicas.values()) replica.failAll(code, message);
    this.emit({ type: 'closed', error });
  }
}
