/** Handles the host's completion reports: entries durable, snapshot installed, entries applied. */
import { QuorateError } from '../base/errors.ts';
import type { Core } from './core.ts';
import { emptyBytes, entriesBytes, payloadBytes } from './entry.ts';
import type { Appended, Applied } from './input.ts';
import { propose } from './proposals.ts';

/**
 * Handles a durable append task. A task from an earlier term confirms no entries: the same indexes
 * may since have been overwritten and restored, with those writes still in flight.
 */
export function handleAppended(core: Core, { term, last, snapshotIndex }: Appended): void {
  if (last !== undefined && term === core.term) core.log.unstable.markStable(last);
  // A snapshot holds only committed state, so it is valid in any term.
  if (snapshotIndex > 0) {
    core.log.unstable.markSnapshotStable(snapshotIndex);
    if (!core.log.installing) core.replacedMembership = undefined;
    appliedTo(core, snapshotIndex, 0);
  }
}

export function handleApplied(core: Core, { entries }: Applied): void {
  const last = entries[entries.length - 1];
  if (last === undefined) return;
  appliedTo(core, last.index, entriesBytes(entries));
  // Clamp at zero: the count may have been too low at the start of the term.
  core.uncommittedBytes = Math.max(0, core.uncommittedBytes - payloadBytes(entries));
}

function appliedTo(core: Core, index: number, bytes: number): void {
  core.log.markApplied(Math.max(index, core.log.applied), bytes);
  leaveJointIfDue(core);
}

/**
 * Proposes leaving a joint configuration if `autoLeave` is set. It is retried after each apply and
 * each election timeout, so a leadership transfer only delays it.
 */
export function leaveJointIfDue(core: Core): void {
  if (core.role !== 'leader' || !core.configuration.autoLeave || !core.committedInTerm) return;
  if (core.log.applied < core.pendingChangeIndex) return;
  try {
    propose(core, [{ type: 'configuration', data: emptyBytes }], 0);
  } catch (error) {
    if (!(error instanceof QuorateError)) throw error;
  }
}
