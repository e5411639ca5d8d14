/** Opens a group on this member: finds or creates it, loads its machine and starts the replica. */

import { QuorateError } from '../../base/errors.ts';
import { NO_MEMBER, type Position } from '../../raft/entry.ts';
import { Raft } from '../../raft/raft.ts';
import type { Context } from '../context.ts';
import { asCoded, deletedError, wrongKindError } from '../errors.ts';
import type { OpenGroup } from '../event.ts';
import type { Machine, Outcome } from '../group/machine.ts';
import { beginAtOrigin } from '../group/origin.ts';
import { passiveMachine } from '../group/passive-machine.ts';
import { Replica } from '../group/replica.ts';
import { GroupState } from '../group/state.ts';
import type { HashChecks } from '../guards/hash-checks.ts';
import type { LostLogs } from '../guards/lost-logs.ts';
import type { Quarantine } from '../guards/quarantine.ts';
import { type GroupId, SYSTEM_GROUP, type Ticket } from '../ids.ts';
import type { MemberLog } from '../log/member-log.ts';
import type { RestoreTarget } from '../snapshots/snapshot-restore.ts';
import type { SnapshotWork } from '../snapshots/snapshot-work.ts';
import type { FirstElections } from './first-elections.ts';
import type { Majority } from './majority.ts';
import {
  encodeSystemCommand,
  type GroupRecord,
  type SystemCommand,
  type SystemMachine,
} from './system-machine.ts';
import { WaitingNotice } from './waiting-notice.ts';

/** The components that opening a group depends on or notifies. */
export interface OpeningParts {
  readonly system: SystemMachine;
  readonly snapshots: SnapshotWork;
  readonly quarantine: Quarantine;
  readonly lost: LostLogs;
  readonly hashes: HashChecks;
  readonly elections: FirstElections;
  readonly majority: Majority;
  /** Removes a group's passive replica, if any. False if that takes longer. */
  retirePassive(group: GroupId): boolean;
}

type Loaded = (error: QuorateError | null) => void;

/** The time that a normal election may take. */
const USUAL_WAIT_MS = 4000;

export class GroupOpening {
  readonly #context: Context;
  readonly #parts: OpeningParts;
  /** Failed requests to retry at the next tick. */
  #again: OpenGroup[] = [];
  /** The group names of the requests that are waiting for a quorum. */
  readonly #waiting = new Map<Ticket, string>();
  /** The names of the groups being created. Each will need room in the log. */
  readonly #creating = new Set<string>();
  /** The groups that the application is opening, and that have no replica meanwhile. */
  readonly #loading = new Set<GroupId>();
  #notice: WaitingNotice | undefined;

  constructor(context: Context, parts: OpeningParts) {
    this.#context = context;
    this.#parts = parts;
  }

  /** Whether any request is waiting for a quorum. If so, this class logs the wait. */
  get isWaiting(): boolean {
    return this.#waiting.size > 0;
  }

  /** Whether the application is opening this group, or any group if none is given. */
  isLoading(group?: GroupId): boolean {
    return group === undefined ? this.#loading.size > 0 : this.#loading.has(group);
  }

  /** Finds or creates the group, and starts its local replica. */
  open(request: OpenGroup): void {
    const known = this.#parts.system.groupNamed(request.name);
    if (known !== undefined) return this.#enter(known, request);
    this.#waiting.set(request.ticket, request.name);
    this.#notice ??= new WaitingNotice(this.#context.nowMs, USUAL_WAIT_MS);
    // Catch up first: a lagging member may not know all current voters, and would create the group
    // with too few.
    this.#context.catchUp((outcome) => {
      if (outcome.ok) this.#findOrMake(request);
      else this.#retryOrFail(request, outcome);
    }, request.deadlineMs);
  }

  /** Abandons a pending open request. */
  cancel(ticket: Ticket): void {
    this.#waiting.delete(ticket);
  }

  #findOrMake(request: OpenGroup): void {
    const { name, deadlineMs, ticket } = request;
    if (!this.#waiting.has(ticket)) return;
    const known = this.#parts.system.groupNamed(name);
    if (known !== undefined) return this.#enter(known, request);
    const reserved = this.#creating.size - Number(this.#creating.has(name));
    const error = this.#wrongKind(request) ?? this.#context.log.checkRoom(undefined, reserved);
    if (error !== undefined) {
      this.#waiting.delete(ticket);
      return this.#context.answer(ticket, { ok: false, error });
    }
    // A new group starts with the system group's voters.
    const { voters } = this.#context.system.configuration;
    const command: SystemCommand = { type: 'add-group', name, voters };
    this.#creating.add(name);
    const done = (outcome: Outcome): void => {
      this.#creating.delete(name);
      if (outcome.ok) this.#enter(outcome.value as GroupRecord, request);
      else this.#retryOrFail(request, outcome);
    };
    this.#context.propose(encodeSystemCommand(command), done, deadlineMs);
  }

  /** A store's group is the first of its cluster, so other groups show that this is another one. */
  #wrongKind({ machine }: OpenGroup): QuorateError | undefined {
    const isStore = this.#context.isManaged && machine.facts?.().kind === 'kv';
    if (!isStore || this.#parts.system.state.groups.length === 0) return undefined;
    return wrongKindError('machines');
  }

  /** Retries failed requests, and logs if they are still waiting. */
  tick(): void {
    const again = this.#again.splice(0).filter(({ ticket }) => this.#waiting.has(ticket));
    for (const request of again) this.open(request);
    if (this.#waiting.size === 0) this.#notice = undefined;
    else if (this.#notice?.isDue(this.#context.nowMs) === true) this.#logWaiting();
  }

  #logWaiting(): void {
    const { missing: awaited } = this.#parts.majority;
    const groups = [...this.#waiting.values()];
    const leader =
      this.#context.system.leader === NO_MEMBER ? 'a leader' : 'a response from a majority';
    const whom = awaited.length === 0 ? leader : `a majority of the members: ${awaited.join(', ')}`;
    this.#context.logLine(
      'warn',
      { groups, awaited },
      `cannot open ${groups.join(', ')} yet: waiting for ${whom}`,
    );
  }

  /** Opening is idempotent, so it is safe to retry whatever the outcome was. */
  #retryOrFail(request: OpenGroup, failed: Extract<Outcome, { readonly ok: false }>): void {
    const again = asCoded(failed.error).retryable && this.#context.nowMs < request.deadlineMs;
    // Retry at the next tick, because an immediate failure would otherwise loop.
    if (again) {
      this.#again.push(request);
      return;
    }
    this.#waiting.delete(request.ticket);
    this.#context.answer(request.ticket, failed);
  }

  #enter(record: GroupRecord, request: OpenGroup): void {
    if (!this.#parts.retirePassive(record.id)) {
      this.#waiting.set(request.ticket, request.name);
      this.#again.push(request);
      return;
    }
    this.#waiting.delete(request.ticket);
    const { repair, replicas, answer } = this.#context;
    const { quarantine } = this.#parts;
    const { id: group } = record;
    const { kept } = request.machine;
    // Repair even without the `repair` option if the store is empty: an earlier repair was
    // interrupted, and nothing can be lost.
    const mayBegin = repair || (kept !== undefined && kept.mark() === undefined);
    const isDue = mayBegin && quarantine.index(group) !== undefined && !replicas.has(group);
    this.#loading.add(group);
    const loaded: Loaded = (error) => {
      this.#loading.delete(group);
      answer(request.ticket, error === null ? { ok: true, value: group } : { ok: false, error });
    };
    if (isDue && !this.#isAlone) this.#startOver(record, request.machine, loaded);
    else this.#load(record, request.machine, loaded);
  }

  loadPassive(record: GroupRecord, then: Loaded): void {
    this.#load(record, passiveMachine, then);
  }

  /** A single member has no peer to fetch state from. */
  get #isAlone(): boolean {
    return this.#parts.system.state.members.length < 2;
  }

  /** Resets the group, so that its log and state are fetched from the other members. */
  #startOver(record: GroupRecord, machine: Machine, loaded: Loaded): void {
    const { log } = this.#context;
    const { snapshots, quarantine } = this.#parts;
    const { id: group } = record;
    const removeFiles = (then: (error: QuorateError | null) => void): void =>
      snapshots.removeFiles(group, then);
    quarantine.startOver({ log, group, machine }, removeFiles, (error) => {
      if (error === null) this.#load(record, machine, loaded);
      else loaded(error);
    });
  }

  /** Whether the store lost its state and the log is too compacted to rebuild it. */
  #hasLostState({ kept }: Machine, error: QuorateError): boolean {
    const isLost = error.code === 'snapshot-damaged' && kept?.mark() === undefined;
    return isLost && kept !== undefined && !this.#isAlone;
  }

  #load(record: GroupRecord, machine: Machine, loaded: Loaded): void {
    const { id, voters, restored } = record;
    const { self, log, replicas } = this.#context;
    const { system, snapshots, quarantine } = this.#parts;
    if (replicas.has(id)) {
      const error = new QuorateError('group-open', `group ${id} is already open on this member`);
      return loaded(error);
    }
    const noRoom = log.checkRoom(id);
    if (noRoom !== undefined) return loaded(noRoom);
    const group = log.openGroup(id);
    if (restored !== undefined) {
      // A restored group must have its state in the log or a snapshot here, or it would restart
      // empty.
      const isEmpty = group.lastIndex() === 0 && !snapshots.has(id);
      if (voters.includes(self) && isEmpty && !quarantine.isRepairing(id))
        return loaded(unfinishedError(id));
    } else if (voters.includes(self) || group.lastIndex() > 0) {
      // Besides initial voters, this covers a later member that replicated the log from its first
      // entry.
      beginAtOrigin(log, group, voters);
    }
    const target = { machine, state: new GroupState() };
    snapshots.load(group, target, (applied) => {
      if (applied instanceof QuorateError) {
        if (!this.#hasLostState(machine, applied)) return loaded(applied);
        quarantine.add(id, group.lastIndex());
        return this.#startOver(record, machine, loaded);
      }
      if (system.isRemovedGroup(id)) return loaded(deletedError(id));
      this.start(id, target, applied);
      loaded(null);
    });
  }

  /** Starts a replica whose machine has applied the log up to `applied`. */
  start(id: GroupId, { machine, state }: RestoreTarget, applied: Position): void {
    const { self, log, settings, random, replicas, busy, answer } = this.#context;
    const { electionTicks, heartbeatTicks, quiesceAfterTicks, entryBytesMax } = settings;
    const raft = new Raft({
      id: self,
      storage: log.openGroup(id),
      random,
      applied: applied.index,
      asyncStorageWrites: true,
      readerConfirms: true,
      repeatsProbesEmpty: true,
      // A member that catches up is sent this much in one turn, and syncs it in one write.
      inflightBytesMax: 4 * 2 ** 20,
      electionTicks,
      heartbeatTicks,
      quiesceAfterTicks,
      entryBytesMax,
      suspect: suspectIn(log, id),
      // The engine forwards proposals with its own RPC, which reports whether they were appended.
      disableProposalForwarding: true,
    });
    const limits = settings.replica;
    const { majority } = this.#parts;
    const replica = new Replica({
      id,
      self,
      raft,
      machine,
      state,
      random,
      limits,
      busy,
      log,
      answer,
      applied,
      obstacle: (each) => majority.obstacle(each),
    });
    replica.isFrozen = replicas.get(SYSTEM_GROUP)?.isFrozen === true;
    replicas.set(id, replica);
    busy.add(replica);
    this.#parts.lost.started(replica);
    this.#parts.hashes.started(replica);
    this.#parts.elections.started(replica);
    replica.standAlone();
  }
}

/** The error for a group whose restore was interrupted. */
function unfinishedError(id: GroupId): QuorateError {
  const text = `the restore of group ${id} was interrupted: delete the group, and restore it again`;
  return new QuorateError('restore-unfinished', text);
}

/** What this member may have lost of a group and has not yet recovered. */
function suspectIn(log: MemberLog, id: GroupId): 'log' | 'log-and-votes' | undefined {
  if (!log.isSuspect(id)) return undefined;
  return log.isVoteLost(id) ? 'log-and-votes' : 'log';
}
