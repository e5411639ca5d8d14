/** The files that the soak tier also runs, at their full size (see test/soak/sized.ts). */
export const sizedFiles = [
  'test/corruption/flipped-bits.ci.test.ts',
  'test/etcd/differential.ci.test.ts',
  'test/gossip/interop.ci.test.ts',
  'test/package/examples.ci.test.ts',
  'test/package/node-versions.ci.test.ts',
  'test/package/platforms.ci.test.ts',
  'test/raft-properties/raft-properties.ci.test.ts',
  'test/real-disk/failing-calls.ci.test.ts',
  'test/real-disk/large-deletion.ci.test.ts',
  'test/sim/seeds.ci.test.ts',
  'test/store/fuzz/batches.ci.test.ts',
  'test/store/simulation/backend-faults.ci.test.ts',
];
