/**
 * Detects replicas that diverge because of changed code, a nondeterministic machine or faulty memory.
 *
 * The leader of an active group periodically proposes a `hash-check` entry. Each replica hashes its
 * state at that index and reports to the leader, which decides the agreed hash (hash-vote.ts). A
 * replica with another one is quarantined: it logs an error, rejects the group's requests with
 * `replica-diverged` and does not lead. Its log is still valid, so it keeps voting and storing
 * entries. Quarantine survives restarts (quarantine.ts) until a start with `repair` fetches the state
 * from peers.
 *
 * A typed machine's agreed hashes are then logged, so every later replay is compared with them, even if
 * no replica of the earlier code is left. A member that finds a difference in its own log, before it
 * has saved anything, stops instead: its directory is intact, and works again with the right code.
 *
 * An inconclusive check (a member offline, a leader change) is covered by the next. Idle groups do
 * not change and are not checked.
 */
import { ByteSlab } from '../../base/byte-slab.ts';
import type { QuorateError } from '../../base/errors.ts';
import { hasRelease, minimumLevel } from '../../base/features.ts';
import { emptyBytes, type MemberId, NO_MEMBER } from '../../raft/entry.ts';
import { callKinds, encodeForward } from '../call-kinds.ts';
import type { SystemMachine } from '../cluster/system-machine.ts';
import type { Context } from '../context.ts';
import { type Envelope, noGuards, wrap } from '../group/envelope.ts';
import type { FieldHash } from '../group/machine.ts';
import type { Replica } from '../group/replica.ts';
import { handOver } from '../group/transfers.ts';
import type { GroupId } from '../ids.ts';
import type { CallResult } from '../peers/calls.ts';
import type { Abstentions } from './abstentions.ts';
import { CheckSchedule } from './check-schedule.ts';
import { type Divergence, divergedError, replayError } from './divergence-errors.ts';
import { decodeReport, encodeReport } from './hash-report.ts';
import { checksMax, HashTally, type HashVerdict } from './hash-tally.ts';
import {
  areComparable,
  decodeHashes,
  differingField,
  encodeHashes,
  type LoggedHashes,
} from './logged-hashes.ts';
import type { Quarantine } from './quarantine.ts';

/** The response to a report that matches. It is empty if the check is undecided. */
const agreedBytes = Uint8Array.of(1);

interface Checked {
  readonly replica: Replica;
  readonly tally: HashTally;
  readonly schedule: CheckSchedule;
  /** This replica's hashes at the latest checks, by index. */
  readonly own: Map<number, readonly FieldHash[]>;
  /** The latest index whose agreed hashes are in the log. */
  loggedUpTo: number;
  /** The latest index at which this replica had the agreed hash. */
  provenUpTo: number;
  reportsInFlight: number;
  /** Whether `repair` has accepted a replay that differs. */
  isExcused: boolean;
}

interface Parts {
  readonly quarantine: Quarantine;
  readonly abstentions: Abstentions;
  readonly system: SystemMachine;
}

export class HashChecks {
  readonly #context: Context;
  readonly #parts: Parts;
  readonly #groups = new Map<GroupId, Checked>();
  readonly #slab = new ByteSlab();
  readonly #quarantined = new Set<Replica>();

  constructor(context: Context, parts: Parts) {
    this.#context = context;
    this.#parts = parts;
  }

  removed(replica: Replica): void {
    this.#groups.delete(replica.id);
    this.#quarantined.delete(replica);
    this.#parts.abstentions.update(replica);
  }

  started(replica: Replica): void {
    const { quarantine, abstentions } = this.#parts;
    const { id, machine, isPassive } = replica;
    const found = quarantine.index(id);
    const isWrong = found !== undefined && !quarantine.isRepairing(id) && !isPassive;
    if (isWrong) this.#setApart(replica, found);
    abstentions.update(replica);
    if (machine.hash === undefined && !isPassive) return;
    if (machine.fieldHashes !== undefined) replica.replayEnd = replica.raft.core.log.lastIndex();
    const tally = new HashTally(
      () => replica.configuration.voters,
      (member) => abstentions.has(member, id),
    );
    this.#groups.set(id, {
      replica,
      tally,
      schedule: new CheckSchedule(this.#context, replica),
      own: new Map(),
      loggedUpTo: 0,
      provenUpTo: 0,
      reportsInFlight: 0,
      isExcused: false,
    });
  }

  /** Proposes the checks that are due. */
  tick(): void {
    this.#parts.abstentions.tick();
    for (const group of this.#groups.values()) {
      if (group.replica.role === 'leader') group.tally.decide();
      if (group.schedule.isDue(this.#needsLogging(group))) this.#check(group);
    }
    for (const replica of this.#quarantined)
      if (replica.role === 'leader') handOver(replica, this.#context.peers);
  }

  /**
   * Whether a typed machine is known to have had the agreed state after the command at `index`. If
   * not, this asks for a check, so poll it. It takes a leader and reports, but no proven replica.
   */
  prove(id: GroupId, index: number): boolean {
    const group = this.#groups.get(id);
    if (group?.replica.machine.fieldHashes === undefined) return true;
    if (group.replica.diverged !== undefined) return false;
    if (group.provenUpTo >= Math.min(index, group.replica.commandIndex)) return true;
    if (group.schedule.mayAsk(index)) this.#check(group);
    return false;
  }

  /** Whether no hash remains to be logged for the commands up to `index`. If one does, this asks for it. */
  log(id: GroupId, index: number): boolean {
    const group = this.#groups.get(id);
    if (group?.replica.machine.fieldHashes === undefined) return true;
    const { leader, diverged, commandIndex } = group.replica;
    if (leader === NO_MEMBER || diverged !== undefined) return true;
    if (group.loggedUpTo >= Math.min(index, commandIndex)) return true;
    if (this.#mayLog && group.schedule.mayAsk(index)) this.#check(group);
    return false;
  }

  get #mayLog(): boolean {
    return hasRelease(this.#context.system.state.features, minimumLevel);
  }

  #needsLogging({ replica, loggedUpTo }: Checked): boolean {
    if (replica.commandIndex <= loggedUpTo) return false;
    const isTyped = replica.isPassive || replica.machine.fieldHashes !== undefined;
    return isTyped && this.#mayLog;
  }

  #check(group: Checked): void {
    const { replica } = group;
    const { machine, appliedIndex, leader } = replica;
    const { log, isOnlyVoter } = replica.raft.core;
    if (leader === NO_MEMBER) return;
    group.schedule.asked();
    // An idle sole voter knows the state at the next index, and needs nobody's report.
    const knowsResult = isOnlyVoter && appliedIndex === log.lastIndex() && this.#mayLog;
    const fields = knowsResult && !replica.diverged ? machine.fieldHashes?.() : undefined;
    if (fields === undefined && replica.isFrozen) return;
    this.#propose(group, fields && { index: appliedIndex + 1, fields });
  }

  /** Any failure is covered by a later check. A frozen group takes its last hashes too. */
  #propose(group: Checked, hashes: LoggedHashes | undefined): void {
    const { replica } = group;
    const origin = this.#context.self;
    const head = { kind: 'hash-check', origin, sequence: 0, timeMs: 0, guards: noGuards } as const;
    const body = hashes === undefined ? emptyBytes : encodeHashes(hashes);
    const entries = [{ type: 'normal', data: wrap({ ...head, body }, this.#slab) }] as const;
    const { term: requiredTerm, log } = replica.raft.core;
    if (replica.role === 'leader') {
      // Record the entry's own index, so that applying it does not trigger another check.
      group.schedule.index = log.lastIndex() + 1;
      replica.step({ type: 'propose', entries, requiredTerm });
    } else if (replica.leader !== NO_MEMBER) {
      const payload = encodeForward({ group: replica.id, requiredTerm, entries });
      this.#context.call(replica.leader, callKinds.forward, payload, () => {});
    }
    this.#context.emit({ type: 'turn' });
  }

  /** Applies a check entry. @throws QuorateError `replica-diverged` if the member must stop */
  applied(replica: Replica, { body, origin }: Envelope, index: number): void {
    const group = this.#groups.get(replica.id);
    if (group === undefined) return;
    group.schedule.index = Math.max(group.schedule.index, index);
    const logged = body.length === 0 ? undefined : decodeHashes(body);
    const fields = (logged?.index ?? index) === index && replica.machine.fieldHashes?.();
    if (fields) group.own.set(index, fields);
    if (group.own.size > 2 * checksMax) group.own.delete(Math.min(...group.own.keys()));
    if (logged !== undefined) return this.#compare(group, logged, index);
    // A quarantined replica's report could reach the leader before its abstention, and decide the check.
    const abstains = replica.isPassive || replica.diverged !== undefined;
    if (!abstains) this.#report(group, index, origin === this.#context.self);
  }

  #compare(group: Checked, { index, fields }: LoggedHashes, entryIndex: number): void {
    const { replica } = group;
    group.loggedUpTo = Math.max(group.loggedUpTo, index);
    // A replica that started from a state after the check has nothing to compare.
    const own = group.own.get(index);
    if (own === undefined || replica.diverged !== undefined || !areComparable(fields, own)) return;
    const field = differingField(fields, own);
    if (field !== undefined) {
      const { repair } = this.#context;
      const isAlone = this.#parts.system.state.members.length < 2;
      const error = replayError(this.#divergence(replica.id, index), { field, isAlone });
      const isOwnLog = entryIndex <= replica.replayEnd;
      if (isOwnLog && !repair) throw error;
      if (!repair || !isAlone) return this.#setApart(replica, index, error);
      const text = 'the replay changed the state; continuing because of `repair`';
      if (!group.isExcused) this.#context.logLine('error', { group: replica.id, err: error }, text);
      group.isExcused = true;
    }
    group.provenUpTo = Math.max(group.provenUpTo, index);
  }

  #report(group: Checked, index: number, isOwnCheck: boolean): void {
    const { replica } = group;
    const { self } = this.#context;
    const { leader, id } = replica;
    const hash = replica.machine.hash!(replica.state.features);
    const writtenHash = replica.machine.writtenHash?.();
    if (leader === self)
      return group.tally.take(index, { from: self, hash, writtenHash }, (verdict) =>
        this.#judged(group, index, verdict),
      );
    // No leader is known while old entries are replayed at startup. One that catches up passes many checks.
    if (leader === NO_MEMBER || (group.reportsInFlight >= 2 * checksMax && !isOwnCheck)) return;
    group.reportsInFlight++;
    const payload = encodeReport({ group: id, index, hash, writtenHash });
    this.#context.call(leader, callKinds.hash, payload, (result) => {
      group.reportsInFlight--;
      if (!result.ok) {
        if (result.error.code === 'replica-diverged') this.#judged(group, index, 'diverged');
        return;
      }
      if (result.value.length > 0) this.#judged(group, index, 'agreed');
    });
  }

  /** Handles another member's hash report. */
  report(from: MemberId, payload: Uint8Array, answer: (result: CallResult) => void): void {
    const { group: id, index, ...hashes } = decodeReport(payload);
    const group = this.#groups.get(id);
    const respond = (verdict: HashVerdict): void =>
      answer(
        verdict === 'diverged'
          ? { ok: false, error: divergedError(this.#divergence(id, index)) }
          : { ok: true, value: verdict === 'agreed' ? agreedBytes : emptyBytes },
      );
    if (group?.replica.role !== 'leader') return respond('undecided');
    const { self, peers } = this.#context;
    const isStateLogged = group.replica.commandIndex <= group.loggedUpTo;
    // A canary that was alone in running the group must not decide for those that come after it.
    if (isStateLogged) group.tally.forgetIfDeserted(index, (id) => id === self || peers.isUp(id));
    if (index <= group.loggedUpTo && !group.tally.has(index)) return respond('undecided');
    group.tally.take(index, { from, ...hashes }, respond);
  }

  #judged(group: Checked, index: number, verdict: HashVerdict): void {
    const { replica, own, loggedUpTo } = group;
    if (replica.isRemoved || verdict === 'undecided') return;
    if (verdict === 'diverged') return this.#setApart(replica, index);
    group.provenUpTo = Math.max(group.provenUpTo, index);
    const fields = own.get(index);
    const hasNews = replica.commandIndex > loggedUpTo && index > loggedUpTo;
    if (fields === undefined || !hasNews || !this.#mayLog || replica.isFrozen) return;
    // Only hashes that were found to be agreed are logged: by the leader, unless it has none.
    const logs =
      replica.role === 'leader' || this.#parts.abstentions.has(replica.leader, replica.id);
    if (logs) this.#propose(group, { index, fields });
  }

  #setApart(replica: Replica, index: number, found?: QuorateError): void {
    if (replica.diverged !== undefined) return;
    const error = found ?? divergedError(this.#divergence(replica.id, index));
    const fields = { group: replica.id, index, err: error };
    this.#context.logLine(
      'error',
      fields,
      'this replica diverged from the others and was quarantined',
    );
    this.#parts.quarantine.add(replica.id, index);
    replica.quarantine(error);
    this.#parts.abstentions.update(replica);
    this.#quarantined.add(replica);
    if (replica.role === 'leader') handOver(replica, this.#context.peers);
  }

  #divergence(group: GroupId, index: number): Divergence {
    const record = this.#parts.system.state.groups.find(({ id }) => id === group);
    return { group, name: record?.name ?? String(group), index };
  }
}
