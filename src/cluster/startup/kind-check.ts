/**
 * A cluster holds either a store or an application's state machines. A replica of the other kind would
 * add its groups to it, so it is rejected before it joins or claims.
 */
import { QuorateError } from '../../base/errors.ts';
import type { BackupGroupHead } from '../../engine/backup/backup-format.ts';
import { wrongKindError } from '../../engine/errors.ts';
import { kvStorePath } from '../../member/groups/group-stores.ts';
import type { Disk } from '../../ports/disk.ts';
import type { Verdict } from '../messages.ts';

export type Kind = NonNullable<Verdict['kind']>;

const storeGroup = 'kv';

/** @throws QuorateError `wrong-cluster` */
export function checkKind(own: Kind, found: Kind | undefined): void {
  if (found !== undefined && found !== own) throw wrongKindError(found);
}

/** Undefined if the backup does not show it, as when it has no groups. */
export function kindOfBackup(groups: readonly BackupGroupHead[]): Kind | undefined {
  const named = groups.find(({ name }) => name === storeGroup);
  if (named === undefined) return groups.length > 0 ? 'machines' : undefined;
  const kind = named.machine?.kind ?? named.store;
  return kind === undefined ? undefined : kind === 'kv' ? 'store' : 'machines';
}

/** A store finds out that its directory has machines when it opens its group. */
export function kindOfDirectory(disk: Disk): Promise<Kind | undefined> {
  return new Promise((resolve, reject) => {
    disk.stat(kvStorePath(storeGroup), (found) => {
      if (!(found instanceof QuorateError)) resolve('store');
      else if (found.code === 'file-not-found') resolve(undefined);
      else reject(found);
    });
  });
}
