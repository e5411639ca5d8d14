/**
 * Feature flags for rolling upgrades: new command semantics, state hashes, entry types and
 * messages. Replicas on different releases must reach the same state, so a feature is activated
 * only when every member supports it, and is never deactivated.
 *
 * A group activates features with a log entry. Later entries follow the new rules on every replica;
 * earlier ones are replayed under the old rules.
 */

/** Oldest first. Only append, and never change the meaning of a name. */
export const knownFeatures = [
  /**
   * When a typed machine's version is upgraded, it keeps its plain-value fields, as it does its
   * collections.
   */
  'plain-values-kept',
  /**
   * A member accepts a client's command only if its machine defines it: see
   * machine/known-commands.ts.
   */
  'commands-known',
  /** The key-value machine applies the native commands of `quorate/store`. */
  'store-commands',
  /** The store bounds each batch's errors, results and work, and authorizes session leases. */
  'store-guards',
  /** Rate-limit windows that allow the same points and end at the same time count as one. */
  'limit-windows-by-end',
  /** A topic can ask to be removed once it is empty and idle. */
  'topic-removal',
  /** Queue items without a group start in the order in which they became due. */
  'queue-due-order',
  /**
   * Members report their faults to each other, and a removal is rejected if another one happened
   * since it was checked.
   */
  'member-checks',
  /** Expiring hit counts for the rate-limit adapters. */
  'hit-counts',
  /**
   * Queues replace and purge items, run hooks, keep awaited results, and alternate regular items
   * with those retried after a crash.
   */
  'queue-controls',
  /** The leader multiplexes the waits of a store client over one long poll. */
  'store-waits',
  /**
   * Workflows: steps with their own attempts, recorded failures, child runs, replaced waits and
   * paged journals.
   */
  'workflows',
  /** A store client may send a batch before the previous one is acknowledged. */
  'store-pipelining',
  /**
   * A log entry of the store fires fewer timers, converts fewer keys and changes smaller pages, so
   * that it blocks the event loop only briefly. Stored key counts may list their live keys.
   */
  'short-steps',
  /**
   * A leader logs the downtime of the whole cluster, and the default queue retention keeps an item
   * for exactly a day, inclusive.
   */
  'store-downtime',
  /** Writes that commit together can have TTLs, topic messages and events. */
  'full-writes',
  /** The system group can assign the voters, for clusters that manage their own membership. */
  'assigned-voters',
  /** A follower may pass small store reads to the leader, and ask for replication in batches. */
  'store-forwarding',
  /** A store client may have 24 batches in flight instead of 8, so that it can split heavy ones. */
  'split-batches',
  /** A follower may ask to be told when the leader has synced its write, and commit it itself. */
  'follower-commit',
  /** The commands, records and messages that release 0.5 adds. */
  'release-0.5',
] as const;

/** The name of a feature. */
export type Feature = (typeof knownFeatures)[number];

/** The set of active features. */
export type Features = ReadonlySet<Feature>;

/** No active features: the rules of the first release. */
export const noFeatures: Features = new Set();

/** For code that does not apply a log, and so always follows the newest rules. */
export const allFeatures: Features = new Set(knownFeatures);

/** Whether a command must follow the feature's rules. The result is the same on every replica. */
export function inForce(
  context: { readonly index: number; readonly features?: Features },
  feature: Feature,
): boolean {
  return context.features?.has(feature) === true;
}
