/** The bucket of an in-memory cluster: a snapshot as of the last upload, from which it can recover. */
import type { Status } from '../../../primitives/native/protocol.ts';
import type { MemoryCluster } from './memory-cluster.ts';

/** As `cluster.recover`. */
export type Recover = 'auto' | 'manual';

/** One lease of a real cluster. */
const claimFlushMs = 30_000;

export class MemoryBucket {
  readonly memory: MemoryCluster;
  readonly #recover: Recover | undefined;
  /** It shares the machine's pages until it is read, so an upload copies nothing. */
  #snapshot: Iterator<Uint8Array, void>;
  #recoveredMs = Number.NEGATIVE_INFINITY;

  constructor(memory: MemoryCluster, recover: Recover | undefined) {
    this.memory = memory;
    this.#recover = recover;
    this.#snapshot = memory.machine.snapshot();
  }

  /** What a member of a self-managing cluster adds to the store's status. */
  get status(): Partial<Status> {
    if (this.#recover !== 'auto') return this.#recover ? { recoversAutomatically: false } : {};
    const isRecent = this.memory.clock.monotonicMs() - this.#recoveredMs < claimFlushMs;
    return { recoversAutomatically: true, ...(isRecent && { flushesClaims: true }) };
  }

  upload(): void {
    this.#snapshot.return!();
    this.#snapshot = this.memory.machine.snapshot();
  }

  /** Loses the writes since the last upload. */
  recover(): void {
    this.memory.restore(this.#snapshot);
    this.#recoveredMs = this.memory.clock.monotonicMs();
    this.upload();
  }
}
