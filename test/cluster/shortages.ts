/** Full disks and a full quota, as faults of a simulated deploy. */
import type { ClusterWorld, Replica } from './cluster-world.ts';

export const quotaBytes = 100_000;
const capacityBytes = 2 ** 30;
/** A write is retried for 10 s, and its alarm follows within a second. */
const fillMsMax = 12_000;

export class Shortages {
  readonly #cluster: ClusterWorld;
  #fillers = 0;
  #fillsEndMs = 0;

  constructor(cluster: ClusterWorld) {
    this.#cluster = cluster;
  }

  /** Something else takes all but a few pages. */
  fillDisk({ node: { volume } }: Replica): void {
    volume.capacityBytes = volume.usedBytes + Math.floor(volume.usedBytes / 40);
  }

  /** The writes may fail like any other. */
  fillQuota({ store }: Replica): void {
    this.#fillsEndMs = this.#cluster.world.nowMs + fillMsMax;
    void Promise.allSettled([store?.put(`filler/${this.#fillers++}`, 'x'.repeat(quotaBytes))]);
  }

  /** Until then, a delayed fill can raise the alarm in a store that has just looked healthy. */
  untilFillsEnd(): Promise<void> {
    return this.#cluster.pass(Math.max(0, this.#fillsEndMs - this.#cluster.world.nowMs));
  }

  freeDisks(): void {
    for (const { node } of this.#cluster.replicas) node.volume.capacityBytes = capacityBytes;
  }

  /** Deletes the fillers through every replica, for the rest of the run: an alarm may come late. */
  async freeQuota(): Promise<void> {
    while (this.#fillers > 0) {
      void Promise.allSettled(
        this.#cluster.running.map(({ store }) => store?.deleteAll({ prefix: 'filler/' })),
      );
      await this.#cluster.sleep(2_000);
    }
  }
}
