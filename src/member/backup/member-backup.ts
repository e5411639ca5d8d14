/** A backup of a whole member: all its groups, one after the other. */
import { QuorateError } from '../../base/errors.ts';
import type { Engine } from '../../engine/engine.ts';
import type { MemberGroups } from '../groups/member-groups.ts';
import { Backup, type BackupOptions, type Backups } from './backups.ts';

/** @throws QuorateError `unknown-group` if a requested group is not open on this member */
export function backupOf(
  engine: Engine,
  options: BackupOptions & { readonly groups?: readonly string[] },
  of: { readonly backups: Backups; readonly groups: MemberGroups },
  isWholeLog = false,
): Backup {
  const records = engine.system.state.groups;
  const names = options.groups ?? records.map(({ name }) => name);
  const missing: string[] = [];
  const takings = names.flatMap((name) => {
    const record = records.find((each) => each.name === name);
    const group = record === undefined ? undefined : of.groups.get(record.id);
    if (group !== undefined) return [{ ...group.taking(options), isWholeLog }];
    if (record !== undefined && engine.replica(record.id)?.isPassive === true)
      return [{ ...of.groups.passiveTaking(record, options), isWholeLog }];
    if (options.groups !== undefined) {
      throw new QuorateError('unknown-group', `group ${name} is not open on this member`);
    }
    missing.push(name);
    return [];
  });
  return new Backup(of.backups, { takings, missing });
}
