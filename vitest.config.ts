import { defineConfig, type TestProjectInlineConfiguration } from 'vitest/config';
import { compiledSources } from './scripts/test-runner/compiled-sources.mjs';
import { constantExports } from './scripts/test-runner/constant-exports.mjs';
import { portableCache } from './scripts/test-runner/portable-cache.mjs';
import { sizedFiles } from './scripts/test-runner/sized-files.mjs';
import { SlowestFirst } from './scripts/test-runner/slowest-first.mjs';

/**
 * The runner selects the tier: `test` by default, `ci` to add the longer tests, `release` for
 * the packaging tests, or `soak` for tests that run for a configured duration.
 */
const tier = process.env.QUORATE_TIER ?? 'test';
/**
 * The timeout for hung tests, too long for even a slow machine to reach. The tests' own waits time
 * out earlier, and say what they waited for.
 */
const hangingMs = tier === 'test' ? 600_000 : 1_200_000;
const folders = '{src,test,systems}';
const soak = `${folders}/**/*.soak.test.ts`;
const release = `${folders}/**/*.release.test.ts`;
const ci = `${folders}/**/*.ci.test.ts`;

/**
 * An isolated test file loads up to 500 modules and runs them without JIT warm-up, so most files
 * share processes and clean up after themselves. These tests do no I/O. They share processes only
 * with each other, because nothing may read the real clock while a simulation runs.
 */
const computing = [
  'src/{base,engine,http2,kv,lab,mvcc,primitives,raft,recording,sim,swim}/**/*.test.ts',
  'src/machine/{json-text,key-tree.ci,value-codec}.test.ts',
  'src/{etcd/convert,server/settings}/**/*.test.ts',
  'test/{engine,member/world,mvcc,raft,sim}/**/*.test.ts',
  'test/{store,gossip,kv}/**/{*-world,healing}{,.ci}.test.ts',
  'test/machine/world-upgrade.ci.test.ts',
  'src/{cluster,member/archive}/**/*.test.ts',
  'test/cluster/{failures,lifecycle}/*.test.ts',
  'test/cluster/backup/{archive*,stalled-backup,damaged-backup.ci,short-runs.ci,stepping-in.ci}.test.ts',
  'test/cluster/buckets/{probe,record}.test.ts',
  'test/cluster/deploys/!(processes).ci.test.ts',
  'test/cluster/disks/{full-disk,space,step-aside}.ci.test.ts',
  'test/cluster/recovery/directory-takeover.test.ts',
  'test/cluster/recovery/{auto-recovery,coming-back,damaged-record,finishing-recovery,restoring}.ci.test.ts',
  'test/cluster/startup/{interrupted-starts,slips,starting}.ci.test.ts',
];
/**
 * Tests that open members and servers with real sockets and files. standard-error.test.ts is
 * excluded: it checks the first line that a process logs, so it cannot share one.
 */
const serving = [
  'src/{cli,client,console,gossip,machine,member,platform,server,storage,store}/**/!(standard-error).test.ts',
  'test/{backup,client,console,etcd,store,gossip,grpc,kv,machine,member}/**/!(*.ci).test.ts',
];
/**
 * Longer tests that open stores, members and servers or start programs, and leave their own process
 * as they found it.
 */
const programs = [
  'test/{backup,cli,client,compat,corruption,docs,kv,member,real-disk}/*.ci.test.ts',
  'test/compat/stores/*.ci.test.ts',
  'test/{console,etcd,gossip}/!(lab|many-watches|serf-command).ci.test.ts',
  'test/store/{adapters,backends,operations,simulation,workflows}/*.ci.test.ts',
  'test/store/{queues,rate-limits,schedules,state-machine,topics}/*.ci.test.ts',
  'test/store/local/permissions.ci.test.ts',
  'test/store/calls/!(backpressure).ci.test.ts',
  'test/machine/version-activation.ci.test.ts',
];
/**
 * These run simulations, but lie in the folders above. Each gets its own process, because a real
 * timer left by another file would fire within the simulation, and end the process.
 */
const simulating = [
  'test/docs/recipes.ci.test.ts',
  'test/member/wrong-arguments.test.ts',
  'test/store/backends/clustered-opening.test.ts',
  'test/store/calls/turn-order.test.ts',
  'test/store/host-process/extended-prototypes-late.test.ts',
  'test/store/queues/outbox-recovery.ci.test.ts',
  'test/store/simulation/{channel-hand-over,scenarios}.ci.test.ts',
];
/** The remaining tests change their process, measure its resource usage, or load few modules. */
const all = `${folders}/**/*.test.ts`;
const left = tier === 'ci' ? [soak, release] : [soak, release, ci];
const nodeMajor = Number.parseInt(process.versions.node, 10);
/** Node exits on a flag that its V8 has dropped, so newer versions keep their defaults. */
const tunesV8 = nodeMajor <= 26 && tier !== 'soak';
/** Node starts with a small heap, and collects garbage often while it grows. */
const workerFlags = [
  '--min-semi-space-size=64',
  '--max-semi-space-size=64',
  '--initial-old-space-size=512',
];
/**
 * Settings for tests that share processes. All property tests do, so only these load fast-check.
 */
const sharing = {
  isolate: false,
  setupFiles: ['test/soak/property-seed.ts', 'test/runner/shared-process.ts'],
  execArgv: tunesV8 ? workerFlags : [],
};
const sharingSimulations = {
  ...sharing,
  setupFiles: [...sharing.setupFiles, 'test/runner/no-requests.ts'],
};
const sharingRealTime = {
  ...sharing,
  setupFiles: [...sharing.setupFiles, 'test/runner/no-simulations.ts'],
};
const soakMinutes = Number(process.env.QUORATE_SOAK_MINUTES ?? '10');

/**
 * If `NODE_EXTRA_CA_CERTS` is set, Node parses those certificates at every start. Only npm needs
 * them, so they are passed under another name (see `NewProject`).
 */
const { NODE_EXTRA_CA_CERTS: certificates } = process.env;
/**
 * Most programs that tests start exit within seconds, and spend up to a quarter of that time
 * optimizing code. These flags make V8 optimize later and less. Long-lived processes, such as
 * vitest's workers, gain nothing from them. The smoke tests of the package keep Node's defaults.
 */
const v8Flags = tunesV8
  ? [
      '--invocation-count-for-turbofan=30000',
      '--no-turbo-inlining',
      '--min-semi-space-size=8',
      '--single-threaded-gc',
    ]
  : [];
const env = {
  ...(certificates && { NODE_EXTRA_CA_CERTS: '', QUORATE_NPM_CA_CERTS: certificates }),
  QUORATE_TEST_V8_FLAGS: v8Flags.join(' '),
};
/**
 * The vitest projects share a cache of transformed modules in this folder. scripts/test.mjs creates
 * a new folder for each run, so nothing in it can be stale.
 */
const { QUORATE_TEST_MODULES: modules } = process.env;
const moduleCache = modules ? { fsModuleCache: true, fsModuleCachePath: modules } : {};
/** Where scripts/test.mjs has compiled src/ for this run. Without it, vitest transforms src/. */
const { QUORATE_TEST_SOURCES: compiled } = process.env;

/** Node loads the compiled sources, the build and earlier releases directly, without vitest's transforms. */
const alreadyBuilt = [
  /\.cache[\\/](released|test-modules-\w+[\\/]compiled)/,
  /[\\/]dist[\\/](src|lib)[\\/]/,
];

function project(
  name: string,
  test: TestProjectInlineConfiguration['test'],
): TestProjectInlineConfiguration {
  return { extends: true, test: { name, ...test } };
}

function projects(): TestProjectInlineConfiguration[] {
  if (tier === 'release') return [project('release', { include: [release] })];
  if (tier === 'soak') {
    return [
      project('soak', { include: [soak] }),
      project('full size', { include: sizedFiles, testTimeout: hangingMs }),
    ];
  }
  return [
    project('computing', { include: computing, exclude: left, ...sharingSimulations }),
    project('serving', {
      include: serving,
      exclude: [...left, ...computing, ...simulating],
      ...sharingRealTime,
    }),
    project('programs', {
      include: programs,
      exclude: [...left, ...computing, ...simulating],
      ...sharingRealTime,
    }),
    project('simulating', { include: simulating, exclude: left }),
    project('others', {
      include: [all],
      exclude: [...left, ...computing, ...serving, ...programs],
    }),
  ];
}

export default defineConfig({
  plugins: [constantExports, portableCache, compiled ? compiledSources(compiled) : []],
  test: {
    projects: projects(),
    pool: 'forks',
    setupFiles: ['test/runner/byte-equality.ts'],
    sequence: { sequencer: SlowestFirst },
    env,
    ...moduleCache,
    server: { deps: { external: alreadyBuilt } },
    // More workers than cores, because tests wait for processes and clocks, and the long ones most.
    maxWorkers: tier === 'ci' ? 4 : 3,
    // Show output only for failing tests.
    silent: 'passed-only',
    // Under scripts/test.mjs, a forgotten `.only` must fail, because it skips the other tests.
    allowOnly: !process.env.QUORATE_TEST_RESULTS,
    testTimeout: tier === 'soak' ? 2 * soakMinutes * 60_000 : hangingMs,
    hookTimeout: hangingMs,
    coverage: {
      provider: 'v8',
      include: ['src/**/*.ts'],
      exclude: ['**/*.test.ts'],
      reporter: ['text', 'json-summary'],
    },
  },
});
