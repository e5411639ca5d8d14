/**
 * Lets a client follow members that get replaced. `findCluster()` attaches its lookup to the list of
 * endpoints, so the result remains plain data that can be cloned, and the list can be passed on alone.
 */
import type { Clock } from '../ports/clock.ts';
import type { Logger } from '../ports/logger.ts';

/** Resolves to the members' current names by address. Empty while the cluster is shut down. */
export type LookUp = () => Promise<ReadonlyMap<string, string>>;

/** Registered, because the two entry points may be loaded from different bundles. */
const lookUpKey = Symbol.for('quorate.lookUpEndpoints');
const pauseMs = 500;

export function withLookUp(endpoints: string[], lookUp: LookUp): readonly string[] {
  return Object.defineProperty(endpoints, lookUpKey, { value: lookUp });
}

export interface RefreshInit {
  readonly clock: Clock;
  readonly logger: Logger;
  use(members: ReadonlyMap<string, string>): void;
}

/** Returns a function that starts a lookup, unless one is in flight or has just ended. */
export function refresherOf(
  endpoints: readonly string[],
  { clock, logger, use }: RefreshInit,
): () => void {
  const lookUp: LookUp | undefined = Object.getOwnPropertyDescriptor(endpoints, lookUpKey)?.value;
  let nextMs = Number.NEGATIVE_INFINITY;
  let isFailing = false;
  const refresh = async (): Promise<void> => {
    nextMs = Number.POSITIVE_INFINITY;
    try {
      const members = await lookUp!();
      isFailing = false;
      if (members.size > 0) use(members);
    } catch (err) {
      logger[isFailing ? 'debug' : 'warn']({ err }, "could not look up the cluster's members");
      isFailing = true;
    }
    nextMs = clock.monotonicMs() + pauseMs;
  };
  return () => {
    if (lookUp !== undefined && clock.monotonicMs() >= nextMs) void refresh();
  };
}
