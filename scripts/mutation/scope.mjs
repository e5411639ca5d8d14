/** Which files are mutated, and which tests judge the mutants. */
import { readdirSync } from 'node:fs';

/** These need sockets, disks or threads, so tests on virtual time cannot reach them. */
const transports =
  /^src\/(kv\/store\/store-router|adapters\/(socket-io|nestjs|next)\/|store\/(connect|store-on|backends\/(?!memory-|manual-|calls\/|key-layout)))/;

const filesIn = (/** @type {string} */ folder) =>
  readdirSync(folder, { recursive: true, encoding: 'utf8' })
    .map((file) => `${folder}/${file.replaceAll('\\', '/')}`)
    .filter((file) => file.endsWith('.ts'))
    .sort();
const storeSources = () =>
  ['src/primitives', 'src/store', 'src/adapters', 'src/kv/store'].flatMap(filesIn);
const clusterSources = () => ['src/cluster', 'src/member/archive'].flatMap(filesIn);
const isTest = (/** @type {string} */ file) => file.endsWith('.test.ts');

/** These run last. A test of the CI tier runs only if it is listed here. */
const slowest = [
  'test/store/workflows/workflows.ci.test.ts',
  'test/store/workflows/steps.ci.test.ts',
  'test/store/workflows/native-races.ci.test.ts',
  'test/store/workflows/child-rules.ci.test.ts',
  'test/store/workflows/journal-rules.ci.test.ts',
  'test/store/workflows/maps.ci.test.ts',
  'test/store/state-machine/caches.ci.test.ts',
  'test/store/state-machine/entry-amplification.ci.test.ts',
  'test/store/queues/crash-recovery.ci.test.ts',
  'test/store/queues/many-queues.ci.test.ts',
  'test/store/queues/running-scans.ci.test.ts',
  'test/store/workflows/child-runs.ci.test.ts',
  'test/store/workflows/interrupted-steps.ci.test.ts',
  'test/store/calls/held-values.ci.test.ts',
  'test/store/calls/batch-work.ci.test.ts',
  'test/store/calls/turn-budgets.ci.test.ts',
  'test/store/state-machine/restore-buffers.ci.test.ts',
  'test/store/topics/pacing.ci.test.ts',
  'test/store/backends/clustered-world.ci.test.ts',
  'test/store/schedules/timing.ci.test.ts',
  'test/store/simulation/memory-world.ci.test.ts',
  'test/store/state-machine/downtime-world.ci.test.ts',
  'test/store/calls/contention.ci.test.ts',
  'test/store/rate-limits/windows.ci.test.ts',
  'test/store/calls/followers-world.ci.test.ts',
];

/** Store tests that are left out: they need real time, sockets or disks, or cannot be bundled. */
const unsuitable = [
  'test/store/adapters/libraries.test.ts',
  'test/store/adapters/options.test.ts',
  'test/store/errors/causes.test.ts',
  'test/store/errors/invalid-input.test.ts',
  'test/store/machines/slips.test.ts',
  'test/store/queues/second-package-copy.test.ts',
  'test/store/recovery/outages.test.ts',
  'test/store/workflows/event-copies.test.ts',
];
const isQuickTest = (/** @type {string} */ file) =>
  isTest(file) && !/\.(ci|release|soak)\./.test(file);

const storeTests = () => [
  ...[
    ...storeSources().filter((file) => isTest(file) && !transports.test(file)),
    ...filesIn('test/store').filter((file) => isQuickTest(file) && !unsuitable.includes(file)),
  ].filter((file) => !slowest.includes(file)),
  ...slowest,
];

/** Simulated clusters are left out, because each surviving mutant would run minutes of them. */
const clusterTests = ['test/cluster/buckets/record.test.ts', 'test/cluster/buckets/probe.test.ts'];

/** The slowest test files come last, because a mutant's run stops at the first failure. */
const scopes = {
  store: {
    files: () => storeSources().filter((file) => !isTest(file) && !transports.test(file)),
    tests: storeTests,
  },
  cluster: {
    files: () => clusterSources().filter((file) => !isTest(file)),
    tests: () => [...clusterSources().filter(isTest), ...clusterTests],
  },
};

/** @param {string | undefined} name */
export function scopeNamed(name) {
  if (name === 'store' || name === 'cluster') return scopes[name];
  throw new Error(`--scope is ${name}: it must be store or cluster`);
}
