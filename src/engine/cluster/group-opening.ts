/** Opens a group on this member: finds or creates it, loads its machine and starts the replica. */

import { QuorateError } from '../../base/errors.ts';
import { NOBODY, type Position } from '../../raft/entry.ts';
import { Raft } from '../../raft/raft.ts';
import type { Context } from '../context.ts';
import { asCoded, deletedError } from '../errors.ts';
import type { OpenGroup } from '../event.ts';
import type { Machine, Outcome } from '../group/machine.ts';
import { beginAtOrigin } from '../group/origin.ts';
import { Replica } from '../group/replica.ts';
import { GroupState } from '../group/state.ts';
import type { HashChecks } from '../guards/hash-checks.ts';
import type { LostLogs } from '../guards/lost-logs.ts';
import type { Quarantine } from '../guards/quarantine.ts';
import type { GroupId, Ticket } from '../ids.ts';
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

/** What opening a group rests on, and who is to know of it. */
export interface OpeningParts {
  readonly system: SystemMachine;
  readonly snapshots: SnapshotWork;
  readonly quarantine: Quarantine;
  readonly lost: LostLogs;
  readonly hashes: HashChecks;
  readonly elections: FirstElections;
  readonly majority: Majority;
}

/** An election takes so long where nothing is wrong. */
const USUAL_WAIT_MS = 4000;

export class GroupOpening {
  readonly #context: Context;
  readonly #parts: OpeningParts;
  /** Those that failed for now. */
  #again: OpenGroup[] = [];
  /** Those that wait for a majority of the members, by name. */
  readonly #waiting = new Map<Ticket, string>();
  #notice: WaitingNotice | undefined;

  constructor(context: Context, parts: OpeningParts) {
    this.#context = context;
    this.#parts = parts;
  }

  /** Whether somebody waits for a majority, and is told of it. */
  get isWaiting(): boolean {
    return this.#waiting.size > 0;
  }

  /** Finds or makes the group, and takes part in it. */
  open(request: OpenGroup): void {
    const known = this.#parts.system.groupNamed(request.name);
    if (known !== undefined) return this.#enter(known, request);
    this.#waiting.set(request.ticket, request.name);
    this.#notice ??= new WaitingNotice(this.#context.nowMs, USUAL_WAIT_MS);
    // A member that is a little behind may not know yet who votes by now, and would found the group
    // with too few.
    this.#context.catchUp((outcome) => {
      if (outcome.ok) this.#findOrMake(request);
      else this.#retryOrFail(request, outcome);
    }, request.deadlineMs);
  }

  /** Nobody waits for it any more. */
  cancel(ticket: Ticket): void {
    this.#waiting.delete(ticket);
  }

  #findOrMake(request: OpenGroup): void {
    const { name, deadlineMs, ticket } = request;
    if (!this.#waiting.has(ticket)) return;
    const known = this.#parts.system.groupNamed(name);
    if (known !== undefined) return this.#enter(known, request);
    // Who votes in the system group votes in one that is created now.
    const { voters } = this.#context.system.configuration;
    const command: SystemCommand = { type: 'add-group', name, voters };
    const done = (outcome: Outcome): void => {
      if (outcome.ok) this.#enter(outcome.value as GroupRecord, request);
      else this.#retryOrFail(request, outcome);
    };
    this.#context.propose(encodeSystemCommand(command), done, deadlineMs);
  }

  /** Time has passed: what failed is tried again. */
  tick(): void {
    const again = this.#again.splice(0).filter(({ ticket }) => this.#waiting.has(ticket));
    for (const request of again) this.open(request);
    if (this.#waiting.size === 0) this.#notice = undefined;
    else if (this.#notice?.isDue(this.#context.nowMs) === true) this.#sayWaiting();
  }

  #sayWaiting(): void {
    const { missing: awaited } = this.#parts.majority;
    const groups = [...this.#waiting.values()];
    const leader =
      this.#context.system.leader === NOBODY ? 'a leader' : 'a response from a majority';
    const whom = awaited.length === 0 ? leader : `a majority of the members: ${awaited.join(', ')}`;
    this.#context.say(
      'warn',
      { groups, awaited },
      `cannot open ${groups.join(', ')} yet: waiting for ${whom}`,
    );
  }

  /** To open is to find or to create, so that it may be tried again whatever became of it. */
  #retryOrFail(request: OpenGroup, failed: Extract<Outcome, { readonly ok: false }>): void {
    const again = asCoded(failed.error).retryable && this.#context.nowMs < request.deadlineMs;
    // Not now: what failed at once would do so again, and again.
    if (again) {
      this.#again.push(request);
      return;
    }
    this.#waiting.delete(request.ticket);
    this.#context.answer(request.ticket, failed);
  }

  #enter(record: GroupRecord, request: OpenGroup): void {
    this.#waiting.delete(request.ticket);
    const { repair, replicas } = this.#context;
    const { quarantine } = this.#parts;
    const { id: group } = record;
    const { kept } = request.machine;
    // Where a store holds no state, a repair was broken off: there is nothing to lose.
    const mayBegin = repair || (kept !== undefined && kept.mark() === undefined);
    const isDue = mayBegin && quarantine.index(group) !== undefined && !replicas.has(group);
    if (isDue && !this.#isAlone) this.#startOver(record, request);
    else this.#load(record, request);
  }

  /** Alone it has nobody to get a state from. */
  get #isAlone(): boolean {
    return this.#parts.system.state.members.length < 2;
  }

  /** The group's log and state are to come from the others. */
  #startOver(record: GroupRecord, request: OpenGroup): void {
    const { log, answer } = this.#context;
    const { snapshots, quarantine } = this.#parts;
    const { id: group } = record;
    const { ticket, machine } = request;
    const removeFiles = (then: (error: QuorateError | null) => void): void =>
      snapshots.removeFiles(group, then);
    quarantine.startOver({ log, group, machine }, removeFiles, (error) => {
      if (error === null) this.#load(record, request);
      else answer(ticket, { ok: false, error });
    });
  }

  /** The store lost its state, and the log does not reach back to the beginning. */
  #hasLostState({ kept }: Machine, error: QuorateError): boolean {
    const isLost = error.code === 'snapshot-damaged' && kept?.mark() === undefined;
    return isLost && kept !== undefined && !this.#isAlone;
  }

  #load(record: GroupRecord, request: OpenGroup): void {
    const { id, voters, restored } = record;
    const { ticket, machine } = request;
    const { self, log, replicas, answer } = this.#context;
    const { system, snapshots, quarantine } = this.#parts;
    if (replicas.has(id)) {
      const error = new QuorateError('group-open', `group ${id} is already open on this member`);
      return answer(ticket, { ok: false, error });
    }
    const group = log.openGroup(id);
    if (restored !== undefined) {
      // Its state was brought here before; without it the group would begin anew, and empty.
      const isEmpty = group.lastIndex() === 0 && !snapshots.has(id);
      if (voters.includes(self) && isEmpty && !quarantine.isRepairing(id))
        return answer(ticket, { ok: false, error: unfinishedError(id) });
    } else if (voters.includes(self) || group.lastIndex() > 0) {
      // Also one that came later may hold a log that begins where the group does.
      beginAtOrigin(log, group, voters);
    }
    const target = { machine, state: new GroupState() };
    snapshots.load(group, target, (applied) => {
      if (applied instanceof QuorateError) {
        if (!this.#hasLostState(machine, applied)) {
          return answer(ticket, { ok: false, error: applied });
        }
        quarantine.add(id, group.lastIndex());
        return this.#startOver(record, request);
      }
      if (system.isRemovedGroup(id)) {
        return answer(ticket, { ok: false, error: deletedError(id) });
      }
      this.start(id, target, applied);
      answer(ticket, { ok: true, value: id });
    });
  }

  /** Starts a group whose machine has applied as far as it says. */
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
      electionTicks,
      heartbeatTicks,
      quiesceAfterTicks,
      entryBytesMax,
      suspect: suspectIn(log, id),
      // Forwarding is the member's own call, which answers where the entries stand.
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
      answer,
      applied,
      obstacle: (each) => majority.obstacle(each),
    });
    replicas.set(id, replica);
    busy.add(replica);
    this.#parts.lost.started(replica);
    this.#parts.hashes.started(replica);
    this.#parts.elections.started(replica);
    replica.standAlone();
  }
}

/** Why a restored group cannot be opened. */
function unfinishedError(id: GroupId): QuorateError {
  const text = `the restore of group ${id} was interrupted: delete the group, and restore it again`;
  return new QuorateError('restore-unfinished', text);
}

/** What this member may have lost of a group, and does not know to be here again. */
function suspectIn(log: MemberLog, id: GroupId): 'log' | 'log-and-votes' | undefined {
  if (!log.isSuspect(id)) return undefined;
  return log.isVoteLost(id) ? 'log-and-votes' : 'log';
}
