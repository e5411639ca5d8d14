/**
 * Transfers leadership away from a member whose disk or event loop stalls. Its view of its peers is
 * stale after a stall, so it keeps trying for an election timeout.
 */
import { NO_MEMBER } from '../../raft/entry.ts';
import type { Context } from '../context.ts';
import { handOver } from '../group/transfers.ts';
import type { GroupId } from '../ids.ts';

/** How late the event loop is, and how long the oldest append has waited for the disk. */
export interface Lateness {
  readonly lateMs: number;
  readonly diskStalledMs: number;
}

/** The maximum number of groups listed in one log message. */
const namedGroupsMax = 10;

export class StallWatch {
  readonly #context: Context;
  readonly #electionTimeoutMs: number;
  /** The latest stall. It stays set for an election timeout. */
  #stalled: { readonly info: Lateness; readonly untilMs: number } | undefined;

  constructor(context: Context) {
    this.#context = context;
    const { tickMs, electionTicks } = context.settings;
    this.#electionTimeoutMs = tickMs * electionTicks;
  }

  /** Whether this member stalled recently. If so, it should not be given leadership either. */
  get hasStalled(): boolean {
    return this.#stalled !== undefined;
  }

  /** Detects a stall, and transfers this member's leadership away after one. */
  tick({ lateMs, diskStalledMs }: Lateness): void {
    const { nowMs, replicas, peers } = this.#context;
    if (Math.max(lateMs, diskStalledMs) >= this.#electionTimeoutMs) {
      const info = { lateMs: Math.round(lateMs), diskStalledMs: Math.round(diskStalledMs) };
      this.#stalled = { info, untilMs: nowMs + this.#electionTimeoutMs };
    }
    if (this.#stalled === undefined) return;
    const { info, untilMs } = this.#stalled;
    if (nowMs > untilMs) this.#stalled = undefined;
    const groups: GroupId[] = [];
    for (const replica of replicas.values()) {
      const isLeading = replica.role === 'leader' && replica.raft.core.transferTarget === NO_MEMBER;
      if (isLeading && handOver(replica, peers)) groups.push(replica.id);
    }
    if (groups.length === 0) return;
    const given = { ...info, groupCount: groups.length, groups: groups.slice(0, namedGroupsMax) };
    this.#context.logLine('warn', given, 'this member is stalled; transferring leadership');
  }
}
