/**
 * The member tag that holds the start of the rollback window in a cluster without a bucket. An older
 * release replaces its member's tags when it starts, which erases this one.
 */
import { latestRelease } from '../../base/features.ts';

type Tags = Readonly<Record<string, string>>;

export const upgradeTag = `quorate/${latestRelease}`;

/** Sets the tag, or removes it if `value` is undefined. */
export function withUpgradeTag(tags: Tags, value: string | undefined): Tags {
  const { [upgradeTag]: _, ...others } = tags;
  return value === undefined ? others : { ...others, [upgradeTag]: value };
}
