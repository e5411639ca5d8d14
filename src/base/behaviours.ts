/**
 * What each release added to the log and the wire, by name. Code asks `has('kept-events')` of its view,
 * engine or cluster, and never for a release, so that a check says what it protects.
 *
 * Only a release's level is stored and sent (`features.ts`), so a name can be changed freely. Moving one
 * to another release changes how old entries replay. A new behaviour belongs to the last release here.
 */
import { hasRelease, type Release } from './features.ts';

const behavioursByRelease = {
  'release-0.2': ['commands-known', 'plain-values-kept'],
  'release-0.3': ['store-commands'],
  'release-0.4': [
    // Members
    'assigned-voters',
    'downtime',
    'member-checks',
    'shared-log-retention',
    // Batches of store commands
    'bounded-overdraft',
    'bounded-texts',
    'guarded-batches',
    'pipelined-batches',
    'shared-polls',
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
    // Members
    'bucket-relay',
    'flushes',
    'upgraded-record',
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
    'channels',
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
    'restarted-deadlines',
    'wake-batches',
  ],
  'release-0.7': [
    // Members
    'channel-hand-over',
    'command-offers',
    'logged-hashes',
    'passive-groups',
    'reported-recovery-mode',
    // Queues and workflows
    'kept-events',
    'spared-items',
    'step-keys',
    'versioned-hooks',
    'waiting-for-newer-code',
  ],
  'release-0.8': ['freed-counters', 'rescheduling', 'yielding-events'],
  'release-0.9': [],
} as const satisfies Record<Release, readonly string[]>;

/** A command, rule, message or format that members use only once its release is active. */
export type Behaviour = (typeof behavioursByRelease)[Release][number];

const releaseByBehaviour: ReadonlyMap<Behaviour, Release> = new Map(
  Object.entries(behavioursByRelease).flatMap(([release, behaviours]) =>
    behaviours.map((behaviour) => [behaviour, release as Release] as const),
  ),
);

/** The release that added the behaviour. */
export function releaseOf(behaviour: Behaviour): Release {
  return releaseByBehaviour.get(behaviour)!;
}

/** Whether the feature names include those of the behaviour's release. */
export function hasBehaviour(features: ReadonlySet<string>, behaviour: Behaviour): boolean {
  return hasRelease(features, releaseOf(behaviour));
}
