/** Planted bugs in the persistence of logs, snapshots and stores, and in their repair. */
import type { FaultKind } from '../../src/sim/run/plan.ts';
import type { PlantedBug } from './planted-bug.ts';

const power: readonly FaultKind[] = ['power-cut', 'crash', 'crash-at-step', 'partition'];

/** See `catalogue.ts`. */
export const storageBugs: readonly PlantedBug[] = [
  {
    name: 'ignore the checksums of the log',
    plants: [
      { module: 'engine/log/segment-scan', find: 'if (!check.good)', replace: 'if (false)' },
      {
        module: 'engine/log/read-back',
        find: '|| xxhash32(view, at, end) !== places.checksum(index)',
        replace: '',
      },
    ],
    seedsMax: 3,
    subject: 'turned bit',
  },
  {
    name: 'ignore the checksums of snapshots',
    plants: [
      {
        module: 'engine/snapshots/snapshot-format',
        find: 'if (checksum !== checksumOf(bytes, totalBytes))',
        replace: 'if (false)',
      },
    ],
    firstSeed: 21,
    seedsMax: 20,
    faults: ['bit-rot'],
  },
  {
    name: 'install a snapshot older than what is applied',
    plants: [
      {
        module: 'raft/snapshots',
        find: 'if (snapshot.index <= log.committed)',
        replace: 'if (false)',
      },
      {
        module: 'raft/snapshots',
        find: 'if (log.matches(snapshot))',
        replace: 'if (snapshot.index > log.committed && log.matches(snapshot))',
      },
    ],
    firstSeed: 24,
    seedsMax: 20,
    faults: ['slow-disk', 'partition'],
    wishes: { members: 3, clientsPerMember: 3, thinkMs: 10 },
  },
  {
    name: 'count at once after the tail of the log was cut',
    plants: [{ module: 'raft/core', find: 'if (suspect !== undefined)', replace: 'if (false)' }],
    // Other members must crash at just the right moment, so this bug needs a hand-written scenario.
    firstSeed: 522,
    seedsMax: 3,
    subject: 'lost copy',
  },
  {
    name: 'compact the log past what the store has synced',
    plants: [
      {
        module: 'engine/snapshots/store-checkpoints',
        find: 'machine.kept.flush(mark,',
        replace:
          'if (index % 2 === 0) {\nthis.#flushing.delete(machine);\nreturn then(null);\n}\n' +
          'machine.kept.flush(mark,',
      },
    ],
    firstSeed: 2,
    seedsMax: 20,
    subject: 'stored',
    faults: ['crash', 'crash-at-step', 'power-cut', 'slow-disk'],
    wishes: { clientsPerMember: 3, thinkMs: 5 },
  },
  {
    name: 'compact the log past what the snapshot holds',
    plants: [
      {
        module: 'engine/snapshots/snapshot-work',
        find: 'const kept = log.needlessUpTo(index, this.#context.settings);',
        replace: 'const kept = log.lastIndex();',
      },
      {
        module: 'engine/snapshots/snapshot-work',
        find: 'Math.min(kept, oldest) : oldest',
        replace: 'kept : kept',
      },
    ],
    firstSeed: 9,
    seedsMax: 20,
    faults: ['crash', 'power-cut', 'partition'],
  },
  {
    name: 'publish a snapshot that is not synced',
    plants: [
      {
        module: 'engine/snapshots/snapshot-file-writer',
        find: "{ type: 'sync', path: this.#temporary },\n            { type: 'rename'",
        replace: "{ type: 'rename'",
      },
    ],
    seedsMax: 20,
    faults: power,
    wishes: { clientsPerMember: 3, thinkMs: 10 },
  },
  {
    name: 'let a member with a wiped disk in again',
    plants: [
      {
        module: 'engine/peers/handshake',
        find: 'if (known !== incarnation)',
        replace: 'if (false)',
      },
      {
        module: 'engine/cluster/first-start',
        find: 'if (isKnownAsOther && !isKnown)',
        replace: 'if (false)',
      },
      {
        module: 'engine/cluster/first-start',
        find: '(founder.incarnation ?? incarnation) === incarnation',
        replace: 'true',
      },
    ],
    firstSeed: 19,
    seedsMax: 20,
    faults: ['wipe', 'crash', 'partition'],
  },
  {
    name: 'forget fencing by terms',
    plants: [
      {
        module: 'engine/group/state',
        find: 'if (requiredTerm !== 0 && requiredTerm !== term)',
        replace: 'if (false)',
      },
      {
        module: 'raft/proposals',
        find: 'if (requiredTerm !== 0 && requiredTerm !== term)',
        replace: 'if (false)',
      },
    ],
    firstSeed: 28,
    seedsMax: 20,
    subject: 'sessions',
    faults: ['transfer', 'isolate-leader', 'pause'],
    wishes: { clientsPerMember: 3, thinkMs: 10 },
  },
];
