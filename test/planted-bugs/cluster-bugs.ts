/** Bugs in the bootstrap, final backup and two-voter failover of self-managing clusters. */
import type { Plant, PlantedBug } from './planted-bug.ts';

const bug = (name: string, firstSeed: number, ...plants: Plant[]): PlantedBug => ({
  name,
  plants,
  firstSeed,
  seedsMax: 40,
  subject: 'deploys',
});

export const clusterBugs: readonly PlantedBug[] = [
  bug('bootstrap without a conditional create', 1, {
    module: 'cluster/claim',
    find: "if (claimState(found, claim) !== 'open')",
    replace:
      "if (claim.claimsAfter === 0) found = undefined;\nif (claimState(found, claim) !== 'open')",
  }),
  bug('restore a record that was not sealed', 4, {
    module: 'cluster/replica',
    find: 'return this.#wait(`the cluster of epoch',
    replace:
      "await records.update((found) => ({ ...found, state: 'sealed', sealed: { groups: [] } }));\n" +
      'return this.#wait(`the cluster of epoch',
  }),
  bug('seal without uploading the tail', 8, {
    module: 'cluster/manager',
    find: 'groups: await archiver.flush(signal),',
    replace: 'groups: [],',
  }),
  bug('take over without winning the record', 10, {
    module: 'cluster/record-keeper',
    find: 'await claimTakeover(this, this.#partner);',
    replace:
      '{ this.member.engine.messages.standIn.evict(this.#partner); await claimTakeover(this, this.#partner); }',
  }),
];
