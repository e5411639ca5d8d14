import { defineConfig, type TestProjectInlineConfiguration } from 'vitest/config';

/**
 * Which tests run is a matter of the tier, which the runner names: `test` by default, `ci` with
 * the longer ones added, `soak` for those that go on as long as they are told.
 */
const tier = process.env.QUORATE_TIER ?? 'test';
/** What waits gives up long before, and says for what: no slow machine must come to this. */
const hangingMs = 600_000;
const folders = '{src,test,systems}';
const soak = `${folders}/**/*.soak.test.ts`;
const ci = `${folders}/**/*.ci.test.ts`;

/**
 * A file in a process of its own loads up to five hundred modules and runs them cold. So most share
 * processes, and clean up behind themselves.
 *
 * Those that only compute, whole simulated clusters included, have some to themselves: while a
 * simulation runs, nobody may look at the clock.
 */
const computing = [
  'src/{base,engine,http2,kv,lab,mvcc,primitives,raft,recording,sim,swim}/**/*.test.ts',
  'src/machine/{json-text,page-tree,value-codec}.test.ts',
  'src/{etcd/convert,server/settings}/**/*.test.ts',
  'test/{engine,member-world,mvcc,raft,raft-properties,raft-suite,sim,transcripts}/**/*.test.ts',
  'test/{store,gossip,kv}/{*-world,healing}{,.ci}.test.ts',
  'test/machine/world-upgrade.test.ts',
];
/**
 * Those that open members and servers with real sockets and files; one sees the first line that a
 * process logs.
 */
const serving = [
  'src/{cli,client,console,gossip,machine,member,platform,server,storage,store}/**/!(standard-error).test.ts',
  'test/{backup,client,console,discovery,etcd,store,gossip,grpc,kv,machine,member}/**/!(*.ci).test.ts',
];
/** The others start programs, or measure what this process takes. */
const all = `${folders}/**/*.test.ts`;
const left = tier === 'soak' ? [] : tier === 'ci' ? [soak] : [soak, ci];
const soakMinutes = Number(process.env.QUORATE_SOAK_MINUTES ?? '10');

function project(
  name: string,
  test: TestProjectInlineConfiguration['test'],
): TestProjectInlineConfiguration {
  return { extends: true, test: { name, ...test } };
}

export default defineConfig({
  test: {
    projects:
      tier === 'soak'
        ? [project('soak', { include: [soak] })]
        : [
            project('computing', { include: computing, exclude: left, isolate: false }),
            project('serving', {
              include: serving,
              exclude: [...left, ...computing],
              isolate: false,
            }),
            project('others', { include: [all], exclude: [...left, ...computing, ...serving] }),
          ],
    pool: 'forks',
    // Built releases are loaded as users load them.
    server: { deps: { external: [/\.cache[\\/]released/] } },
    // Many tests wait for processes and clocks: one worker more than the two cores leaves none idle.
    maxWorkers: 3,
    // What a test prints helps where it fails, and is in the way where it passes.
    silent: 'passed-only',
    // A test narrowed by `only` hides the others, and must not pass for all of them.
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
