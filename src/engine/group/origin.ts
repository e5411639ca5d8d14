/** Every group starts with a snapshot at index 1 that holds its initial configuration. */
import { emptyConfiguration } from '../../raft/configuration.ts';
import { emptyBytes, type MemberId, NO_MEMBER, type Position } from '../../raft/entry.ts';
import type { GroupLog } from '../log/group-log.ts';
import type { MemberLog } from '../log/member-log.ts';

/** The position at which every group starts: nothing applied, under its initial configuration. */
export const origin: Position = { term: 1, index: 1 };

/** Whether this is a group's initial snapshot, whose state is inline in the message or empty. */
export function isBeginning({ index }: Position): boolean {
  return index === origin.index;
}

/**
 * Starts a group at the {@link origin}, with `state` as the machine's initial state. A member that
 * already has a log keeps it, and records the initial snapshot only if the log still starts there.
 */
export function beginAtOrigin(
  log: MemberLog,
  group: GroupLog,
  voters: readonly MemberId[],
  state: Uint8Array = emptyBytes,
): void {
  const configuration = { ...emptyConfiguration, voters };
  if (group.lastIndex() === 0) {
    // A corrupt log may have lost everything except its term and vote.
    const { term, vote } = group.hardState;
    const later = term > origin.term;
    const hardState = {
      term: later ? term : origin.term,
      vote: later ? vote : NO_MEMBER,
      commit: origin.index,
    };
    log.append({ group: group.id, entries: [], snapshot: origin, hardState });
  }
  if (group.firstIndex() > origin.index + 1) return;
  group.setConfiguration(configuration);
  group.setSnapshot({ ...origin, configuration, data: state });
}
