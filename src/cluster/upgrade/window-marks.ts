/**
 * Where the start of each rollback window is stored. Older releases must be able to run on it, and
 * must erase it by running: after a rollback from zero, no newer replica is there to notice.
 */
import type { Release } from '../../base/features.ts';
import { upgradeTagOf, withUpgradeTags } from '../../engine/cluster/upgrade-tag.ts';
import type { MemberControl } from '../member/member-control.ts';
import { isRunning } from '../record/record.ts';
import type { RecordKeeper } from '../record/record-keeper.ts';
import { fieldsOf, marksOf } from '../record/upgrade-marks.ts';
import type { WindowFacts } from './window-plan.ts';

type Mark = WindowFacts['mark'];

/** The marks to store, or to erase if undefined. Those of other releases stay as they are. */
export type WantedMarks = readonly { readonly release: Release; readonly mark: Mark }[];

export interface WindowMarks {
  read(release: Release): Mark;
  /** Returns undefined if there is nothing to write, or nowhere yet. */
  write(wanted: WantedMarks): Promise<unknown> | undefined;
}

/** The record outlives the members. */
export function marksInRecord(member: MemberControl, keeper: RecordKeeper): WindowMarks {
  const read = (release: Release): Mark => {
    const { latest } = keeper.records;
    if (latest === undefined || latest.storeId !== keeper.storeId) return undefined;
    return marksOf(latest).find((mark) => mark.release === release);
  };
  return {
    read,
    write(wanted) {
      const changes = wanted
        .map((each) => ({ ...each, seenMs: read(each.release)?.sinceMs }))
        .filter(({ mark, seenMs }) => mark?.sinceMs !== seenMs);
      if (keeper.record === undefined || changes.length === 0) return undefined;
      return keeper.update((found) => {
        const isAsSeen = changes.every(({ release, seenMs }) => read(release)?.sinceMs === seenMs);
        if (!isRunning(found, member.clusterId) || !isAsSeen) return undefined;
        const kept = marksOf(found).filter((mark) =>
          changes.every(({ release }) => release !== mark.release),
        );
        const added = changes.flatMap(({ release, mark }) => (mark ? { ...mark, release } : []));
        return { ...found, ...fieldsOf([...kept, ...added]) };
      });
    },
  };
}

/** Every member gets the tags, because any of them may be replaced. */
export function marksInTags(member: MemberControl): WindowMarks {
  return {
    read(release) {
      const times = member.system.members
        .map(({ tags }) => Number(tags[upgradeTagOf(release)]))
        .filter(Number.isFinite);
      return times.length === 0 ? undefined : { sinceMs: Math.max(...times) };
    },
    write(wanted) {
      if (!member.isSystemCurrent) return undefined;
      const values = wanted.map(
        ({ release, mark }) => [upgradeTagOf(release), mark?.sinceMs?.toString()] as const,
      );
      // A member that has not registered is about to set its own tags.
      const writes = member.system.members
        .filter(({ incarnation }) => incarnation !== undefined)
        .filter(({ tags }) => values.some(([tag, value]) => tags[tag] !== value))
        .map(({ id, tags }) =>
          member.setTags(id, withUpgradeTags(tags, { ...tags, ...Object.fromEntries(values) })),
        );
      return writes.length === 0 ? undefined : Promise.all(writes);
    },
  };
}
