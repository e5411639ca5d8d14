/**
 * Proposes commands to the group and requests linearizable reads, with etcd's limits and etcd's
 * errors.
 */

import type { CancelSignal } from '../base/cancel-signal.ts';
import { type ErrorCode, QuorateError } from '../base/errors.ts';
import { isolateShallow, ownFields } from '../base/prototypes.ts';
import type { Group } from '../member/groups/group.ts';
import type { Leadership } from '../member/groups/leadership.ts';
import { consumesSpace } from '../mvcc/check-request.ts';
import type { Clock } from '../ports/clock.ts';
import type { CallOptions } from './api.ts';
import { type Command, encodeCommand } from './command.ts';
import { type KvMachine, memberIdentity } from './machine.ts';

export interface ProposerInit {
  readonly group: Group<KvMachine>;
  readonly clock: Clock;
  readonly electionTimeoutMs: number;
  /** The maximum size of a command. Larger ones are rejected with `request-too-large`. */
  readonly requestBytesMax: number;
}

/** Handles a member's RPC on the leader. */
export type LeaderHandler = (payload: Uint8Array) => Promise<Uint8Array>;

/** The kinds of RPC to the leader, sent as the first byte. Never reuse one: 6 to 8 are retired. */
export const leaderRequestKinds = {
  keepAlive: 0,
  timeToLive: 1,
  isInSync: 2,
  moveLeader: 3,
  store: 4,
  clock: 5,
  channelHandOver: 9,
  readLease: 10,
} as const;

function timedOut(cause: QuorateError): QuorateError {
  return new QuorateError('timeout', cause.message, { cause });
}

/**
 * Errors of proposals that may not have been committed. Any other error comes from the state
 * machine after the commit, or from a check before proposing.
 */
const uncommittedCodes: ReadonlySet<ErrorCode> = new Set([
  'no-leader',
  'leadership-lost',
  'transferring',
  'stale-term',
  'timeout',
  'aborted',
  'connection-lost',
  'unreachable',
  'over-quota',
  'disk-full',
]);

/**
 * As in etcd, proposals get `too-many-requests` if more committed entries than this are unapplied.
 */
const UNAPPLIED_ENTRIES_MAX = 5000;
const PENDING_FEW = 1000;

export class Proposer {
  readonly group: Group<KvMachine>;
  readonly requestTimeoutMs: number;
  readonly electionTimeoutMs: number;
  readonly #clock: Clock;
  readonly #requestBytesMax: number;
  readonly figures = { pending: 0, failed: 0, leaderChanges: 0 };
  #pendingBytes = 0;
  #leader = 0;
  #leaderSinceMs = 0;
  #leadership: Leadership = { role: 'follower', term: 0, leader: 0, isLeader: false };
  #closed = false;
  readonly #stopListening: () => void;
  readonly #handlers = new Map<number, LeaderHandler>();

  constructor({ group, clock, electionTimeoutMs, requestBytesMax }: ProposerInit) {
    this.group = group;
    this.#clock = clock;
    this.electionTimeoutMs = electionTimeoutMs;
    this.requestTimeoutMs = 5000 + 2 * electionTimeoutMs;
    this.#requestBytesMax = requestBytesMax;
    group.onLeaderCall((payload) => this.#handleLeaderCall(payload));
    this.#stopListening = group.onLeadership(({ leader }) => {
      if (leader === this.#leader) return;
      this.#leader = leader;
      this.#leaderSinceMs = clock.monotonicMs();
      if (leader !== 0) this.figures.leaderChanges++;
    });
  }

  /** Whether the service has closed on this member. */
  get closed(): boolean {
    return this.#closed;
  }

  /** The size of this member's proposals that are not applied yet. */
  get pendingBytes(): number {
    return this.#pendingBytes;
  }

  /** The current leadership. Reports no leader once the member has closed. */
  get leadership(): Leadership {
    try {
      this.#leadership = this.group.leadership;
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
      this.#leadership = { ...this.#leadership, role: 'follower', leader: 0, isLeader: false };
    }
    return this.#leadership;
  }

  close(): void {
    this.#closed = true;
    this.#stopListening();
  }

  /**
   * Replicates a command on behalf of a caller.
   * @returns the state machine's result
   * @throws QuorateError the machine's rejection or a replication failure, with etcd's codes
   */
  propose<Value>(
    command: Command,
    options: CallOptions & {
      readonly requiredTerm?: number;
      /** Proposes as the member itself, not on behalf of a caller. */
      readonly asMember?: boolean;
    } = {},
  ): Promise<Value> {
    // Not `async`, which would cost an extra promise and stack frame per write.
    options = ownFields(options);
    const { requiredTerm = 0, asMember = false } = options;
    // The empty name is reserved for members, so such a caller is treated as anonymous.
    const caller = options.caller?.user === '' ? undefined : options.caller;
    let bytes: Uint8Array;
    try {
      bytes = encodeCommand(command, asMember ? memberIdentity : caller);
    } catch (error) {
      return Promise.reject(error);
    }
    // Store commands are exempt, because the store service has its own size limit.
    if (command.type !== 'store' && bytes.length > this.#requestBytesMax) {
      const text = `the request is too large (${bytes.length} bytes)`;
      return Promise.reject(new QuorateError('request-too-large', text));
    }
    const sinceMs = this.#clock.monotonicMs();
    try {
      this.#checkBacklog();
      // Avoids object spread, which would cost more than the rest of this method.
      const { timeoutMs, signal } = this.#waiting(options);
      const makesRoom = freesSpace(command);
      const request =
        signal === undefined
          ? { timeoutMs, requiredTerm, makesRoom }
          : { timeoutMs, requiredTerm, makesRoom, signal };
      const proposal = this.group.propose(bytes, isolateShallow(request));
      this.figures.pending++;
      const { length } = bytes;
      this.#pendingBytes += length;
      return proposal.then(
        (value) => {
          this.#settled(length);
          return value as Value;
        },
        (error) => {
          this.#settled(length);
          this.#countFailure(error);
          throw this.#proposalError(error, sinceMs);
        },
      );
    } catch (error) {
      this.#countFailure(error);
      return Promise.reject(this.#proposalError(error, sinceMs));
    }
  }

  #countFailure(error: unknown): void {
    if (error instanceof QuorateError && uncommittedCodes.has(error.code)) this.figures.failed++;
  }

  /** etcd reports a proposal that never found a leader as an ordinary timeout. */
  #proposalError(error: unknown, sinceMs: number): unknown {
    const isLeaderless = error instanceof QuorateError && error.code === 'no-leader';
    return this.#toEtcdError(isLeaderless ? timedOut(error) : error, sinceMs);
  }

  #settled(bytes: number): void {
    this.figures.pending--;
    this.#pendingBytes -= bytes;
  }

  /** Waits until no snapshot is being installed. */
  async untilComplete(options: CallOptions = {}): Promise<void> {
    const sinceMs = this.#clock.monotonicMs();
    try {
      await this.group.whole(this.#waiting(ownFields(options)));
    } catch (error) {
      throw this.#toEtcdError(error, sinceMs);
    }
  }

  /** Waits until local reads are linearizable, and no snapshot is being installed. */
  async readIndex(options: CallOptions = {}): Promise<void> {
    const sinceMs = this.#clock.monotonicMs();
    try {
      // Like `group.read`, with one promise less for each read.
      const { group } = this;
      const limits = this.#waiting(ownFields(options));
      await group.readIndex(limits);
      for (let whole = group.whole(limits); whole !== undefined; whole = group.whole(limits))
        await whole;
    } catch (error) {
      throw this.#toEtcdError(error, sinceMs);
    }
  }

  /** Registers the handler for one kind of RPC to the leader; the kind is the first byte. */
  onLeaderCall(request: number, answer: LeaderHandler): void {
    this.#handlers.set(request, answer);
  }

  async #handleLeaderCall(payload: Uint8Array): Promise<Uint8Array> {
    const answer = this.#handlers.get(payload[0] ?? 255);
    if (answer !== undefined) return await answer(payload);
    // Other members match this text: see `isUnknownRequestKind` in `store/store-router.ts`.
    throw new QuorateError('malformed-message', `unknown leader request kind ${payload[0]}`);
  }

  /** Sends an RPC to the leader, bypassing the log. Also works on the leader itself. */
  async callLeader(
    payload: Uint8Array,
    options: CallOptions & { readonly isLongPoll?: boolean } = {},
  ): Promise<Uint8Array> {
    const sinceMs = this.#clock.monotonicMs();
    try {
      const own = ownFields(options);
      if (own.isLongPoll) return await this.group.pollLeader(payload, this.#waiting(own));
      return await this.group.callLeader(payload, this.#waiting(own));
    } catch (error) {
      throw this.#toEtcdError(error, sinceMs);
    }
  }

  /** Takes the result of `ownFields`, so that a call checks `Object.prototype` only once. */
  #waiting({ signal, timeoutMs }: CallOptions): { timeoutMs: number; signal?: CancelSignal } {
    const limit = Math.min(timeoutMs ?? this.requestTimeoutMs, this.requestTimeoutMs);
    return isolateShallow(
      signal === undefined ? { timeoutMs: limit } : { timeoutMs: limit, signal },
    );
  }

  #checkBacklog(): void {
    // Check the apply backlog only when many proposals are in flight: `status()` costs more than
    // one.
    if (this.figures.pending < PENDING_FEW) return;
    const { commit, applied } = this.group.status();
    if (commit - applied <= UNAPPLIED_ENTRIES_MAX) return;
    throw new QuorateError(
      'too-many-requests',
      `the member is overloaded: ${commit - applied} entries are waiting to be applied`,
    );
  }

  #toEtcdError(error: unknown, sinceMs: number): unknown {
    if (!(error instanceof QuorateError)) return error;
    const code = this.#codeFor(error.code, sinceMs);
    if (code === error.code) return error;
    const { maybeApplied, details } = error;
    return new QuorateError(code, error.message, { maybeApplied, details, cause: error });
  }

  #codeFor(code: ErrorCode, sinceMs: number): ErrorCode {
    switch (code) {
      case 'timeout':
        return this.#timedOut(sinceMs);
      case 'connection-lost':
      case 'unreachable':
        return 'request-timed-out-connection-lost';
      case 'aborted':
        return 'request-canceled';
      case 'closing':
      case 'member-failed':
      case 'removed-member':
      case 'removed':
        return 'server-stopped';
      case 'leadership-lost':
      case 'transferring':
      case 'stale-term':
        return 'leader-changed';
      case 'entry-too-large':
        return 'request-too-large';
      case 'over-quota':
      case 'too-many-calls':
        return 'too-many-requests';
      case 'disk-full':
        return 'no-space';
      default:
        return code;
    }
  }

  /** Like etcd, uses a separate code for a timeout that coincided with a leader failover. */
  #timedOut(sinceMs: number): ErrorCode {
    if (this.#leader === 0) return 'request-timed-out';
    const lostMs = this.#leaderSinceMs - 2 * this.electionTimeoutMs;
    const fell = sinceMs > lostMs && sinceMs < this.#leaderSinceMs;
    return fell ? 'request-timed-out-leader-failure' : 'request-timed-out';
  }
}

/** Whether a command must be allowed on a full disk, because space could not be freed otherwise. */
function freesSpace(command: Command): boolean {
  switch (command.type) {
    case 'txn':
      return !consumesSpace(command);
    // A store batch may hold deletes and completions. Its other commands are rejected when applied.
    case 'store':
    case 'delete-range':
    case 'compact':
    case 'lease-revoke':
    case 'alarm':
      return true;
    default:
      return false;
  }
}
