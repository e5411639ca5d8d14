/**
 * Tracks whether this member reaches a quorum, and which members are missing. A lost quorum is
 * logged once and reported in request errors. Unreachable voters are reported earlier, while they
 * can still be removed.
 */

import type { QuorateError } from '../../base/errors.ts';
import { type MemberId, NO_MEMBER } from '../../raft/entry.ts';
import { isMajority, majority } from '../../raft/quorum.ts';
import type { Context } from '../context.ts';
import type { Replica } from '../group/replica.ts';
import type { SystemMachine } from './system-machine.ts';

/**
 * How long a voter is unreachable before a warning. Long enough for a restarting member to return.
 */
const GONE_AFTER_MS = 30_000;
/** How long the quorum is lost before a warning. Long enough for a broken link to reconnect. */
const WARN_AFTER_MS = 4000;

export class Majority {
  readonly #context: Context;
  readonly #system: SystemMachine;
  /** When the quorum was lost; undefined while there is one. */
  #lostMs: number | undefined;
  #hasWarned = false;
  /** The names in the last warning about unreachable voters. */
  #gone = '';

  constructor(context: Context, system: SystemMachine) {
    this.#context = context;
    this.#system = system;
  }

  /** The system group's unreachable voters, each with its name, address and last error. */
  get missing(): readonly string[] {
    return this.#missingIn(this.#context.system);
  }

  /** Why a group cannot commit, as an error message suffix; empty if no cause is known. */
  obstacle(replica: Replica): string {
    if (replica.leader !== NO_MEMBER) return '';
    const missing = this.#missingIn(replica);
    if (missing.length === 0) return ': the group has no leader';
    return `: the group has no leader, and there is no connection to ${missing.join(', ')}`;
  }

  /** Logs when the quorum is lost or restored. */
  tick(): void {
    const { nowMs, system } = this.#context;
    const { voters, votersOutgoing } = system.configuration;
    if (this.#reaches(voters) && this.#reaches(votersOutgoing)) {
      if (this.#hasWarned)
        this.#context.logLine(
          'info',
          {},
          'quorum restored: a majority of the members is reachable again',
        );
      this.#lostMs = undefined;
      this.#hasWarned = false;
      this.#checkFaultTolerance();
      return;
    }
    this.#lostMs ??= nowMs;
    if (this.#hasWarned || nowMs - this.#lostMs < WARN_AFTER_MS) return;
    this.#hasWarned = true;
    const { missing } = this;
    const text = `quorum lost, so writes cannot be committed: there is no connection to ${missing.join(', ')}`;
    this.#context.logLine('warn', { missing }, text);
  }

  /** Warns if one more failure would lose the quorum. Only the system group's leader logs this. */
  #checkFaultTolerance(): void {
    const { peers, system } = this.#context;
    const { voters } = system.configuration;
    const away = voters.filter((id) => !this.#isReached(id));
    const isNear = voters.length - away.length <= majority(voters.length);
    const gone = away.filter((id) => peers.silentMs(id) >= GONE_AFTER_MS);
    const names = gone.map((id) => this.#system.member(id)?.name ?? `member ${id}`).join(', ');
    const reported = isNear && system.role === 'leader' ? names : '';
    const isNews = reported !== '' && reported !== this.#gone;
    this.#gone = reported;
    if (!isNews) return;
    const text =
      `the cluster has ${voters.length} voters, and ${names} cannot be reached: one more ` +
      'failure would lose the quorum. Remove members that are permanently gone';
    this.#context.logLine('warn', { gone }, text);
  }

  #reaches(voters: readonly MemberId[]): boolean {
    return voters.length === 0 || isMajority(voters, (id) => this.#isReached(id));
  }

  #isReached(id: MemberId): boolean {
    return id === this.#context.self || this.#context.peers.isUp(id);
  }

  #missingIn({ configuration: { voters, votersOutgoing } }: Replica): readonly string[] {
    const missing = new Set([...voters, ...votersOutgoing].filter((id) => !this.#isReached(id)));
    if (missing.size === 0) return [];
    const errors = new Map(this.#context.peers.status().map((each) => [each.peer, each.lastError]));
    return [...missing].map((id) => {
      const known = this.#system.member(id) ?? this.#system.formerMember(id);
      const description =
        known === undefined ? `member ${id}` : `${known.name} at ${known.address}`;
      return `${description} (${whyAway(errors.get(id))})`;
    });
  }
}

function whyAway(error: QuorateError | undefined): string {
  if (error === undefined) return 'no response yet';
  return error.code === 'connection-refused' ? 'connection refused' : error.message;
}
