/**
 * Keeps the groups alive that a self-managing member's application does not open, as when a release adds
 * or drops one. Such a group gets a passive replica, which votes and stores the log and the snapshots
 * that it is sent, but has no machine. It therefore never compacts its log, and leads only while no
 * voter runs the machine. If the application opens the group after all, the passive replica retires,
 * and the real one starts from the same files, as after a restart.
 */
import type { QuorateError } from '../../base/errors.ts';
import type { Appends } from '../appends.ts';
import type { Context } from '../context.ts';
import type { Replica } from '../group/replica.ts';
import { bestSuccessor } from '../group/transfers.ts';
import type { Abstentions } from '../guards/abstentions.ts';
import type { GroupId } from '../ids.ts';
import type { GroupRecord, SystemMachine } from './system-machine.ts';

export interface PassiveParts {
  readonly system: SystemMachine;
  readonly appends: Appends;
  readonly abstentions: Abstentions;
  /** Whether the application is opening the group. */
  isOpening(group: GroupId): boolean;
  load(record: GroupRecord, then: (error: QuorateError | null) => void): void;
  forget(replica: Replica): void;
}

/** Applications usually open a new group on all members at once, which then needs no passive replica. */
const graceMs = 500;
const retryMs = 1_000;

export class PassiveGroups {
  readonly #context: Context;
  readonly #parts: PassiveParts;
  /** The groups from this id on get a passive replica. */
  #firstId = Number.POSITIVE_INFINITY;
  /** When each group without a replica is loaded. Never, while that is in progress. */
  #dueMs = new Map<GroupId, number>();
  readonly #failures = new Map<GroupId, QuorateError>();
  /** When a leader that retires stops waiting for a successor. */
  readonly #retiresMs = new WeakMap<Replica, number>();
  #handsOverMs = 0;

  constructor(context: Context, parts: PassiveParts) {
    this.#context = context;
    this.#parts = parts;
  }

  /** Starts with the groups that are created from now on. */
  hostNew(): void {
    this.#firstId = Math.min(this.#firstId, this.#parts.system.state.nextGroupId);
  }

  /** The application has opened its groups, so all others are omitted. */
  hostAll(): void {
    if (this.hostsAll) return;
    this.#firstId = 0;
    this.#loadDue(0);
  }

  get hostsAll(): boolean {
    return this.#firstId === 0;
  }

  /** Why the group has no passive replica, if loading one has failed. */
  failure(group: GroupId): QuorateError | undefined {
    return this.#context.replicas.has(group) ? undefined : this.#failures.get(group);
  }

  /** Makes way for the application's machine. Returns whether that is done; if not, call it again. */
  retire(group: GroupId): boolean {
    const { replicas, nowMs, peers } = this.#context;
    if (this.#dueMs.get(group) === Number.POSITIVE_INFINITY) return false;
    const replica = replicas.get(group);
    if (replica?.isPassive !== true) return true;
    if (!this.#retiresMs.has(replica)) {
      // The first call may come while replicas are being processed. The others come with a tick.
      this.#retiresMs.set(replica, nowMs + graceMs);
      return false;
    }
    // Followers would otherwise wait for an election timeout.
    const mayWait = replica.role === 'leader' && nowMs < this.#retiresMs.get(replica)!;
    if (mayWait && this.#handOver(replica, (id) => peers.isUp(id))) return false;
    replica.isHeld = true;
    replica.isFrozen = true;
    // The next replica takes everything in the log for durable.
    if (replica.isInstalling || this.#parts.appends.isWaiting(replica)) return false;
    this.#parts.forget(replica);
    return true;
  }

  tick(): void {
    if (this.#firstId === Number.POSITIVE_INFINITY) return;
    const { replicas, nowMs, peers } = this.#context;
    const { abstentions, system } = this.#parts;
    if (this.#dueMs.size > 0 || replicas.size <= system.state.groups.length) this.#loadDue(graceMs);
    if (nowMs < this.#handsOverMs) return;
    this.#handsOverMs = nowMs + graceMs;
    for (const replica of replicas.values()) {
      if (!replica.isPassive) continue;
      // The application may have given up opening the group, which is then loaded again.
      if (this.#retiresMs.has(replica)) this.retire(replica.id);
      else if (replica.role === 'leader')
        this.#handOver(replica, (id) => peers.isUp(id) && !abstentions.has(id, replica.id));
    }
  }

  /** Returns whether a suitable voter exists. */
  #handOver(replica: Replica, suits: (member: number) => boolean): boolean {
    // A voter that is no longer assigned would pass the leadership back.
    const assigned = this.#parts.system.roles?.voters;
    const isUp = (id: number): boolean => suits(id) && assigned?.includes(id) !== false;
    const target = bestSuccessor(replica.raft.status(), { isUp });
    if (target !== undefined) replica.step({ type: 'transfer-leadership', target });
    return target !== undefined;
  }

  #loadDue(delayMs: number): void {
    const { replicas, nowMs } = this.#context;
    const { system, isOpening } = this.#parts;
    const missing = system.state.groups.filter(
      ({ id }) => id >= this.#firstId && !replicas.has(id) && !isOpening(id),
    );
    this.#dueMs = new Map(missing.map(({ id }) => [id, this.#dueMs.get(id) ?? nowMs + delayMs]));
    for (const record of missing) if (this.#dueMs.get(record.id)! <= nowMs) this.#load(record);
  }

  #load(record: GroupRecord): void {
    const { id } = record;
    this.#dueMs.set(id, Number.POSITIVE_INFINITY);
    this.#parts.load(record, (error) => {
      if (error !== null) {
        this.#failures.set(id, error);
        this.#dueMs.set(id, this.#context.nowMs + retryMs);
        return;
      }
      this.#failures.delete(id);
      this.#dueMs.delete(id);
      const text = `this member stores group ${record.name}, which its application has not opened`;
      this.#context.logLine('info', { group: id }, text);
    });
  }
}
