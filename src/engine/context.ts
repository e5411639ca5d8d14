/**
 * State shared by the engine's components while handling an event: identity, time, log, links,
 * replicas and the list of pending effects.
 */

import { ChurnMap } from '../base/churn-map.ts';
import { QuorateError } from '../base/errors.ts';
import { TurnQueue } from '../base/turn-queue.ts';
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

/** The member's identity and dependencies, known before the first event. */
export interface ContextInit {
  readonly self: MemberId;
  readonly clusterId: number;
  readonly settings: EngineSettings;
  readonly random: Random;
  readonly disk: DiskRequests;
  readonly log: MemberLog;
  /** Whether to repair a corrupt log or a diverged replica from the other members. */
  readonly repair: boolean;
  /** Schedules a turn for work that did not arrive as an event. */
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
  /** The replicas of the locally open groups, in the order they were opened. */
  readonly replicas = new Map<GroupId, Replica>();
  /** Replicas with work to flush in this turn. Each adds itself. */
  readonly busy = new TurnQueue<Replica>();
  /** The links to the other members. Set before the first event. */
  peers!: Peers;
  /** Whether the cluster manages itself, so that members come and go routinely. */
  isManaged = false;
  /** While set, proposals and reads of the application's groups stay queued. */
  holdsRequests = false;
  /** Traces Raft activity, if set. */
  observer: EngineObserver | undefined;
  /** The monotonic clock at the last tick. */
  nowMs = 0;
  /** The wall clock at the last tick, which is precise enough for the engine's own proposals. */
  wallMs = 0;
  state: 'running' | 'closing' | 'closed' = 'running';
  #effects: Effect[] = [];
  /**
   * The next request id (ticket) for the engine's own requests. These count down from -1, and the
   * application's count up from 0.
   */
  #nextOwnTicket: Ticket = -1;
  /** The callbacks of the engine's own requests, by request id. */
  readonly #own = new Map<Ticket, Done>();
  readonly #timers = new ChurnMap<number, () => void>();
  #nextTimer = 1;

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

  /** Returns and clears the pending effects. */
  takeEffects(): readonly Effect[] {
    const effects = this.#effects;
    if (effects.length === 0) return nothing;
    this.#effects = [];
    return effects;
  }

  /** Whether background disk work may run slowly: no shutdown waits for it, and space is not low. */
  readonly mayPause = (): boolean =>
    this.state === 'running' && this.log.space === 'enough' && !this.log.savesSpace;

  /** A timer for delays shorter than a tick. The callback must request a turn if it needs one. */
  after(afterMs: number, callback: () => void): void {
    const timer = this.#nextTimer++;
    this.#timers.set(timer, callback);
    this.emit({ type: 'remind', timer, afterMs });
  }

  timerElapsed(timer: number): void {
    this.#timers.take(timer)?.();
  }

  logLine(level: 'debug' | 'info' | 'warn' | 'error', fields: LogFacts, message: string): void {
    this.#effects.push({ type: 'log', level, facts: fields, message });
  }

  /** Allocates an id for a request made by the engine or on behalf of a remote client. */
  ownTicket(done: Done): Ticket {
    const ticket = this.#nextOwnTicket--;
    this.#own.set(ticket, done);
    return ticket;
  }

  /** Delivers a request's outcome to its caller. Called once per request. */
  readonly answer = (ticket: Ticket, outcome: Outcome): void => {
    if (ticket >= 0) {
      this.#effects.push({ type: 'answer', ticket, outcome });
      return;
    }
    const done = this.#own.get(ticket);
    this.#own.delete(ticket);
    done?.(outcome);
  };

  /** Calls another member. `done` is called once; see {@link Peers.call}. */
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
    const fields = { group: SYSTEM_GROUP, ticket, command, timeMs, requiredTerm: 0, deadlineMs };
    this.system.propose({ type: 'propose', ...fields });
  }

  /** Calls `done` once everything committed so far in the system group is applied locally. */
  catchUp(done: Done, deadlineMs: number): void {
    const ticket = this.ownTicket(done);
    this.system.read({ type: 'read', group: SYSTEM_GROUP, ticket, deadlineMs });
  }

  /** Stops the member: it accepts, persists and sends nothing more, and pending requests fail. */
  stop(error: QuorateError | null): void {
    if (this.state === 'closed') return;
    this.state = 'closed';
    const { code, message } = error ?? new QuorateError('closing', 'this member has closed');
    for (const replica of this.replicas.values()) replica.failAll(code, message);
    this.emit({ type: 'closed', error });
  }
}
