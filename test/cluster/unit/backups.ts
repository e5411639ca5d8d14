/** Minimal backup streams, and archives that hold them. */
import { ByteWriter } from '../../../src/base/binary.ts';
import type { BackupGroupHead } from '../../../src/engine/backup/backup-format.ts';
import { BackupWriter } from '../../../src/engine/backup/backup-writer.ts';
import { writeSnapshot } from '../../../src/member/archive/read-archive.ts';
import type { Rig } from './rig.ts';

/** Like a member's backup, whose last change was made now. By default, of group `g` at index 5. */
export function backupOf({ ports }: Rig, heads: readonly Partial<BackupGroupHead>[] = [{}]) {
  const writer = new BackupWriter(ports.crypto.createSha256());
  const timeMs = ports.clock.wallMs();
  const groups: BackupGroupHead[] = [];
  return {
    groups,
    missing: [] as string[],
    get sha256() {
      return writer.sha256;
    },
    async *[Symbol.asyncIterator]() {
      yield writer.begin({ clusterId: 7, member: 'm1', memberId: 1, timeMs });
      for (const head of heads) {
        groups.push({ name: 'g', id: 1, index: 5, term: 1, source: 'machine', ...head });
        yield writer.group(groups.at(-1)!);
        yield* writer.content('engine', new ByteWriter().number(1).number(timeMs).finish());
        yield* writer.content('chunk', new TextEncoder().encode('confidential'));
        yield writer.groupEnd();
      }
      yield writer.end();
    },
  };
}

/** Adds a snapshot to an archive, with three segments. */
export async function backUp(rig: Rig, id = 'x', keys: readonly string[] = []): Promise<void> {
  await writeSnapshot(rig.archive(id, keys), backupOf(rig));
}

export function corrupt(rig: Rig, prefix: string): void {
  for (const key of rig.keys(prefix)) void rig.memory.put(key, Uint8Array.of(0));
}

export function lose(rig: Rig, prefix: string): void {
  for (const key of rig.keys(prefix)) rig.memory.objects.delete(key);
}
