/** Writes an in-memory cluster as the backup of an embedded member. */
import { BackupWriter } from '../../../engine/backup/backup-writer.ts';
import { origin } from '../../../engine/group/origin.ts';
import { GroupState } from '../../../engine/group/state.ts';
import type { Sha256 } from '../../../ports/crypto.ts';
import type { MemoryCluster } from './memory-cluster.ts';

export function memoryBackup({ machine, clock }: MemoryCluster, sum: Sha256): Uint8Array[] {
  const writer = new BackupWriter(sum);
  // Start above the initial log index, because a restore treats a group at that index as empty.
  const index = origin.index + 1 + machine.appliedIndex;
  const chunks = [
    writer.begin({
      clusterId: 1,
      member: 'memory',
      memberId: 1,
      timeMs: Math.floor(clock.wallMs()),
    }),
    writer.group({
      name: 'kv',
      id: 1,
      index,
      term: 1,
      source: 'machine',
      machine: machine.facts(),
    }),
  ];
  for (const [kind, parts] of [
    ['engine', new GroupState().encode()],
    ['chunk', machine.snapshot()],
  ] as const)
    for (let part = parts.next(); !part.done; part = parts.next())
      chunks.push(...writer.content(kind, part.value));
  return [...chunks, writer.groupEnd(), writer.end()];
}
