/**
 * Snapshot installation (§7): a follower receives a state instead of the entries that produced it.
 */

import { acceptUpTo } from './appends.ts';
import { restoreMembership } from './change.ts';
import type { Core } from './core.ts';
import type { MemberId, Snapshot } from './entry.ts';
import { rejoinAs } from './membership.ts';
import type { InstallSnapshot } from './message.ts';

/** Handles a snapshot on a follower. */
export function handleSnapshot(core: Core, { from, snapshot }: InstallSnapshot): void {
  const restored = restore(core, snapshot);
  acceptUpTo(core, from, restored ? core.log.lastIndex() : core.log.committed);
}

/**
 * Returns whether the host must install the snapshot in place of the log and state. Its
 * configuration need not include this member: the entry that adds it may come later, and until then
 * it follows as a non-voter.
 */
function restore(core: Core, snapshot: Snapshot): boolean {
  const { log } = core;
  if (snapshot.index <= log.committed) return false;
  // If the log has the snapshot's last entry, it has all earlier ones too, so keep the log.
  if (log.matches(snapshot)) {
    log.commitTo(snapshot.index);
    return false;
  }
  log.restore(snapshot);
  core.replacedMembership ??= core.membership;
  rejoinAs(core, restoreMembership(snapshot.configuration, core.changeContext()));
  return true;
}

/** Handles the host's report on whether a snapshot was delivered. */
export function handleSnapshotReport(core: Core, member: MemberId, failed: boolean): void {
  const progress = core.progressOf(member);
  if (core.role !== 'leader' || progress?.state !== 'snapshot') return;
  // After a failure, probe from the match index instead of the snapshot index.
  if (failed) progress.pendingSnapshot = 0;
  progress.becomeProbe();
  // Appends resume with the member's response to the snapshot or the next heartbeat.
  progress.appendsPaused = true;
}
