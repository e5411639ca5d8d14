/**
 * Flushes a replica at the end of a turn, with one append, one message per peer and one read index.
 * This is the write path: offer to the leader, append and send, then apply and respond.
 */
import { AssertionError } from '../base/assert.ts';
import { QuorateError } from '../base/errors.ts';
import { type Entry, entryBytes, NO_MEMBER, type Position } from '../raft/entry.ts';
import { decodeChange } from '../raft/wire/change.ts';
import type { Appends } from './appends.ts';
import { callKinds, encodeForward } from './call-kinds.ts';
import type { Cluster } from './cluster/cluster.ts';
import type { FeatureSwitch } from './cluster/feature-switch.ts';
import type { Context } from './context.ts';
import { type Envelope, unwrap } from './group/envelope.ts';
import type { Outcome } from './group/machine.ts';
import type { Pending } from './group/proposals.ts';
import type { Replica } from './group/replica.ts';
import type { Transfers } from './group/transfers.ts';
import type { HashChecks } from './guards/hash-checks.ts';
import { SYSTEM_GROUP } from './ids.ts';
import type { Messages } from './messages.ts';

/** The work that a group applies in one turn, in the units of `Machine.work`: about 5 ms. */
const workPerTurnMax = 1_000;
const workPerEntry = 0.5;

/** The components that a turn drives. */
export interface TurnParts {
  readonly messages: Messages;
  readonly appends: Appends;
  readonly transfers: Transfers;
  readonly hashes: HashChecks;
  readonly cluster: Cluster;
  readonly features: FeatureSwitch;
}

export class Turn {
  readonly #context: Context;
  readonly #parts: TurnParts;

  constructor(context: Context, parts: TurnParts) {
    this.#context = context;
    this.#parts = parts;
  }

  /**
   * Applies what a leader has just committed, and completes its confirmed reads. The responses and the
   * callers' next requests then leave at the end of this turn, instead of the next.
   */
  respondEarly(replica: Replica): void {
    const { role, log, reads } = replica.raft.core;
    if (role !== 'leader' || !replica.awaitsTurn || replica.isRemoved) return;
    if (log.committed === replica.appliedIndex && reads.states.length === 0) return;
    this.#drain(replica);
    this.#apply(replica);
  }

  /** Flushes the replica's buffered work. Returns whether work remains for the next turn. */
  end(replica: Replica): boolean {
    const isWorkLeft = this.#flush(replica);
    replica.turnBytes = 0;
    replica.turnWork = 0;
    return isWorkLeft;
  }

  #flush(replica: Replica): boolean {
    if (!this.#context.holdsRequests || replica.id === SYSTEM_GROUP) {
      this.#offerProposals(replica);
      requestReads(replica);
    }
    const hasAppended = this.#drain(replica);
    // The leader waits for a follower's acknowledgement, so a follower that has just appended starts
    // its write first, and applies meanwhile.
    replica.wasApplyDeferred =
      hasAppended && replica.role !== 'leader' && replica.hasUnapplied && !replica.wasApplyDeferred;
    if (replica.wasApplyDeferred) return true;
    this.#apply(replica);
    // Applying may unblock the core. Any further committed entries are applied in the next turn.
    this.#drain(replica);
    return replica.hasUnapplied && !replica.storeIsFull;
  }

  #offerProposals(replica: Replica): void {
    const { proposals, leader } = replica;
    if (!proposals.hasQueued || leader === NO_MEMBER) return;
    const { term } = replica.raft.core;
    const { batchBytesMax } = this.#context.settings.replica;
    this.#parts.features.precede(replica);
    for (const batch of batches(proposals.offer(term), batchBytesMax)) {
      const requiredTerm = batch[0]!.requiredTerm || term;
      if (replica.role !== 'leader') {
        this.#forward(replica, batch, requiredTerm);
        continue;
      }
      const placed = replica.append(batch, requiredTerm);
      if (placed instanceof QuorateError) proposals.refused(batch, requiredTerm, placed);
      else proposals.placed(batch, requiredTerm);
    }
  }

  /** Forwards proposals to the leader, which appends them in this term or not at all. */
  #forward({ id, leader, proposals }: Replica, batch: readonly Pending[], term: number): void {
    const payload = encodeForward({ group: id, requiredTerm: term, entries: batch });
    this.#context.call(leader, callKinds.forward, payload, (result) => {
      if (result.ok) proposals.placed(batch, term);
      else if (!result.error.maybeApplied) proposals.refused(batch, term, result.error);
    });
  }

  /** Executes the Raft core's output. Returns whether it appended entries. */
  #drain(replica: Replica): boolean {
    const { raft, reads } = replica;
    let hasAppended = false;
    while (raft.hasReady()) {
      const ready = raft.ready();
      if (ready.softState !== undefined) this.#leadershipChanged(replica);
      for (const message of ready.messages) this.#parts.messages.send(replica, message);
      if (ready.append !== undefined) this.#parts.appends.add(replica, ready.append);
      hasAppended ||= (ready.append?.entries.length ?? 0) > 0;
      if (ready.apply !== undefined) replica.handOut(ready.apply);
      for (const context of ready.droppedReads) reads.again(context);
      for (const { context, index } of ready.reads) {
        reads.confirmed(context, index, replica.appliedIndex);
      }
    }
    return hasAppended;
  }

  /** Reports a change of the leader or of this member's role. */
  #leadershipChanged(replica: Replica): void {
    const { id: group, role, leader } = replica;
    const { term } = replica.raft.core;
    this.#context.observer?.led(replica);
    this.#context.emit({ type: 'leadership', group, role, term, leader });
    this.#parts.transfers.leadershipChanged(replica, this.#context.self);
  }

  /** Applies committed entries, up to a turn's limits of bytes and work. */
  #apply(replica: Replica): void {
    if (replica.storeIsFull) return;
    const bytesMax = this.#context.settings.replica.applyBytesPerTurnMax;
    const { machine } = replica;
    while (replica.turnBytes < bytesMax && replica.turnWork < workPerTurnMax) {
      const workBefore = machine.work ?? 0;
      const entry = replica.upcoming;
      if (entry === undefined) break;
      const isCommand = entry.type !== 'configuration' && entry.data.length > 0;
      const envelope = isCommand ? unwrap(entry.data) : undefined;
      if (envelope !== undefined && takesLonger(replica, envelope, entry)) {
        replica.turnWork = workPerTurnMax;
        break;
      }
      replica.next(entry);
      if (entry.type === 'configuration') {
        replica.raft.applyChange(decodeChange(entry.data));
        this.#parts.cluster.configured(replica);
      } else if (envelope !== undefined) this.#command(replica, envelope, entry);
      replica.applied();
      replica.turnBytes += entryBytes(entry);
      replica.turnWork += workPerEntry + (machine.work ?? 0) - workBefore;
    }
    if (replica.reads.size > 0) replica.reads.advance(replica.appliedIndex);
  }

  #command(replica: Replica, envelope: Envelope, { index, term }: Entry): void {
    if (envelope.kind === 'hash-check') return this.#parts.hashes.applied(replica, envelope, index);
    if (envelope.kind === 'features') return this.#parts.features.applied(replica, envelope.body);
    replica.commandIndex = index;
    const outcome = applied(replica, envelope, { index, term });
    if (envelope.origin === this.#context.self) {
      replica.proposals.applied(envelope.sequence, outcome);
    }
  }
}

/** Whether the machine needs more time to prepare a command. If so, other work runs first. */
function takesLonger({ machine, state }: Replica, envelope: Envelope, at: Position): boolean {
  return envelope.kind === 'command' && state.prepare(machine, envelope, at);
}

/**
 * @throws QuorateError `machine-failed` if an application's machine throws instead of returning an
 *   error
 */
function applied(
  { id, machine, state }: Replica,
  envelope: Envelope,
  { index, term }: Position,
): Outcome {
  try {
    return state.apply(machine, envelope, index, term);
  } catch (error) {
    const isOwn = id === SYSTEM_GROUP || ownMachines.has(machine.facts?.().kind ?? 'custom');
    // Errors with a code need no wrapping, and failed assertions are engine bugs.
    if (isOwn || error instanceof QuorateError || error instanceof AssertionError) throw error;
    const message = `the state machine of group ${id} threw at entry ${index}: ${error}`;
    throw new QuorateError('machine-failed', message, { cause: error });
  }
}

/** The built-in machine kinds. Their exceptions are not the application's fault. */
const ownMachines: ReadonlySet<string> = new Set(['typed', 'kv']);

/** Requests one read index for all reads of the turn. */
function requestReads(replica: Replica): void {
  const { reads, leader } = replica;
  if (reads.size === 0 || !reads.hasQueued || leader === NO_MEMBER) return;
  const context = reads.startBatch();
  const refused = replica.inform({ type: 'read', context });
  if (refused instanceof QuorateError) reads.again(context);
}

/** Splits proposals into batches by required term and size. An oversized one is sent alone. */
function* batches(offered: readonly Pending[], bytesMax: number): Iterable<readonly Pending[]> {
  let from = 0;
  let bytes = 0;
  for (let at = 0; at < offered.length; at++) {
    const { data, requiredTerm } = offered[at]!;
    const fits = bytes + data.length <= bytesMax && requiredTerm === offered[from]!.requiredTerm;
    if (at > from && !fits) {
      yield offered.slice(from, at);
      from = at;
      bytes = 0;
    }
    bytes += data.length;
  }
  // Usually everything fits in one batch.
  yield from === 0 ? offered : offered.slice(from);
}
