/**
 * What each release added to the log and the wire, by name. Code asks `has('kept-ids')` of its view,
 * engine or cluster, and never for a release, so that a check says what it protects.
 *
 * Only a release's level is stored and sent (`features.ts`), so a name can be changed freely. Moving one
 * to another release changes how old entries replay. A new behaviour belongs to the last release here.
 */
import { hasRelease, type Release } from './features.ts';

/** Active wherever this release serves. Only the code that replays their logs may ask for them. */
export const oldBehaviours = {
  'release-0.2': ['commands-known'],
  'release-0.4': [
    // Batches of store commands
    'bounded-overdraft',
    'bounded-texts',
    'guarded-batches',
    'work-budget',
    // Keys, limits and topics
    'full-writes',
    'hit-counts',
    'limit-windows-by-end',
    'long-key-aliases',
    'topic-removal',
    // Queues
    'cancel-notices',
    'checked-item-ids',
    'crash-isolation',
    'due-order',
    'error-details',
    'hooks',
    'inclusive-retention',
    'item-weights',
    'purging',
    'push-options',
    'result-tickets',
    'shared-claim-timers',
    'small-group-pages',
    'worker-session-owners',
    // Workflows
    'paged-journals',
    'rewinding-retries',
    'workflows',
  ],
  'release-0.5': [
    // Limits and queues
    'crash-trials',
    'extended-claims',
    'graceful-claims',
    'quotas',
    'stop-reports',
    'trimmed-hook-calls',
    // Workflows
    'branches',
    'cut-off-steps',
    'long-journals',
    'many-parents',
    'postponed-steps',
    'run-endings',
  ],
  'release-0.6': [
    // Queues
    'incarnations',
    'item-traits',
    'item-versions',
    'lost-claim-reports',
    'reserved-workers',
    'restart-times',
    'retry-policies',
    // Workflows
    'doubtful-steps',
    'failed-branches',
    'wake-batches',
  ],
  'release-0.7': [
    // Queues and workflows
    'kept-events',
    'spared-items',
    'step-keys',
    'versioned-hooks',
    'waiting-for-newer-code',
  ],
  'release-0.8': ['freed-counters', 'rescheduling', 'yielding-events'],
} as const;

const behaviours = {
  'release-0.9': [
    'cache-keys',
    'exact-results',
    'item-stamps',
    'kept-ids',
    'key-timers',
    'long-backoffs',
    'output',
    'producer-retries',
    'prompt-stop-checks',
    'read-leases',
    'recovered-time',
    'running-steps',
    'strict-groups',
  ],
  'release-0.10': [
    'backup-marks',
    'batches',
    'bounded-delays',
    'cache-rows',
    'caught-steps',
    'deterministic-globals',
    'ended-backoffs',
    'inspected-keys',
    'marked-journals',
    'packed-jobs',
    'tenants',
    'unstorable-children',
    'worker-settings',
    'try-locks',
  ],
} as const satisfies Partial<Record<Release, readonly string[]>>;

/** A command, rule, message or format that members use only once its release is active. */
export type Behaviour = (typeof behaviours)[keyof typeof behaviours][number];

/** A behaviour of the minimum level or before. */
export type OldBehaviour = (typeof oldBehaviours)[keyof typeof oldBehaviours][number];

/** What a rule may ask for, because it also applies the entries of old releases. */
export type RuleBehaviour = Behaviour | OldBehaviour;

/** Exported for the test that moves a behaviour, to check that old logs then replay differently. */
export const releaseByBehaviour: ReadonlyMap<RuleBehaviour, Release> = new Map(
  Object.entries({ ...oldBehaviours, ...behaviours }).flatMap(([release, added]) =>
    added.map((behaviour) => [behaviour, release as Release] as const),
  ),
);

const names: ReadonlySet<string | undefined> = new Set(Object.values(behaviours).flat());

/** Whether a cluster that serves may still lack what a rule needs. */
export function isBehaviour(name: string | undefined): name is Behaviour {
  return names.has(name);
}

/** The release that added the behaviour. */
export function releaseOf(behaviour: RuleBehaviour): Release {
  return releaseByBehaviour.get(behaviour)!;
}

/** Whether the feature names include those of the behaviour's release. */
export function hasBehaviour(features: ReadonlySet<string>, behaviour: RuleBehaviour): boolean {
  return hasRelease(features, releaseOf(behaviour));
}

/** For arguments that need two behaviours. */
export function newerOf(
  one: RuleBehaviour | undefined,
  other: RuleBehaviour | undefined,
): RuleBehaviour | undefined {
  if (one === undefined || other === undefined) return one ?? other;
  return ages.get(other)! > ages.get(one)! ? other : one;
}

const ages = new Map([...releaseByBehaviour.keys()].map((behaviour, at) => [behaviour, at]));
