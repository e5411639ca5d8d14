/**
 * How the record stores the progress of upgrades, one mark per release. A mark counts only if the
 * record's last writer knew its release, so an older release erases it just by running.
 */
import { windowedReleases } from '../../base/features.ts';

/** The progress of an upgrade to a release that has a rollback window. */
export interface UpgradeMark {
  readonly release: string;
  /** When the last older replica left, in Unix milliseconds. Absent once the window has ended. */
  readonly sinceMs?: number | undefined;
  /** Whether an older release must not even read the sealed record. */
  readonly barsOlder?: boolean | undefined;
}

export interface UpgradeFields {
  /** The mark of release 0.6, which keeps whatever it finds here valid. */
  readonly upgrade?: UpgradeMark | undefined;
  /** The write that `upgrade` belongs to. Older releases copy it, which makes it lag. */
  readonly upgradeSerial?: number | undefined;
  /** The marks of later releases, each with the write that it belongs to. */
  readonly laterUpgrades?: readonly (UpgradeMark & { readonly serial?: number })[] | undefined;
}

export function marksOf({ upgrade, laterUpgrades = [] }: UpgradeFields): readonly UpgradeMark[] {
  return upgrade === undefined ? laterUpgrades : [upgrade, ...laterUpgrades];
}

/** The fields that hold exactly these marks. */
export function fieldsOf(marks: readonly UpgradeMark[]): UpgradeFields {
  const upgrade = marks.find(({ release }) => release === 'release-0.6');
  const later = marks.filter((mark) => mark !== upgrade);
  return { upgrade, laterUpgrades: later.length === 0 ? undefined : later };
}

/** The fields for the write with this serial. */
export function marksAt(record: UpgradeFields, serial: number): UpgradeFields {
  return {
    upgradeSerial: record.upgrade && serial,
    laterUpgrades: record.laterUpgrades?.map((mark) => ({ ...mark, serial })),
  };
}

/** The fields of a stored record, without the marks of releases that its writer or this one lacks. */
export function validMarks(record: UpgradeFields, serial: number): UpgradeFields {
  const { upgrade, upgradeSerial, laterUpgrades } = record;
  const stored = [
    ...(upgradeSerial === serial ? [upgrade] : []),
    ...(Array.isArray(laterUpgrades) ? laterUpgrades : []).filter(
      (mark) => mark?.serial === serial,
    ),
  ];
  return fieldsOf(stored.filter((mark) => windowedReleases.includes(mark?.release)));
}
