/**
 * How members find each other without configured addresses. This is the interface that a member needs;
 * a gossip agent, or anything else, provides it. Discovery only finds and reports members: who votes is
 * decided by the cluster's own log.
 */

import type { Cancel } from '../../ports/callbacks.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Logger } from '../../ports/logger.ts';
import type { MemberInfo } from './member-info.ts';

/** A source of member addresses and liveness information. */
export interface Discovery {
  /** Advertises this member's address. */
  announce(self: { readonly name: string; readonly address: string }): void;
  /** Returns the `host:port` addresses of other members that appear to be alive. */
  addresses(): readonly string[];
  /** Returns the names of previously seen members that appear to be down. */
  gone(): readonly string[];
}

/** How to handle a member that has been unreachable for a long time. */
export interface DeadMemberPolicy {
  /** How long a member must be unreachable to be considered dead. Default 10 minutes. */
  readonly afterMs?: number;
  /**
   * Called on the leader once for each dead member. Return `remove` to remove it from the cluster
   * permanently. Default: only log a warning.
   */
  readonly decide?: (member: MemberInfo, goneMs: number) => 'keep' | 'remove';
}

const AFTER_MS = 600_000;
const POLL_EVERY_MS = 1000;

/** What {@link DeadMemberWatch} needs from the member. */
export interface WatchInit {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly discovery: Discovery;
  readonly policy: DeadMemberPolicy;
  readonly members: () => readonly MemberInfo[];
  /**
   * Whether this member leads the internal group that manages membership. Only that leader acts.
   */
  readonly leads: () => boolean;
  readonly remove: (member: MemberInfo) => Promise<void>;
}

interface Gone {
  readonly sinceMs: number;
  /** What is left to do: report it, remove it, or nothing. */
  next: 'report' | 'remove' | 'nothing';
}

/** Detects members that have been unreachable for a long time. */
export class DeadMemberWatch {
  readonly #init: WatchInit;
  /** The members that appear to be down, by name. */
  readonly #gone = new Map<string, Gone>();
  #cancel: Cancel = () => {};

  constructor(init: WatchInit) {
    this.#init = init;
    this.#later();
  }

  stop(): void {
    this.#cancel();
  }

  #later(): void {
    this.#cancel = this.#init.clock.after(POLL_EVERY_MS, () => {
      this.#check();
      this.#later();
    });
  }

  #check(): void {
    const { clock, discovery, policy, members, leads } = this.#init;
    const nowMs = clock.monotonicMs();
    const gone = new Set(discovery.gone());
    for (const name of this.#gone.keys()) if (!gone.has(name)) this.#gone.delete(name);
    for (const name of gone) {
      const known: Gone = this.#gone.get(name) ?? { sinceMs: nowMs, next: 'report' };
      this.#gone.set(name, known);
      const goneMs = nowMs - known.sinceMs;
      if (known.next === 'nothing' || goneMs < (policy.afterMs ?? AFTER_MS) || !leads()) continue;
      const member = members().find((each) => each.name === name);
      if (member === undefined) continue;
      const isDecided = known.next === 'remove';
      known.next = 'nothing';
      if (isDecided || this.#report(member, goneMs) === 'remove') this.#remove(member, known);
    }
  }

  #report(member: MemberInfo, goneMs: number): 'keep' | 'remove' {
    const { logger, policy } = this.#init;
    const { id, name } = member;
    logger.warn(
      { id, name, goneMs: Math.round(goneMs) },
      'a member has been unreachable for a long time',
    );
    return policy.decide?.(member, goneMs) ?? 'keep';
  }

  /** Removes a dead member. Retries while this member leads and the dead one stays unreachable. */
  #remove(member: MemberInfo, known: Gone): void {
    const { logger, remove } = this.#init;
    const { id, name } = member;
    remove(member).catch((err: unknown) => {
      known.next = 'remove';
      logger.warn({ id, name, err }, 'a dead member could not be removed yet');
    });
  }
}
