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
  /** A new version of a typed machine inherits plain values, as it does collections. */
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
  /** Rate-limit windows with equal points that end together count as one. */
  'limit-windows-by-end',
  /** A topic can ask to be removed once it is empty and idle. */
  'topic-removal',
  /** Queue items without a group start in the order in which they became due. */
  'queue-due-order',
  /** Members report their faults to each other, and a removal can name the membership that it checked. */
  'member-checks',
  /** Expiring hit counts for the rate-limit adapters. */
  'hit-counts',
  /** Queues replace and purge items, run hooks, keep awaited results, and serve crash suspects in turns. */
  'queue-controls',
  /** The leader multiplexes the waits of a store client over one long poll. */
  'store-waits',
  /** Steps with their own attempts, recorded failures, child runs, superseded waits and paged journals. */
  'workflows',
  /** A store client may send a batch before the previous one is acknowledged. */
  'store-pipelining',
  /** A log entry of the store fires fewer timers, converts fewer keys and changes smaller pages, to keep turns short. */
  'short-steps',
  /** A leader logs the downtime of the whole cluster, and the default retention includes its last instant. */
  'store-downtime',
  /** Writes that commit together can have TTLs, topic messages and events. */
  'full-writes',
  /** The system group can assign the voters, for clusters that manage their own membership. */
  'assigned-voters',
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
