/**
 * Where the start of the rollback window is stored. The previous release must be able to run on it, and
 * must erase it by running: after a rollback from zero, no newer replica is there to notice.
 */
import { latestRelease as release } from '../../base/features.ts';
import { upgradeTag, withUpgradeTag } from '../../engine/cluster/upgrade-tag.ts';
import type { MemberControl } from '../member/member-control.ts';
import { isRunning } from '../record/record.ts';
import type { RecordKeeper } from '../record/record-keeper.ts';
import type { WindowFacts } from './window-plan.ts';

type Mark = WindowFacts['mark'];

export interface WindowMarks {
  read(): Mark;
  /** Returns undefined if there is nothing to write, or nowhere yet. */
  write(mark: Mark): Promise<unknown> | undefined;
}

/** The record outlives the members. */
export function marksInRecord(member: MemberControl, keeper: RecordKeeper): WindowMarks {
  const read = (): Mark => {
    const { upgrade, storeId } = keeper.records.latest ?? {};
    return upgrade?.release === release && storeId === keeper.storeId ? upgrade : undefined;
  };
  return {
    read,
    write(mark) {
      const seen = read();
      if (keeper.record === undefined || seen?.sinceMs === mark?.sinceMs) return undefined;
      const upgrade = mark && { ...mark, release };
      return keeper.update((found) =>
        isRunning(found, member.clusterId) && read()?.sinceMs === seen?.sinceMs
          ? { ...found, upgrade }
          : undefined,
      );
    },
  };
}

/** Every member gets the tag, because any of them may be replaced. */
export function marksInTags(member: MemberControl): WindowMarks {
  return {
    read() {
      const times = member.system.members
        .map(({ tags }) => Number(tags[upgradeTag]))
        .filter(Number.isFinite);
      return times.length === 0 ? undefined : { sinceMs: Math.max(...times) };
    },
    write(mark) {
      if (!member.isSystemCurrent) return undefined;
      const value = mark?.sinceMs?.toString();
      // A member that has not registered is about to set its own tags.
      const writes = member.system.members
        .filter(({ tags, incarnation }) => incarnation !== undefined && tags[upgradeTag] !== value)
        .map(({ id, tags }) => member.setTags(id, withUpgradeTag(tags, value)));
      return writes.length === 0 ? undefined : Promise.all(writes);
    },
  };
}
