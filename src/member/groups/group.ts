/** One replicated machine, as the application on this member sees it. */

import { QuorateError } from '../../base/errors.ts';
import { checkBytes, checkListener, type NamesOf, readOptions } from '../../base/known-options.ts';
import type { Engine } from '../../engine/engine.ts';
import type { Event } from '../../engine/event.ts';
import type { SessionMark } from '../../engine/group/envelope.ts';
import type { Machine } from '../../engine/group/machine.ts';
import type { GroupId } from '../../engine/ids.ts';
import type { Cancel } from '../../ports/callbacks.ts';
import { whenResolved } from '../../ports/when-resolved.ts';
import type { MemberId } from '../../raft/entry.ts';
import type { Status } from '../../raft/status.ts';
import {
  Backup,
  type BackupOptions,
  type Backups,
  type BackupTaking,
  backupOptionNames,
} from '../backup/backups.ts';
import { memberIdIn } from '../cluster/member-lookup.ts';
import type { RequestInfo, RequestKind } from '../request-watch.ts';
import {
  type RequestOptions,
  type Requests,
  requestOptionNames,
  requestOptionsOf,
} from '../requests.ts';
import type { Jobs } from './jobs.ts';
import type { Leadership } from './leadership.ts';
import { runLeading } from './leading.ts';
import { sessionOf } from './session-of.ts';

/** Options of `propose()` and of typed commands. */
export interface ProposeOptions extends RequestOptions {
  /**
   * Rejects the command with `stale-term` unless it is appended in this term. A leader can pass its
   * own term to fence its writes. Default: any term.
   */
  readonly requiredTerm?: number;
  /**
   * Deduplicates the command across retries and members: a retry returns the original result.
   * `client` identifies the caller in at most 256 bytes, and `sequence` numbers its commands from
   * 1. Default: none on a member; a remote client uses its own session.
   */
  readonly session?: SessionMark;
  /**
   * Deduplicates a single command, like a one-command `session` named by this key. Default: none.
   * In a typed machine, each command has its own keys, and another input throws `invalid-input`.
   */
  readonly idempotencyKey?: string;
  /**
   * Marks a command that frees space, such as a deletion. It may use the member's disk reserve
   * while other commands are rejected with `disk-full`. Default false.
   */
  readonly makesRoom?: boolean;
}

export const proposeOptionNames: NamesOf<ProposeOptions> = {
  ...requestOptionNames,
  requiredTerm: 'number',
  session: { client: 'id', sequence: 'number' },
  idempotencyKey: 'id',
  makesRoom: 'boolean',
};

/** The argument of a {@link Group.lead} job. */
export interface Leading {
  /** Fires when leadership is lost, or is about to be. */
  readonly signal: AbortSignal;
  /** The leader's term. It only increases, so external systems can use it as a fencing token. */
  readonly term: number;
  /** Like `Group.propose`, but rejects with `stale-term` once the term has ended. */
  propose(command: Uint8Array, options?: ProposeOptions): Promise<unknown>;
}

/** What a group needs of the member that it is part of. */
export interface GroupHost {
  readonly requests: Requests;
  /** @throws QuorateError `closing` */
  readonly engine: Engine;
  readonly defaultTimeoutMs: number;
  /** The shortest time without a leader after which another may be elected. */
  readonly electionTimeoutMs: number;
  /** Whether the member is shutting down and accepts no more requests. */
  readonly isClosing: boolean;
  /** Settles when the member has stopped. */
  readonly closed: Promise<QuorateError | null>;
  after(delayMs: number, callback: () => void): Cancel;
  nowMs(): number;
  /** The wall clock in whole ms. */
  wallMs(): number;
  dispatch(event: Event): void;
  readonly backups: Backups;
  readonly jobs: Jobs;
}

/** Reported when this member has no replica of the group, or is closing. */
const noLeadership: Leadership = { role: 'follower', leader: 0, term: 0, isLeader: false };

/** Handles `callLeader()` requests on the group's leader. */
export type LeaderHandler = (payload: Uint8Array) => Uint8Array | Promise<Uint8Array>;

/**
 * The local replica of a Raft group: proposals, reads and leadership. Created by `Member.group`.
 */
export class Group<State extends Machine = Machine> {
  readonly id: GroupId;
  readonly name: string;
  /** The local state machine. Direct reads see only what this member has applied. */
  readonly machine: State;
  readonly #host: GroupHost;
  readonly #listeners = new Set<(leadership: Leadership) => void>();
  #leaderHandler: LeaderHandler | undefined;
  #settleDeleted: (error: QuorateError) => void = () => {};
  /** Resolves when the member stops, or with `group-deleted` when the group is deleted. */
  readonly ended: Promise<QuorateError | null>;
  /** Cancels the request with this id (ticket). All requests share this one function. */
  readonly #cancel = (ticket: number): void => {
    this.#host.dispatch({ type: 'cancel', group: this.id, ticket });
  };

  constructor(init: { id: GroupId; name: string; machine: State; host: GroupHost }) {
    this.id = init.id;
    this.name = init.name;
    this.machine = init.machine;
    this.#host = init.host;
    this.ended = new Promise((resolve) => {
      const stopListening = whenResolved(init.host.closed, resolve);
      this.#settleDeleted = (error) => {
        stopListening();
        resolve(error);
      };
    });
  }

  /**
   * Replicates and applies a command. It can be called on any member, which forwards the command to
   * the leader and returns the result of its own state machine.
   *
   * @returns the result, once the command is durable on a quorum and applied locally
   * @throws QuorateError the state machine's rejection; `timeout`, `aborted` or `closing`, with
   *   `maybeApplied` if the command may still take effect; `no-leader`, `leadership-lost`,
   *   `over-quota`, `disk-full`, `stale-term` or `entry-too-large` if it had no effect;
   *   `session-expired` if a retry arrives after the original result was discarded
   */
  propose(command: Uint8Array, options: ProposeOptions = {}): Promise<unknown> {
    const { id: group } = this;
    checkBytes('a command', command);
    options = readOptions(options, proposeOptionNames);
    const { requiredTerm = 0, makesRoom } = options;
    const session = sessionOf(options);
    const info = this.#requestInfo('propose');
    const deadlineMs = this.#deadlineMs(options, info);
    const timeMs = this.#host.wallMs();
    return this.#request(options, info, (ticket) => {
      this.#host.dispatch({
        type: 'propose',
        group,
        ticket,
        command,
        timeMs,
        requiredTerm,
        session,
        makesRoom,
        deadlineMs,
      });
    });
  }

  /**
   * Waits until this member has applied every write acknowledged before the call, so that a
   * subsequent read is linearizable.
   *
   * @returns an applied index that covers those writes
   * @throws QuorateError `timeout`, `aborted`, `closing`, `over-quota`
   */
  readIndex(options: RequestOptions = {}): Promise<number> {
    options = readOptions(options, requestOptionNames);
    const { id: group } = this;
    const info = this.#requestInfo('read');
    const deadlineMs = this.#deadlineMs(options, info);
    return this.#request(options, info, (ticket) => {
      this.#host.dispatch({ type: 'read', group, ticket, deadlineMs });
    });
  }

  /**
   * Performs a linearizable read. Runs `query` in the same turn in which {@link readIndex}
   * completes, so no command is applied in between.
   */
  async read<Value>(
    query: (machine: State) => Value,
    options: RequestOptions = {},
  ): Promise<Value> {
    await this.readIndex(options);
    // A snapshot install may have begun meanwhile. Its state is at least as recent, so wait for it.
    for (let whole = this.whole(options); whole !== undefined; whole = this.whole(options)) {
      await whole;
    }
    return query(this.machine);
  }

  /**
   * Checks whether a local read is safe now. While a snapshot is being installed, or a typed machine
   * replays its log, returns a promise that resolves when the state is complete.
   * @hidden
   */
  whole(options: RequestOptions = {}): Promise<unknown> | undefined {
    const { engine } = this.#host;
    return engine.isInstalling(this.id) || engine.replica(this.id)?.isReplaying === true
      ? this.applied(0, requestOptionsOf(options))
      : undefined;
  }

  /** This member's current view of the group's leadership. */
  get leadership(): Leadership {
    const replica = this.#host.engine.replica(this.id);
    if (replica === undefined) return noLeadership;
    const { role, leader, term } = replica.raft.core;
    return { role, leader, term, isLeader: role === 'leader' };
  }

  /** Calls `listener` now and on every leadership change. Returns a function that unsubscribes. */
  onLeadership(listener: (leadership: Leadership) => void): () => void {
    checkListener(listener);
    this.#listeners.add(listener);
    listener(this.leadership);
    return () => this.#listeners.delete(listener);
  }

  /**
   * Runs `job` whenever a quorum has confirmed this member as leader, until the job finishes during
   * leadership. Proposals made through the job's argument are fenced: once another member leads,
   * every replica rejects them with `stale-term`, however late they arrive.
   *
   * The signal fires when leadership is lost. In a partition it fires half the minimum election
   * timeout before another member can be elected. It is best effort, because a paused process can
   * miss it. For effects that must not happen twice, use fenced proposals or pass the term as a
   * fencing token to the external system.
   *
   * The job must return or throw after its signal fires. Once it has, it runs again when this
   * member regains leadership. The signal also fires on `close()`, which waits for the job.
   *
   * @returns the job's result, once it finishes during leadership
   * @throws the error that the job throws during leadership; QuorateError `aborted` if
   *   `options.signal` fired, `closing`, `group-deleted`
   */
  lead<Value>(
    job: (leading: Leading) => Value | Promise<Value>,
    options: { readonly signal?: AbortSignal } = {},
  ): Promise<Value> {
    const run = (term: number, signal: AbortSignal): Value | Promise<Value> =>
      job({
        signal,
        term,
        propose: (command, more) => this.propose(command, { ...more, requiredTerm: term }),
      });
    return this.runLeading(run, options);
  }

  /** Like {@link lead}, but passes the term. Used by subclasses. */
  protected async runLeading<Value>(
    run: (term: number, signal: AbortSignal) => Value | Promise<Value>,
    options: { readonly signal?: AbortSignal },
  ): Promise<Value> {
    options = readOptions(options, { signal: 'signal' });
    const group = this;
    const host = this.#host;
    const leadHost = {
      get leadership(): Leadership {
        return host.isClosing ? noLeadership : group.leadership;
      },
      onLeadership: (listener: (leadership: Leadership) => void) => this.onLeadership(listener),
      confirm: (timeoutMs: number) => this.readIndex({ timeoutMs }),
      electionTimeoutMs: host.electionTimeoutMs,
      nowMs: () => host.nowMs(),
      after: (delayMs: number, callback: () => void) => host.after(delayMs, callback),
      closed: this.ended,
      jobs: host.jobs,
    };
    return runLeading(leadHost, run, options.signal);
  }

  /** Calls the leader's {@link onLeaderCall} handler, bypassing the log. */
  callLeader(payload: Uint8Array, options: RequestOptions = {}): Promise<Uint8Array> {
    checkBytes('a query', payload);
    return this.#callLeader(
      payload,
      readOptions(options, requestOptionNames),
      this.#requestInfo('call-leader'),
    );
  }

  /** Like {@link callLeader}, but never measured or logged as slow. @internal */
  pollLeader(payload: Uint8Array, options: RequestOptions): Promise<Uint8Array> {
    return this.#callLeader(payload, options, {
      ...this.#requestInfo('call-leader'),
      isLongPoll: true,
    });
  }

  #callLeader(
    payload: Uint8Array,
    options: RequestOptions,
    info: RequestInfo,
  ): Promise<Uint8Array> {
    const { id: group } = this;
    const deadlineMs = this.#deadlineMs(options, info);
    return this.#request(options, info, (ticket) => {
      this.#host.dispatch({ type: 'call-leader', group, ticket, payload, deadlineMs });
    });
  }

  /** Sets the handler for {@link callLeader} requests while this member is leader. */
  onLeaderCall(handler: LeaderHandler): void {
    checkListener(handler);
    this.#leaderHandler = handler;
  }

  /**
   * Transfers leadership to another voter, by default the most up-to-date one.
   * @returns the new leader
   * @throws QuorateError `not-a-voter`, `no-leader`, `timeout`
   */
  transferLeadership(
    member: MemberId | string = 0,
    options: RequestOptions = {},
  ): Promise<MemberId> {
    options = readOptions(options, requestOptionNames);
    const { id: group } = this;
    const info = this.#requestInfo('transfer-leadership');
    const deadlineMs = this.#deadlineMs(options, info);
    return this.#request(options, info, (ticket) => {
      const target = memberIdIn(this.#host, member);
      this.#host.dispatch({ type: 'transfer-leadership', group, ticket, target, deadlineMs });
    });
  }

  /**
   * Set if this replica has diverged from the others and therefore rejects the group's requests.
   */
  get quarantine(): QuorateError | undefined {
    return this.#host.engine.replica(this.id)?.diverged;
  }

  /**
   * Waits until this member has applied an index, without contacting other members.
   * @returns the applied index, which is at least `index`
   * @throws QuorateError `timeout`, `aborted`, `closing`, `over-quota`, `replica-diverged`
   */
  applied(index: number, options: RequestOptions = {}): Promise<number> {
    options = readOptions(options, requestOptionNames);
    const { id: group } = this;
    const deadlineMs = this.#host.nowMs() + (options.timeoutMs ?? this.#host.defaultTimeoutMs);
    return this.#host.requests.ask(
      options,
      (ticket) => {
        this.#host.dispatch({ type: 'await-applied', group, ticket, index, deadlineMs });
      },
      this.#cancel,
    );
  }

  /**
   * Backs up the group's state, sessions and time at one applied index. It works on any member and
   * does not block commands. Consume it with `for await` or `backupFile(path).write(…)`.
   *
   * @returns the stream, once the state is captured; its index is `groups[0].index`
   * @throws QuorateError as {@link readIndex}; `replica-diverged`, `group-deleted`
   */
  async backup(options: BackupOptions = {}): Promise<Backup> {
    options = readOptions(options, backupOptionNames);
    const { backups } = this.#host;
    return new Backup(backups, { first: await backups.iterate(this.taking(options)) });
  }

  /** Called by the member to include this group in a backup. @hidden */
  taking(options: BackupOptions): BackupTaking {
    const { consistency = 'linearizable', at = 0 } = options;
    const ready = async (): Promise<void> => {
      if (consistency === 'linearizable') await this.readIndex(requestOptionsOf(options));
      await this.whole(options);
      await this.applied(at, requestOptionsOf(options));
    };
    return { group: this.id, name: this.name, ready };
  }

  status(): Status {
    const replica = this.#host.engine.replica(this.id);
    if (replica === undefined) throw new QuorateError('group-deleted', `${this.name} was deleted`);
    return replica.raft.status();
  }

  /** Called by the member when the group's leadership changes. */
  leadershipChanged(leadership: Leadership): void {
    for (const listener of this.#listeners) listener(leadership);
  }

  /** Called by the member when the group is deleted. */
  deleted(error: QuorateError): void {
    this.#settleDeleted(error);
    this.#listeners.clear();
  }

  /** Called by the member for an incoming {@link callLeader} request. */
  async answerLeaderCall(payload: Uint8Array): Promise<Uint8Array> {
    if (this.#leaderHandler === undefined) {
      throw new QuorateError(
        'unknown-group',
        `group ${this.name} has no handler for leader calls on this member`,
      );
    }
    return this.#leaderHandler(payload);
  }

  #requestInfo(kind: RequestKind): RequestInfo {
    return { kind, group: this.id, beganMs: this.#host.nowMs() };
  }

  #deadlineMs({ timeoutMs }: RequestOptions, { beganMs }: RequestInfo): number {
    return beganMs + (timeoutMs ?? this.#host.defaultTimeoutMs);
  }

  #request<Value>(
    options: RequestOptions,
    info: RequestInfo,
    begin: (ticket: number) => void,
  ): Promise<Value> {
    return this.#host.requests.ask(options, begin, this.#cancel, info);
  }
}
