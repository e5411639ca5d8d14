/**
 * Feature flags for rolling upgrades: new command semantics, state hashes, entry types and
 * messages. Replicas on different releases must reach the same state, so a feature is activated
 * only when every member supports it, and is never deactivated.
 *
 * A group activates features with a log entry. Later entries follow the new rules on every replica;
 * earlier ones are replayed under the old rules.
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
