/** Bugs in the bootstrap, final backup, two-voter failover, lease and flush of self-managing clusters. */
import type { Plant, PlantedBug } from './planted-bug.ts';

const bug = (name: string, firstSeed: number, ...plants: Plant[]): PlantedBug => ({
  name,
  plants,
  firstSeed,
  seedsMax: 40,
  subject: 'deploys',
});

const recoveryBug = (name: string, firstSeed: number, ...plants: Plant[]): PlantedBug => ({
  ...bug(name, firstSeed, ...plants),
  subject: 'recoveries',
});

export const clusterBugs: readonly PlantedBug[] = [
  bug(
    'serve after losing the claim',
    8,
    {
      module: 'cluster/startup/pending-claim',
      find: "isHeld && claimState(record, claim) === 'open'",
      replace: 'true',
    },
    {
      module: 'cluster/startup/pending-claim',
      find: "claimState(record, claim) === 'won'",
      replace: 'true',
    },
  ),
  bug('restore a record that was not sealed', 26, {
    module: 'cluster/replica/replica',
    find: 'const advice = downAdvice(',
    replace:
      "await records.update((found) => ({ ...found, state: 'sealed', sealed: { groups: [] } }));\n" +
      'const advice = downAdvice(',
  }),
  bug('seal without uploading the tail', 66, {
    module: 'cluster/member/manager',
    find: 'groups: await archiver.finish(',
    replace: 'groups: true ? [] : archiver.finish(',
  }),
  {
    ...bug('take over without winning the record', 1, {
      module: 'cluster/record/record-keeper',
      find: 'await this.update((found) => takenOver(',
      replace: 'member.standInFor(evicted);\nawait this.update((found) => takenOver(',
    }),
    subject: 'parted pair',
  },
  recoveryBug('serve without the lease', 28, {
    module: 'cluster/lease/lease-share',
    find: 'if (this.#leaseClock.nowMs() >= this.#share.untilMs)',
    replace: 'if (this.#share.untilMs === 0)',
  }),
  recoveryBug('count the lease five times as long as the record says', 37, {
    module: 'cluster/lease/lease-holder',
    find: 'const untilMs = fromMs + terms.durationMs',
    replace: 'const untilMs = fromMs + 5 * terms.durationMs',
  }),
  recoveryBug('grant locks while the earlier sessions may be alive', 29, {
    module: 'cluster/lease/lease-holder',
    find: 'const isHeld = renewal.record.sessionHoldMs !== undefined;',
    replace: 'const isHeld = false;',
  }),
  recoveryBug('flush without waiting for the upload', 18, {
    module: 'cluster/backup/flusher',
    find: 'await withTimeout(clock, limits, (signal) => archiver.flush(signal, false));',
    replace: 'archiver.flush(stopped, false).catch(() => {});',
  }),
  recoveryBug('flush without reporting lost writes', 54, {
    module: 'store/runtime/flush',
    find: 'if (spansRestore(before, after))',
    replace: 'if (false)',
  }),
];
