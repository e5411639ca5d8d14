/** The store instances on which the suites common to all backends run. */
import type { Store } from '../../../../src/store.ts';

/** Two or more stores that share a backend, as the instances of a service do. */
export interface Instances {
  readonly stores: readonly Store[];
  /** Lets real or virtual time pass. */
  pass(durationMs: number): Promise<void>;
  close(): Promise<void>;
}

export type OpenInstances = () => Promise<Instances>;
