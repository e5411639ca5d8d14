/**
 * Applies configurations when their entries are applied (thesis chapter 4). This is safe because
 * only one change is pending at a time, a leader proposes none before its term's first commit, and
 * no member campaigns with an unapplied committed change. `change.ts` has the transitions.
 */
import { applyChange, type Membership } from './change.ts';
import type { ConfigurationChange, ConfigurationState } from './configuration.ts';
import type { Core } from './core.ts';
import { NO_MEMBER } from './entry.ts';
import { advanceCommit } from './leader-log.ts';
import { confirmPostponed, replyToConfirmed } from './reads.ts';
import { becomeFollower } from './roles.ts';
import { broadcastAppends, sendAppend } from './sending.ts';

/**
 * Applies a configuration entry for the host.
 * @returns the state machine's new configuration
 * @throws QuorateError `unsafe-change`; the state is unchanged
 */
export function handleChange(core: Core, change: ConfigurationChange): ConfigurationState {
  if (core.replacedMembership !== undefined) {
    // Do not change the live membership: it comes from the snapshot being installed, which already
    // contains this change, and perhaps a later one that reverts it.
    const { replacedMembership } = core;
    core.replacedMembership = applyChange(replacedMembership, change, core.changeContext());
    return core.replacedMembership.configuration;
  }
  rejoinAs(core, applyChange(core.membership, change, core.changeContext()));
  return core.configuration;
}

/** Switches to a new membership. */
export function rejoinAs(core: Core, membership: Membership): void {
  core.membership = membership;
  const leading = core.role === 'leader';
  if (!leading) return;
  if (!core.isVoter(core.id)) {
    if (core.settings.stepDownOnRemoval) becomeFollower(core, core.term, NO_MEMBER);
    return;
  }
  if (advanceCommit(core)) {
    // The new quorum may be smaller, so more entries were committed. Resume reads that waited for
    // that.
    confirmPostponed(core);
    broadcastAppends(core);
  } else {
    for (const progress of membership.progress.values()) {
      if (progress.member !== core.id) sendAppend(core, progress, { evenIfEmpty: false });
    }
  }
  replyToConfirmed(core);
  if (core.transferTarget !== NO_MEMBER && !core.isVoter(core.transferTarget)) {
    core.transferTarget = NO_MEMBER;
  }
}
