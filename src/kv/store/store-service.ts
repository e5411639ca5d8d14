/**
 * Serves the store's native requests from a state machine. It adds the cluster time to commands
 * and, on the leader, logs a tick when a timer is due. Members and `memoryStore` share it.
 */

import { releaseOf } from '../../base/behaviours.ts';
import { QuorateError } from '../../base/errors.ts';
import { featuresOf, latestRelease, minimumLevel, type Release } from '../../base/features.ts';
import { hasCode } from '../../base/has-code.ts';
import { latin1Bytes } from '../../base/latin1.ts';
import { lowLevelError } from '../../base/minimum-level.ts';
import { withAdditions, withoutAdditions } from '../../base/prototypes.ts';
import type { Cancel } from '../../ports/callbacks.ts';
import { type Clock, timerDelayMsMax } from '../../ports/clock.ts';
import type { Logger } from '../../ports/logger.ts';
import { Lane } from '../../ports/scheduler.ts';
import { sleep } from '../../ports/sleep.ts';
import { isKeySlot } from '../../primitives/cache-keys.ts';
import { keysCheckedBy } from '../../primitives/keys.ts';
import type { AppliedBatch } from '../../primitives/native/batch-runner.ts';
import { spaceLevels } from '../../primitives/native/machine-view.ts';
import {
  callShape,
  commandsShape,
  decodeMessage,
  encodeResponse,
  messageKinds,
  queriesShape,
  type Status,
  tooLarge,
  type WireCall,
} from '../../primitives/native/protocol.ts';
import { ruleFor } from '../../primitives/native/rule-table.ts';
import type { StoreCommand } from '../../primitives/native/store-machine.ts';
import { listItems } from '../../primitives/queue/inspect.ts';
import type { CallOptions } from '../api.ts';
import type { KvMachine } from '../machine.ts';
import { ClusterClock } from './cluster-clock.ts';
import { DropLog } from './drop-log.ts';
import { ExpiredReads } from './expired-reads.ts';
import { LongPolls, type Poll } from './long-polls.ts';
import { cacheKeysWrittenBy } from './read-leases/cache-writes.ts';
import { addAgain, WaitSessions } from './wait-sessions.ts';

/** The replication below the service. */
export interface StoreHost {
  readonly machine: KvMachine;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly requestBytesMax: number;
  /** The minimum interval between ticks, and the maximum while a timer is due soon. */
  readonly tickMs: { readonly min: number; readonly max: number };
  isLeader(): boolean;
  /** Whether the downtime before this process's start has been counted. */
  isTimeKnown(): boolean;
  /** Called after each log entry, once the store has switched to native commands. */
  advanced(): void;
  /** Whether every member supports a release. */
  supports(release: Release): boolean;
  /** Whether some member is known to lack a release. */
  isRuledOut(release: Release): boolean;
  /** One of `spaceLevels`. */
  space(): number;
  quotaBytes(): number;
  /** Says that the store is nearly full. */
  warning?(): string | undefined;
  propose(command: StoreCommand, options: CallOptions): Promise<AppliedBatch | undefined>;
  /** Resolves when local reads are linearizable. */
  readIndex(options: CallOptions): Promise<void>;
  /** Resolves when no read lease hides what these calls have written. Undefined if none does. */
  outlastLeases?(calls: readonly WireCall[]): Promise<void> | undefined;
}

const noBatch = new Uint8Array(0);
/** The router reads these fields, which must not come from the host's additions to `Object.prototype`. */
const noOptions: CallOptions = { caller: undefined, signal: undefined, timeoutMs: undefined };
/** The maximum interval between ticks if all timers are distant, such as retention timers. */
const distantTickMs = 60_000;
const retryMs = 250;
/**
 * A cluster gets its level a moment after the first election, so a status request waits for that. A
 * slow member of a new cluster can delay the latest level, for which the first call waits until
 * `afterStartMs` after the start. The wait must end well within the timeout of a first call.
 */
const featureWait = { times: 60, eachMs: 25, afterStartMs: 4_000 };

const isListing = (call: WireCall): boolean => call[0] === listItems.name;

const checkedKeys = (calls: readonly WireCall[]) =>
  withoutAdditions(() => calls.flatMap((call) => keysCheckedBy(call[0], call[1])));

export class StoreService {
  readonly expiredReads: ExpiredReads;
  readonly #host: StoreHost;
  readonly #time: ClusterClock;
  readonly #polls: LongPolls;
  readonly #sessions: WaitSessions;
  readonly #listings: Lane;
  readonly #waitMsMax: number;
  readonly #startedMs: number;
  readonly #stopListening: () => void;
  #loggedMs: number | undefined;
  /** The revision before this leader's first command. It has applied all earlier entries by then. */
  #ledSinceRevision: number | undefined;
  /** `atMs` is monotonic time, because cluster time jumps when downtime is counted. */
  #tick: { readonly atMs: number; readonly cancel: Cancel } | 'running' | undefined;
  #closed = false;

  constructor(host: StoreHost) {
    const { machine, clock, logger } = host;
    this.#host = host;
    this.#startedMs = clock.monotonicMs();
    this.#time = new ClusterClock(clock);
    this.expiredReads = new ExpiredReads({
      machine,
      clock,
      // A tick can be due a fraction of a millisecond later, which a manual clock may never reach.
      nowMs: () => Math.max(this.#time.nowMs - 1, this.#loggedMs ?? 0),
      isTimeKnown: () => host.isTimeKnown(),
      canExpire: () => this.#hasKeyTimers,
      propose: (command, options) => host.propose(command, options),
      readIndex: (options) => host.readIndex(options),
      checkReadable: () => this.#checkReadable(),
    });
    this.#listings = new Lane(clock);
    this.#polls = new LongPolls(clock);
    this.#waitMsMax = Math.min(host.tickMs.max, timerDelayMsMax);
    this.#sessions = new WaitSessions(clock, this.#waitMsMax);
    machine.store.onBug = (err) =>
      logger.error({ err }, 'a store operation failed unexpectedly; please report this bug');
    const drops = new DropLog(clock, logger);
    machine.store.onDrop = (drop) => {
      if (host.isLeader()) drops.add(drop);
    };
    machine.store.hasPolls = () => !this.#polls.isEmpty;
    machine.store.onApplied = (notified) => {
      for (const channel of notified) this.#polls.notify(channel);
      this.#advance();
      this.expiredReads.applied();
    };
    this.#stopListening = machine.onReplaced(() => this.#advance());
    this.#advance();
  }

  /** Queries are served by any member, and everything else by the leader. */
  async handle(request: Uint8Array, options: CallOptions): Promise<Uint8Array> {
    switch (request[0]) {
      case messageKinds.commands:
        return await this.#execute(request, options);
      case messageKinds.queries:
        return await this.#query(request, options);
      case messageKinds.poll:
        return this.#poll(request, options);
      case messageKinds.waits:
        return this.#wait(request, options);
      case messageKinds.status:
        return this.#status('activate', options);
      case messageKinds.finalize:
        return this.#status('finalize', options);
      default:
        throw new QuorateError('malformed-message', `unknown store request kind ${request[0]}`);
    }
  }

  get nowMs(): number {
    return this.#time.nowMs;
  }

  /** Moves cluster time forward by the downtime of the whole cluster. */
  async resume(nowMs: number): Promise<void> {
    const space = this.#host.space();
    const command = { type: 'store', action: 'resume', nowMs, space, batch: noBatch } as const;
    await this.#host.propose(command, noOptions);
  }

  /** Logs the cluster time, although no timer is due. */
  async tick(): Promise<void> {
    await this.#propose('tick', noOptions);
  }

  /** Logs that read leases are in use, so that every later leader waits for them. */
  async logReadLeases(): Promise<void> {
    await this.#propose('read-leases', noOptions);
  }

  leadershipChanged(): void {
    this.#ledSinceRevision = undefined;
    this.#endWaits();
    this.#advance();
  }

  close(): void {
    this.#closed = true;
    this.#stopListening();
    this.#endWaits();
    if (typeof this.#tick === 'object') this.#tick.cancel();
  }

  async #execute(batch: Uint8Array, options: CallOptions): Promise<Uint8Array> {
    const { machine } = this.#host;
    machine.rules.checkUser(options.caller);
    if (batch.length > this.#host.requestBytesMax)
      throw tooLarge(batch.length, this.#host.requestBytesMax);
    // Native commands are off; the client may have seen them on a cluster that was since replaced.
    if (machine.store.format === undefined) return encodeResponse({ nowMs: 0, finalized: false });
    this.#ledSinceRevision ??= machine.model.revision;
    // Without that behaviour, the rules take an expired key that is still stored for a live one.
    if (!this.#hasKeyTimers && machine.store.expired.mayExist(machine.store.format.nowMs)) {
      const { calls } = withoutAdditions(() => decodeMessage(batch, commandsShape).header);
      await this.expiredReads.beforeKeys(checkedKeys(calls), options);
    }
    let applied: AppliedBatch | undefined;
    try {
      applied = await this.#propose('commands', options, batch);
    } catch (error) {
      throw this.#batchError(error, batch);
    }
    this.#checkReadable(true);
    const response = machine.store.respond(applied, this.#time.nowMs);
    return this.#host.outlastLeases?.(applied?.calls ?? [])?.then(() => response) ?? response;
  }

  /** After `no-space`, a cache's client checks only the slot's shared counter, and would leave a value in place. */
  #batchError(error: unknown, batch: Uint8Array): unknown {
    if (!hasCode(error, 'no-space') || !this.#host.supports(releaseOf('cache-keys'))) return error;
    const { calls } = withoutAdditions(() => decodeMessage(batch, commandsShape).header);
    if (!calls.flatMap(cacheKeysWrittenBy).some(isKeySlot)) return error;
    return new QuorateError('too-many-requests', (error as Error).message, { cause: error });
  }

  get #hasKeyTimers(): boolean {
    return this.#host.supports(releaseOf('key-timers'));
  }

  async #query(request: Uint8Array, options: CallOptions): Promise<Uint8Array> {
    const { calls } = decodeMessage(request, queriesShape).header;
    await this.#host.readIndex(options);
    if (this.expiredReads.mayWait) await this.expiredReads.beforeKeys(checkedKeys(calls), options);
    if (!calls.some(isListing)) return this.read(calls, options.caller);
    return await this.#listings.run(() => {
      if (options.signal?.aborted === true)
        throw new QuorateError('request-canceled', 'the request was aborted by the caller');
      return this.read(calls, options.caller);
    });
  }

  /** Runs queries on the current state. The caller must have confirmed that it is recent enough. */
  read(calls: readonly WireCall[], caller: CallOptions['caller']): Uint8Array {
    const { store } = this.#host.machine;
    this.#checkReadable();
    if (store.format === undefined) return encodeResponse({ nowMs: 0, finalized: false });
    const { nowMs } = this.#time;
    const { results, blobs } = store.query(calls, caller, nowMs);
    return encodeResponse({ nowMs, results }, blobs);
  }

  async #poll(request: Uint8Array, { caller, signal }: CallOptions): Promise<Uint8Array> {
    const { calls, waitMs = 0 } = decodeMessage(request, queriesShape).header;
    const poll = this.#pollOf(calls.length === 1 ? calls[0] : undefined, caller, () => true);
    const response = await this.#polls.wait(poll, Math.min(waitMs, this.#waitMsMax), signal);
    return response ?? encodeResponse({ nowMs: this.#time.nowMs, results: [[null, 0, 0]] });
  }

  #wait(request: Uint8Array, { caller, signal }: CallOptions): Promise<Uint8Array> {
    const { machine } = this.#host;
    this.#checkReadable();
    machine.rules.checkUser(caller);
    return this.#sessions.handle(request, {
      // Include the auth revision, so that new access rules start a new session and recheck every
      // wait.
      identity: caller === undefined ? '' : `${caller.revision}/${caller.user}`,
      signal,
      openSource: () => ({
        start: (call, sink) => this.#polls.add(this.#pollOf(call, caller, sink.hasCapacity), sink),
        position: () => {
          this.#polls.wake();
          return this.#time.nowMs;
        },
      }),
    });
  }

  #pollOf(call: unknown, caller: CallOptions['caller'], hasCapacity: () => boolean): Poll {
    const rule = callShape(call) ? withoutAdditions(() => ruleFor(call, true)) : undefined;
    if (!callShape(call) || rule?.channel === undefined) {
      throw new QuorateError('malformed-message', 'a long poll needs one query that can wait');
    }
    const { store } = this.#host.machine;
    return {
      channel: rule.channel(call[1]),
      wakesOne: rule.wakesOne === true,
      check: () => {
        if (!hasCapacity()) return addAgain;
        this.#checkReadable();
        if (store.format === undefined) return encodeResponse({ nowMs: 0, finalized: false });
        const { nowMs } = this.#time;
        const { results, blobs } = store.query([call], caller, nowMs);
        const isEmpty = Array.isArray(results[0]) && results[0]![0] === null;
        return isEmpty ? undefined : encodeResponse({ nowMs, results }, blobs);
      },
    };
  }

  #endWaits(): void {
    this.#polls.endRequests();
    this.#sessions.endAll();
  }

  async #status(action: 'activate' | 'finalize', options: CallOptions): Promise<Uint8Array> {
    const host = this.#host;
    const { store, rules } = host.machine;
    await host.readIndex(options);
    this.#checkReadable();
    rules.checkUser(options.caller);
    await this.#awaitLevel();
    if (store.format === undefined && (action === 'finalize' || store.isUnused)) {
      await this.#propose(action, options);
      this.#checkReadable();
    }
    const { format } = store;
    const status: Status = {
      mode: format === undefined ? 'finalizable' : 'native',
      nowMs: this.#time.nowMs,
      clockSinceRevision: this.#ledSinceRevision ?? host.machine.model.revision,
      requestBytesMax: host.requestBytesMax,
      features: featuresOf((release) => host.supports(release)),
      warning: host.warning?.(),
      migrating: format?.migrating !== undefined,
      alarm:
        host.machine.model.alarms[0]?.alarm ??
        (host.space() === spaceLevels.free ? undefined : 'no-space'),
    };
    return encodeResponse(status);
  }

  /** @throws QuorateError `no-leader` below the minimum level, so that the caller's calls go on waiting */
  async #awaitLevel(): Promise<void> {
    const host = this.#host;
    const isLow = (): boolean => !host.supports(minimumLevel);
    for (let left = featureWait.times; (left > 0 && isLow()) || this.#expectsLatest; left--) {
      await sleep(host.clock, featureWait.eachMs);
      this.#checkReadable();
    }
    if (isLow()) throw new QuorateError('no-leader', lowLevelError().message);
  }

  get #expectsLatest(): boolean {
    const host = this.#host;
    const { store } = host.machine;
    if (store.format !== undefined || !store.isUnused || host.supports(latestRelease)) return false;
    const isStarting = host.clock.monotonicMs() - this.#startedMs < featureWait.afterStartMs;
    return isStarting && !host.isRuledOut(latestRelease);
  }

  #propose(action: StoreCommand['action'], options: CallOptions, batch: Uint8Array = noBatch) {
    const { nowMs } = this.#time;
    return this.#host.propose(
      { type: 'store', action, nowMs, space: this.#host.space(), batch },
      options,
    );
  }

  #checkReadable(maybeApplied = false): void {
    if (this.#closed)
      throw new QuorateError('server-stopped', 'the member is shutting down', { maybeApplied });
    if (this.#host.machine.isComplete) return;
    throw new QuorateError('leader-changed', 'the member is installing a snapshot', {
      maybeApplied,
    });
  }

  /** Follows the logged time and, on the leader, schedules the next tick. */
  #advance(): void {
    const { machine, tickMs } = this.#host;
    const format = this.#closed || !machine.isComplete ? undefined : machine.store.format;
    if (format === undefined) return;
    const isLeader = this.#host.isLeader();
    if (format.nowMs !== this.#loggedMs) this.#time.observe(format.nowMs, isLeader);
    this.#loggedMs = format.nowMs;
    this.#host.advanced();
    if (!isLeader || this.#tick === 'running') return;
    const isSettled = format.migrating === undefined && this.#unloggedQuota() === undefined;
    const dueMs = isSettled ? machine.store.nextTimerMs : 0;
    if (dueMs === undefined) return;
    // Tick regularly, which bounds how much cluster time a restart of the whole cluster can lose.
    const leftMs = dueMs - format.nowMs;
    const regularMs = Math.max(tickMs.max, Math.min(Math.floor(leftMs / 100), distantTickMs));
    // If the last entry left overdue timers or a migration, the next tick follows at once.
    const pauseMs = leftMs < 0 ? 0 : Math.max(leftMs, tickMs.min);
    const atMs = format.nowMs + Math.min(pauseMs, regularMs);
    if (this.#tick !== undefined && this.#tick.atMs <= this.#time.monotonicAt(atMs)) return;
    withAdditions(() => this.#scheduleTick(atMs));
  }

  /** This leader's quota, if the rules use one and have another. */
  #unloggedQuota(): number | undefined {
    const logged = this.#host.machine.store.quotaBytes;
    if (logged === undefined || !this.#host.supports(releaseOf('kept-ids'))) return undefined;
    const own = Math.min(this.#host.quotaBytes(), Number.MAX_SAFE_INTEGER);
    return own === logged ? undefined : own;
  }

  #scheduleTick(atMs: number): void {
    const { clock } = this.#host;
    const delayMs = atMs - this.#time.nowMs;
    if (typeof this.#tick === 'object') this.#tick.cancel();
    // The timer rechecks instead of ticking: under load, commands advance the time and no tick is
    // needed.
    const cancel = clock.after(Math.min(Math.max(0, delayMs), timerDelayMsMax), () => {
      this.#tick = undefined;
      if (delayMs > 0) this.#advance();
      else void this.#logTick();
    });
    this.#tick = { atMs: this.#time.monotonicAt(atMs), cancel };
  }

  async #logTick(): Promise<void> {
    this.#tick = 'running';
    try {
      const quota = this.#unloggedQuota();
      if (quota === undefined) await this.#propose('tick', noOptions);
      else await this.#propose('quota', noOptions, latin1Bytes(String(quota)));
    } catch (err) {
      this.#host.logger.debug({ err }, 'could not log cluster time; retrying');
      await sleep(this.#host.clock, retryMs);
    }
    this.#tick = undefined;
    this.#advance();
  }
}
