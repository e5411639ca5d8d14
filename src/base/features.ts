/**
 * Release levels for rolling upgrades. Replicas on different releases must reach the same state, so the
 * commands, rules, messages and formats that a release adds are used only once every member supports
 * that release. A level is never deactivated.
 *
 * A group activates a level with a log entry. Later entries follow the new rules on every replica;
 * earlier ones are replayed under the old rules.
 */

/**
 * The feature names that stand for each release in handshakes, log entries and snapshots. The names of a
 * release are always advertised and activated together. Never change one, and give a new release only one.
 */
const featureNames = {
  'release-0.2': ['plain-values-kept', 'commands-known'],
  'release-0.3': ['store-commands'],
  'release-0.4': [
    'store-guards',
    'limit-windows-by-end',
    'topic-removal',
    'queue-due-order',
    'member-checks',
    'hit-counts',
    'queue-controls',
    'store-waits',
    'workflows',
    'store-pipelining',
    'short-steps',
    'store-downtime',
    'full-writes',
    'assigned-voters',
    'store-forwarding',
    'split-batches',
    'follower-commit',
  ],
  'release-0.5': ['release-0.5'],
  'release-0.6': ['release-0.6'],
  'release-0.7': ['release-0.7'],
  'release-0.8': ['release-0.8'],
  'release-0.9': ['release-0.9'],
  'release-0.10': ['release-0.10'],
} as const;

/** A release that changed what members log or send. */
export type Release = keyof typeof featureNames;

/** Oldest first. */
export const releases = Object.keys(featureNames) as readonly Release[];

/** The name of a feature. */
export type Feature = (typeof featureNames)[Release][number];

/** The set of active features. */
export type Features = ReadonlySet<Feature>;

/** The names of the releases that `isIncluded` accepts, oldest first. */
export function featuresOf(isIncluded: (release: Release) => boolean): Feature[] {
  return releases.filter(isIncluded).flatMap((release) => featureNames[release]);
}

export const knownFeatures: readonly Feature[] = featuresOf(() => true);

/** No active features: the rules of the first release. */
export const noFeatures: Features = new Set();

/** For code that does not apply a log, and so always follows the newest rules. */
export const allFeatures: Features = new Set(knownFeatures);

/** Whether the feature names include those of the release. */
export function hasRelease(features: ReadonlySet<string>, release: Release): boolean {
  return features.has(featureNames[release][0]);
}

export const latestRelease = releases.at(-1)!;

/** The oldest release that may run beside this one. Each release raises it by one. */
export const oldestPeerRelease: Release = 'release-0.9';

/**
 * The lowest level at which this release serves: that of its oldest peer, during that one's rollback
 * window. Older data is lifted when it opens. Each release raises it by one.
 */
export const minimumLevel: Release = 'release-0.8';

/** Whether `release` is `other`, or came before it. */
export function isAtMost(release: Release, other: Release): boolean {
  return releases.indexOf(release) <= releases.indexOf(other);
}

/** The releases that each have a rollback window of their own, oldest first. Stored formats count them. */
export const windowedReleases: readonly Release[] = releases.filter(
  (release) => !isAtMost(release, 'release-0.5'),
);

/** A release as users name it, such as `0.6`. Without one, the first release. */
export function releaseNumber(release: Release | undefined): string {
  return release?.slice('release-'.length) ?? '0.1';
}
