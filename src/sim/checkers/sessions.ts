/**
 * Checks that engine state (time and sessions) is equal on replicas at the same applied index.
 * Clients would notice a lost session only by retrying an old command.
 */
import { crc32c } from '../../base/crc32c.ts';
import type { Replica } from '../../engine/group/replica.ts';
import type { Findings } from './findings.ts';

/** Compares the replicas of each group that have the same applied index. */
export function compareSessions(
  findings: Findings,
  members: readonly { readonly name: string; readonly replicas: Iterable<Replica> }[],
): void {
  const known = new Map<string, { readonly name: string; readonly summary: string }>();
  for (const { name, replicas } of members) {
    for (const { id, appliedIndex, state, isInstalling } of replicas) {
      if (isInstalling) continue;
      const position = `group ${id} at entry ${appliedIndex}`;
      const { sessions, timeMs } = state;
      const hash = [...{ [Symbol.iterator]: () => state.encode() }].reduce(
        (sum, bytes) => (Math.imul(sum, 31) + crc32c(bytes)) | 0,
        0,
      );
      const summary = `${sessions.size} sessions of ${sessions.bytes} bytes, hash ${hash}, time ${timeMs}`;
      const other = known.get(position);
      if (other === undefined) known.set(position, { name, summary });
      else if (other.summary !== summary) {
        const message = `${position}: ${other.name} has ${other.summary}, and ${name} ${summary}`;
        findings.report('sessions-differ', message);
      }
    }
  }
}
