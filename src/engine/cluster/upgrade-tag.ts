/**
 * The member tags that hold the start of each rollback window in a cluster without a bucket. A member
 * replaces its tags when it starts, which erases those of releases that it does not know.
 */
import { type Release, windowedReleases } from '../../base/features.ts';

type Tags = Readonly<Record<string, string>>;

export function upgradeTagOf(release: Release): string {
  return `quorate/${release}`;
}

/** Replaces the upgrade tags in `tags` by those in `source`. */
export function withUpgradeTags(
  tags: Tags,
  source: Readonly<Record<string, string | undefined>>,
): Tags {
  const result = { ...tags };
  for (const tag of windowedReleases.map(upgradeTagOf)) {
    const value = source[tag];
    if (value === undefined) delete result[tag];
    else result[tag] = value;
  }
  return result;
}
