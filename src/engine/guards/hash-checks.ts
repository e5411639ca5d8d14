/**
 * Detects replica divergence caused by a nondeterministic machine or faulty memory, before clients
 * read inconsistent results.
 *
 * The leader of an active group periodically proposes a `hash-check` entry. Each replica hashes its
 * state at that index and reports to the leader. The majority's hash wins; if all have responded
 * without a majority, the leader's does. A replica with another hash is quarantined: it logs an
 * error, rejects the group's requests with `replica-diverged` and does not lead. Its log is still
 * valid, so it keeps voting and storing entries. Quarantine survives restarts (quarantine.ts) until
 * a start with `repair` fetches the state from peers.
 *
 * An inconclusive check (a member offline, a leader change) is covered by the next. Idle groups do
 * not change and are not checked.
 */
import { ByteReader, ByteWriter } from '../../base/binary.ts';
import { ByteSlab } from '../../base/byte-slab.ts';
import { QuorateError } from '../../base/errors.ts';
import { emptyBytes, type MemberId, NO_MEMBER } from '../../raft/entry.ts';
import { majority } from '../../raft/quorum.ts';
import { callKinds } from '../call-kinds.ts';
import type { Context } from '../context.ts';
import { noGuards, wrap } from '../group/envelope.ts';
import type { Replica } from '../group/replica.ts';
import { handOver } from '../group/transfers.ts';
import type { GroupId } from '../ids.ts';
import type { CallResult } from '../peers/calls.ts';
import type { Quarantine } from './quarantine.ts';

/** The number of checks retained per group. Older ones are dropped undecided. */
const checksMax = 4;

type RespondToCall = (result: CallResult) => void;

/** The reports for one check, collected by the leader. */
interface Check {
  readonly hashes: Map<MemberId, number>;
  readonly waiting: Map<MemberId, RespondToCall>;
}

/** A group's checks, by index, and when the last one was proposed. */
interface Checked {
  readonly checks: Map<number, Check>;
  readonly replica: Replica;
  /** The applied index when the last check was proposed. */
  index: number;
  atMs: number;
}

export class HashChecks {
  readonly #context: Context;
  readonly #quarantine: Quarantine;
  readonly #groups = new Map<GroupId, Checked>();
  readonly #slab = new ByteSlab();
  readonly #quarantined = new Set<Replica>();

  constructor(context: Context, quarantine: Quarantine) {
    this.#context = context;
    this.#quarantine = quarantine;
  }

  removed(replica: Replica): void {
    this.#groups.delete(replica.id);
    this.#quarantined.delete(replica);
  }

  started(replica: Replica): void {
    const found = this.#quarantine.index(replica.id);
    const isWrong = found !== undefined && !this.#quarantine.isRepairing(replica.id);
    if (isWrong) this.#setApart(replica, found);
    if (replica.machine.hash === undefined) return;
    const { appliedIndex: index, id } = replica;
    this.#groups.set(id, { checks: new Map(), replica, index, atMs: 0 });
  }

  /** Proposes the checks that are due. */
  tick(): void {
    const { nowMs } = this.#context;
    const { hashCheckEntries, hashCheckMs } = this.#context.settings;
    for (const group of this.#groups.values()) {
      // Start the interval now, so that thousands of newly opened groups are not checked at once.
      if (group.atMs === 0) group.atMs = nowMs;
      const { replica, index, atMs } = group;
      if (replica.role !== 'leader' || replica.appliedIndex === index) continue;
      const due = replica.appliedIndex - index >= hashCheckEntries || nowMs - atMs >= hashCheckMs;
      if (!due) continue;
      group.atMs = nowMs;
      // Record the check entry's own index, so that applying it does not trigger another check.
      group.index = replica.raft.core.log.lastIndex() + 1;
      this.#propose(replica);
    }
    for (const replica of this.#quarantined)
      if (replica.role === 'leader') handOver(replica, this.#context.peers);
  }

  #propose(replica: Replica): void {
    const origin = this.#context.self;
    const head = { kind: 'hash-check', origin, sequence: 0, timeMs: 0, guards: noGuards } as const;
    const data = wrap({ ...head, body: emptyBytes }, this.#slab);
    replica.appendFor([{ type: 'normal', data }], 0);
  }

  /** Reports the replica's hash to the leader after it applies a check entry. */
  applied(replica: Replica, index: number): void {
    const group = this.#groups.get(replica.id);
    if (group === undefined) return;
    const { self } = this.#context;
    const { leader, id } = replica;
    const hash = replica.machine.hash!(replica.state.features);
    if (leader === self) return this.#take(group, { index, from: self, hash }, () => {});
    group.index = index;
    // No leader is known while old entries are replayed at startup, so there is nobody to report
    // to.
    if (leader === NO_MEMBER) return;
    this.#context.call(
      leader,
      callKinds.hash,
      encodeReport({ group: id, index, hash }),
      (result) => {
        if (!result.ok && result.error.code === 'replica-diverged') this.#setApart(replica, index);
      },
    );
  }

  /** Handles another member's hash report. */
  report(from: MemberId, payload: Uint8Array, answer: RespondToCall): void {
    const { group: id, index, hash } = decodeReport(payload);
    const group = this.#groups.get(id);
    if (group?.replica.role !== 'leader') return answer(agreed);
    this.#take(group, { index, from, hash }, answer);
  }

  #take(
    { checks, replica }: Checked,
    report: { readonly index: number; readonly from: MemberId; readonly hash: number },
    answer: RespondToCall,
  ): void {
    const { index, from, hash } = report;
    const check = checks.get(index) ?? { hashes: new Map(), waiting: new Map() };
    checks.set(index, check);
    check.hashes.set(from, hash);
    check.waiting.set(from, answer);
    for (const [old, { waiting }] of checks) {
      if (checks.size <= checksMax) break;
      checks.delete(old);
      for (const answerOld of waiting.values()) answerOld(agreed);
    }
    this.#decide(replica, index, check);
  }

  #decide(replica: Replica, index: number, { hashes, waiting }: Check): void {
    const { self } = this.#context;
    const { voters } = replica.configuration;
    const right = rightHash(hashes, voters, self);
    if (right === undefined) return;
    for (const [member, answer] of waiting) {
      const same = hashes.get(member) === right;
      answer(same ? agreed : { ok: false, error: diverged(replica.id, index) });
      if (!same && member === self) this.#setApart(replica, index);
    }
    waiting.clear();
  }

  #setApart(replica: Replica, index: number): void {
    if (replica.diverged !== undefined) return;
    const error = diverged(replica.id, index);
    const fields = { group: replica.id, index, err: error };
    this.#context.logLine(
      'error',
      fields,
      'this replica diverged from the others and was quarantined',
    );
    this.#quarantine.add(replica.id, index);
    replica.quarantine(error);
    this.#quarantined.add(replica);
    if (replica.role === 'leader') handOver(replica, this.#context.peers);
  }
}

/** The majority's hash, or the leader's if all voters have reported without a majority. */
function rightHash(
  hashes: ReadonlyMap<MemberId, number>,
  voters: readonly MemberId[],
  leader: MemberId,
): number | undefined {
  const counts = new Map<number, number>();
  for (const voter of voters) {
    const hash = hashes.get(voter);
    if (hash === undefined) continue;
    const count = (counts.get(hash) ?? 0) + 1;
    if (count >= majority(voters.length)) return hash;
    counts.set(hash, count);
  }
  return voters.every((voter) => hashes.has(voter)) ? hashes.get(leader) : undefined;
}

const agreed: CallResult = { ok: true, value: emptyBytes };

function diverged(group: GroupId, index: number): QuorateError {
  const text =
    `the state of group ${group} on this member diverged from the others at index ` +
    `${index}: members run different code for the same version of its machine, or the ` +
    'machine is not deterministic';
  return new QuorateError('replica-diverged', text, { details: { group, index } });
}

interface Report {
  readonly group: GroupId;
  readonly index: number;
  readonly hash: number;
}

function encodeReport({ group, index, hash }: Report): Uint8Array {
  return new ByteWriter(24).number(group).number(index).number(hash).finish();
}

/** @throws QuorateError `malformed-message` */
function decodeReport(payload: Uint8Array): Report {
  const reader = new ByteReader(payload);
  const report = { group: reader.number(), index: reader.number(), hash: reader.number() };
  reader.end();
  return report;
}
