/**
 * What this release can do that an earlier one could not, by name: a new rule for what a command
 * does, a new hash of a state, a new kind of entry or message. Releases differ while a cluster is
 * upgraded one member after the other, and all replicas must come to the same state. So a feature
 * is used only once every member of the cluster knows it; from then on for ever.
 *
 * A group takes up features by an entry of its log: what is applied behind it follows the new rules
 * on every replica, and what is before it is replayed by the old ones.
 */

/** By age: only ever append, and never change what a name stands for. */
export const knownFeatures = [
  /** A new version of a typed machine takes over plain values, as it does collections. */
  'plain-values-kept',
  /** A member takes a client's command only if its own machine has it: see machine/known-commands.ts. */
  'commands-known',
  /** The key-value machine applies the native commands of `quorate/store`. */
  'store-commands',
] as const;

/** The name of a feature. */
export type Feature = (typeof knownFeatures)[number];

/** The set of active features. */
export type Features = ReadonlySet<Feature>;

/** Where nothing but the rules of the first release holds. */
export const noFeatures: Features = new Set();

/** Whether a command is to follow the feature's rule: the same answer on every replica. */
export function inForce(
  context: { readonly index: number; readonly features?: Features },
  feature: Feature,
): boolean {
  return context.features?.has(feature) === true;
}
