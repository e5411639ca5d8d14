/** Full disks and a full quota, as faults of a simulated deploy. */
import type { ClusterWorld, Replica } from './cluster-world.ts';

export const quotaBytes = 100_000;
const capacityBytes = 2 ** 30;

export class Shortages {
  readonly #cluster: ClusterWorld;
  #fillers = 0;

  constructor(cluster: ClusterWorld) {
    this.#cluster = cluster;
  }

  /** Something else takes all but a few pages. */
  fillDisk({ node: { volume } }: Replica): void {
    volume.capacityBytes = volume.usedBytes + Math.floor(volume.usedBytes / 40);
  }

  /** The writes may fail like any other. */
  fillQuota({ store }: Replica): void {
    void Promise.allSettled([store?.put(`filler/${this.#fillers++}`, 'x'.repeat(quotaBytes))]);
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
