/** Runs the store service on a member, and forwards everything but reads to the leader. */

import { CancelController, whenFired } from '../../base/cancel-signal.ts';
import { QuorateError } from '../../base/errors.ts';
import { stringifyJson } from '../../base/json.ts';
import type { ClockAnchor } from '../../member/backup/clock-anchor.ts';
import type { Member } from '../../member/member.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Logger } from '../../ports/logger.ts';
import type { Random } from '../../ports/random.ts';
import type { AppliedBatch } from '../../primitives/native/batch-runner.ts';
import { spaceLevels } from '../../primitives/native/machine-view.ts';
import {
  encodeMessage,
  isForChannels,
  isLongPoll,
  messageKinds,
} from '../../primitives/native/protocol.ts';
import type { StoreCommand } from '../../primitives/native/store-machine.ts';
import type { CallOptions } from '../api.ts';
import { ChannelRouter } from '../channels/channel-router.ts';
import type { Housekeeping } from '../housekeeping.ts';
import type { KvMachine } from '../machine.ts';
import { leaderRequestKinds, type Proposer } from '../proposer.ts';
import { UsageCensus } from '../space/usage-census.ts';
import { Downtime } from './downtime.ts';
import type { ExpiredReads } from './expired-reads.ts';
import { decodeForwarded, encodeForwarded } from './forwarded-request.ts';
import { GroupCommit, operationsIn } from './group-commit.ts';
import { LeaseGrants } from './read-leases/grants.ts';
import { LeaseHolder } from './read-leases/holder.ts';
import { StoreService } from './store-service.ts';

export interface StoreRouterInit {
  readonly member: Member;
  readonly machine: KvMachine;
  readonly proposer: Proposer;
  readonly housekeeping: Housekeeping;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly requestBytesMax: number;
  readonly anchor: ClockAnchor;
  warning(): string | undefined;
}

/** Work that is finishing may write this far beyond the quota. */
const overdraft = { share: 0.25, bytesMin: 16 * 2 ** 20 };

export class StoreRouter {
  readonly leaseHolder: LeaseHolder;
  readonly #grants: LeaseGrants;
  readonly #init: StoreRouterInit;
  readonly #service: StoreService;
  readonly #census: UsageCensus;
  readonly #channels: ChannelRouter;
  readonly #groupCommit: GroupCommit;
  readonly #downtime: Downtime;
  readonly #stopListening: () => void;
  /**
   * Fires when the leader changes, to abort forwarded requests that a paused leader would leave
   * hanging.
   */
  #leaderChanged = new CancelController();
  /** The term in which this member leads and has applied all earlier entries, with their times. */
  #readyTerm = 0;

  constructor(init: StoreRouterInit) {
    const { member, machine, proposer, clock, logger, requestBytesMax } = init;
    this.#init = init;
    this.#census = new UsageCensus(machine, clock, () => proposer.closed || member.isClosing);
    this.#channels = new ChannelRouter({
      ...init,
      forward: (request, options) => this.#forward(request, options),
    });
    this.#groupCommit = new GroupCommit(clock);
    this.#downtime = this.#newDowntime();
    this.#grants = new LeaseGrants({
      ...init,
      logUse: async () => {
        await this.#catchUp({});
        if (!this.#downtime.isCurrent) await this.#downtime.counted();
        await this.#service.logReadLeases();
      },
    });
    this.leaseHolder = new LeaseHolder(init);
    this.#service = new StoreService({
      machine,
      clock,
      logger,
      requestBytesMax,
      tickMs: { min: 5, max: 5_000 },
      isLeader: () => proposer.leadership.isLeader,
      isTimeKnown: () => this.#downtime.isCurrent,
      advanced: () => this.#downtime.start(),
      supports: (release) => member.engine.knows(release),
      isRuledOut: (release) =>
        member.engine.peers.anyLacks(member.engine.cluster.participants, release),
      warning: init.warning,
      quotaBytes: () => init.housekeeping.quotaBytes,
      space: () => this.#space(),
      readIndex: (options) => proposer.readIndex(options),
      outlastLeases: (calls) => this.#grants.outlast(calls),
      propose: (command, options) =>
        command.action === 'commands'
          ? this.#proposeInGroup(command, options)
          : this.#propose(command, options),
    });
    proposer.onLeaderCall(leaderRequestKinds.store, (payload) => this.#serveFollower(payload));
    proposer.onLeaderCall(leaderRequestKinds.clock, (payload) =>
      this.#downtime.answer(payload.subarray(1)),
    );
    proposer.onLeaderCall(leaderRequestKinds.readLease, (payload) => this.#grants.answer(payload));
    member.addCleanup(() => this.#downtime.close());
    this.#stopListening = proposer.group.onLeadership((leadership) => {
      const changed = this.#leaderChanged;
      this.#leaderChanged = new CancelController();
      changed.fire(undefined);
      this.#grants.noteTerm();
      this.#service.leadershipChanged();
      this.#channels.leadershipChanged(leadership);
      this.#downtime.leaderChanged();
    });
  }

  /** The cluster time. */
  get nowMs(): number {
    return this.#service.nowMs;
  }

  /** How far the wall clock is ahead of cluster time, once a recovery may use that. */
  get clockOffsetMs(): number | undefined {
    const { member, anchor } = this.#init;
    const isUsable = this.#downtime.isCurrent && member.engine.has('recovered-time');
    return isUsable ? anchor.offsetMs : undefined;
  }

  get expiredReads(): ExpiredReads {
    return this.#service.expiredReads;
  }

  storeRequest(request: Uint8Array, options: CallOptions = {}): Promise<Uint8Array> {
    if (request[0] === messageKinds.queries) return this.#service.handle(request, options);
    if (request[0] === messageKinds.usage) return this.#usage(options);
    if (isForChannels(request)) return this.#channels.request(request, options);
    return this.#init.proposer.leadership.isLeader
      ? this.#lead(request, options)
      : this.#forward(request, options);
  }

  /** On the leader, logs the cluster time. A member that joins counts on from the last logged time. */
  async tick(): Promise<void> {
    await this.#catchUp({});
    if (!this.#downtime.isCurrent) await this.#downtime.counted();
    await this.#service.tick();
  }

  /** What closing must wait for. It never rejects. */
  beforeClosing(): Promise<void> | undefined {
    return this.#channels.beforeClosing();
  }

  close(): void {
    this.#stopListening();
    this.leaseHolder.close();
    this.#grants.close();
    this.#service.close();
    this.#channels.close();
    void this.#downtime.close();
  }

  async #usage({ caller }: CallOptions): Promise<Uint8Array> {
    const { machine, housekeeping } = this.#init;
    machine.rules.checkAdmin(caller);
    const usage = await this.#census.usage(housekeeping.quotaBytes);
    return encodeMessage(messageKinds.response, stringifyJson(usage));
  }

  #serveFollower(payload: Uint8Array): Promise<Uint8Array> {
    const { caller, request } = decodeForwarded(payload);
    const options = { caller, signal: undefined, timeoutMs: undefined };
    return isForChannels(request)
      ? this.#channels.lead(request, options)
      : this.#lead(request, options);
  }

  async #lead(request: Uint8Array, options: CallOptions): Promise<Uint8Array> {
    const catchingUp = this.#catchUp(options);
    if (catchingUp !== undefined) await catchingUp;
    if (!this.#downtime.isCurrent) await this.#downtime.counted();
    return await this.#service.handle(request, options);
  }

  /** Undefined if this leader has applied all earlier entries. @throws QuorateError `no-leader` */
  #catchUp(options: CallOptions): Promise<void> | undefined {
    const { proposer } = this.#init;
    const { isLeader, term } = proposer.leadership;
    if (!isLeader || proposer.closed) throw notLeader();
    if (this.#readyTerm === term) return undefined;
    return proposer.readIndex(options).then(() => {
      this.#readyTerm = term;
    });
  }

  #newDowntime(): Downtime {
    const { member, machine, proposer, anchor, clock, logger } = this.#init;
    return new Downtime({
      anchor,
      clock,
      logger,
      self: member.id,
      waitMs: 2 * proposer.electionTimeoutMs,
      voters: () => member.members().flatMap(({ id, role }) => (role === 'voter' ? [id] : [])),
      isLeader: () => proposer.leadership.isLeader,
      isEnabled: () =>
        !member.isClosing && machine.isComplete && machine.store.format !== undefined,
      nowMs: () => this.#service.nowMs,
      catchUp: async () => this.#catchUp({}),
      resume: (nowMs) => this.#service.resume(nowMs),
      callLeader: (report) =>
        proposer.callLeader(Uint8Array.of(leaderRequestKinds.clock, ...report), {
          signal: this.#leaderChanged,
        }),
    });
  }

  async #proposeInGroup(
    command: StoreCommand,
    options: CallOptions,
  ): Promise<AppliedBatch | undefined> {
    // If this batch ends a hold, yield first, so that it does not overtake the batches that were
    // held.
    const followsHeld = this.#groupCommit.isHolding;
    const held = this.#groupCommit.admit();
    let applied: AppliedBatch | undefined;
    try {
      if (held !== undefined || followsHeld) await held;
      applied = await this.#propose(command, options);
      return applied;
    } finally {
      this.#groupCommit.finished(operationsIn(applied?.calls ?? []));
      const { member, proposer } = this.#init;
      if (!member.isClosing) member.engine.urgent = member.engine.replica(proposer.group.id);
    }
  }

  #propose(
    command: StoreCommand,
    { caller, signal, timeoutMs }: CallOptions,
  ): Promise<AppliedBatch | undefined> {
    const { proposer } = this.#init;
    // It carries no time, so the member that serves the read proposes it.
    if (command.action === 'expire')
      return proposer.propose(command, { signal, timeoutMs, asMember: true });
    const { isLeader, term } = proposer.leadership;
    if (!isLeader) return Promise.reject(notLeader());
    return proposer.propose(command, { caller, signal, timeoutMs, requiredTerm: term });
  }

  async #forward(request: Uint8Array, options: CallOptions): Promise<Uint8Array> {
    const { proposer } = this.#init;
    // Wait for a leader with a read, because `callLeader` would fail at once during an election.
    if (proposer.leadership.leader === 0) await proposer.readIndex(options);
    const { caller, timeoutMs } = options;
    const payload = encodeForwarded({ caller, request });
    const signal = new CancelController();
    const leaderChanged = this.#leaderChanged;
    const unlisten = whenFired([options.signal, leaderChanged], (reason) => signal.fire(reason));
    try {
      return await proposer.callLeader(payload, {
        signal,
        timeoutMs,
        isLongPoll: isLongPoll(request),
      });
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
      const { code, message } = error;
      const writes =
        request[0] === messageKinds.commands || request[0] === messageKinds.channelSend;
      // The leader has no handler for the request. Its service may still be starting.
      if (code === 'unknown-group' || isUnknownRequestKind(error)) throw notLeader();
      if (leaderChanged.aborted) {
        throw new QuorateError('leader-changed', 'the leader changed during the request', {
          maybeApplied: writes,
          cause: error,
        });
      }
      const isLost =
        code.startsWith('request-timed-out') ||
        code === 'request-canceled' ||
        code === 'server-stopped' ||
        code === 'leader-changed';
      throw writes && isLost
        ? new QuorateError(code, message, { maybeApplied: true, cause: error })
        : error;
    } finally {
      unlisten();
    }
  }

  #space(): number {
    const { housekeeping, machine, member } = this.#init;
    if (housekeeping.hasSpace) return spaceLevels.free;
    if (!machine.model.isFull) housekeeping.raiseAlarm();
    const { quotaBytes } = housekeeping;
    const marginBytes = Math.max(quotaBytes * overdraft.share, overdraft.bytesMin);
    const excessBytes = machine.model.size().usedBytes - quotaBytes;
    if (excessBytes > marginBytes) return spaceLevels.exhausted;
    const isTight = excessBytes > marginBytes / 2 && member.engine.has('output');
    return isTight ? spaceLevels.tight : spaceLevels.full;
  }
}

function notLeader(): QuorateError {
  return new QuorateError('no-leader', 'no leader is ready to serve the store');
}

/**
 * Whether the leader has no handler for the request. Released members report that as
 * `malformed-message` and recognize it only by its text, so it cannot get a code of its own.
 */
function isUnknownRequestKind({ code, message }: QuorateError): boolean {
  return code === 'malformed-message' && message.includes('unknown leader request kind');
}
