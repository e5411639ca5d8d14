/** Validates proposals and admits them to the log. */
import { QuorateError } from '../base/errors.ts';
import { isJoint } from './change.ts';
import type { ConfigurationChange } from './configuration.ts';
import type { Core } from './core.ts';
import { emptyBytes, NO_MEMBER, type Proposal, payloadBytes } from './entry.ts';
import { appendAsLeader } from './leader-log.ts';
import { broadcastAppends } from './sending.ts';
import { decodeChange } from './wire/change.ts';

/** The result of proposals that the leader appended. */
export interface Proposed {
  /** The term and the index of the first entry; the others follow it. */
  readonly term: number;
  readonly index: number;
  /** Rejected configuration changes. Each was replaced with an empty entry. */
  readonly refusals: readonly Refusal[];
}

/**
 * A rejected configuration change: the index of the empty entry that replaced it, and the error.
 */
export interface Refusal {
  readonly index: number;
  readonly reason: string;
}

/**
 * Appends proposals or forwards them to the leader.
 *
 * @returns their log position, or undefined if they were forwarded
 * @throws QuorateError `no-leader`, `forwarding-disabled` (with `leader` in details), `removed`,
 * `transferring`, `stale-term`, `over-quota`; nothing is appended
 */
export function propose(
  core: Core,
  entries: readonly Proposal[],
  requiredTerm: number,
): Proposed | undefined {
  if (core.role === 'leader') return appendProposals(core, entries, requiredTerm);
  const { leader, id } = core;
  if (leader === NO_MEMBER) {
    throw new QuorateError('no-leader', `no leader is known in term ${core.term}`);
  }
  if (core.settings.disableProposalForwarding) {
    throw new QuorateError(
      'forwarding-disabled',
      `this member is not the leader; member ${leader} is`,
      {
        details: { leader },
      },
    );
  }
  core.send({ type: 'forward', from: id, to: leader, term: 0, entries, requiredTerm });
  return undefined;
}

function appendProposals(core: Core, entries: readonly Proposal[], requiredTerm: number): Proposed {
  checkLeaderTakes(core, entries, requiredTerm);
  const first = core.log.lastIndex() + 1;
  const refusals: Refusal[] = [];
  let taken = entries;
  for (let i = 0; i < entries.length; i++) {
    const { type, data } = entries[i]!;
    if (type !== 'configuration') continue;
    const reason = whyUnsafe(core, decodeChange(data));
    if (reason === undefined || core.settings.disableChangeValidation) {
      core.pendingChangeIndex = first + i;
    } else {
      refusals.push({ index: first + i, reason });
      taken = taken.with(i, { type: 'normal', data: emptyBytes });
    }
  }
  appendAsLeader(core, taken);
  broadcastAppends(core);
  return { term: core.term, index: first, refusals };
}

function checkLeaderTakes(core: Core, entries: readonly Proposal[], requiredTerm: number): void {
  const { term, transferTarget, uncommittedBytes, settings } = core;
  if (core.progressOf(core.id) === undefined) {
    throw new QuorateError('removed', 'this leader is no longer part of its group');
  }
  if (transferTarget !== NO_MEMBER) {
    throw new QuorateError(
      'transferring',
      `leadership is being transferred to member ${transferTarget}`,
      {
        details: { leader: transferTarget },
      },
    );
  }
  if (requiredTerm !== 0 && requiredTerm !== term) {
    throw new QuorateError(
      'stale-term',
      `term ${requiredTerm} is required, but the current term is ${term}`,
      {
        details: { requiredTerm, term },
      },
    );
  }
  // Always admit the first proposal and empty ones, so the quota cannot block all progress.
  const bytes = payloadBytes(entries);
  if (
    bytes > 0 &&
    uncommittedBytes > 0 &&
    uncommittedBytes + bytes > settings.uncommittedBytesMax
  ) {
    throw new QuorateError('over-quota', `too much uncommitted data (${uncommittedBytes} bytes)`, {
      details: { uncommittedBytes, uncommittedBytesMax: settings.uncommittedBytesMax },
    });
  }
}

/**
 * Why a configuration change is not allowed now, if it is not: only one may be pending, and a joint
 * configuration must be left before the next (thesis §4.3).
 */
function whyUnsafe(core: Core, change: ConfigurationChange): string | undefined {
  const { pendingChangeIndex, log } = core;
  // Until an entry of this term commits, an earlier leader's change may still commit, and the
  // quorums of two consecutive changes may not intersect. A sole voter cannot have had such a
  // leader.
  if (!core.committedInTerm && !core.isOnlyVoter) {
    return `no entry of term ${core.term} is committed yet`;
  }
  if (pendingChangeIndex > log.applied) {
    return `a configuration change may be pending up to index ${pendingChangeIndex}; the applied index is ${log.applied}`;
  }
  const joint = isJoint(core.configuration);
  const leaves = change.steps.length === 0;
  if (joint && !leaves) return 'the joint configuration must be left first';
  if (!joint && leaves) return 'there is no joint configuration to leave';
  return undefined;
}
