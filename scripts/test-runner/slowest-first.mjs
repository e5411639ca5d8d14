/**
 * Starts the slowest test files first, so that no core idles at the end of a run. On a fresh clone,
 * vitest knows only the files' sizes, and the slowest files are among the smallest.
 */
import { join } from 'node:path';
import { BaseSequencer } from 'vitest/node';
import { root } from '../set-up/root.mjs';

/**
 * The files that take about a minute or more in CI. Keep those of one project together: vitest reuses
 * a process only for the next file in line. Simulations need no entry, because their project is next.
 */
export const slowFiles = [
  'package/next',
  'package/nestjs',
  'cluster/deploys/processes',
  'package/installed',
  'package/limiters',
  'package/webhooks',
  'memory/idle-waiters',
  'docs/examples',
  'cli/printed-commands',
  'compat/rollback',
  'compat/upgrade',
  'compat/stores/stores',
  'compat/cluster',
  'console/demo',
  'store/backends/worker-thread',
  'etcd/etcdctl',
  'real-disk/power-loss',
  'store/workflows/process-crashes',
  'store/topics/pacing',
  'cli/bucket-commands',
  'store/adapters/local-sessions',
].map((name) => join(root, 'test', `${name}.ci.test.ts`));

export class SlowestFirst extends BaseSequencer {
  /**
   * @override
   * @param {import('vitest/node').TestSpecification[]} files
   */
  async sort(files) {
    const rank = (/** @type {{ moduleId: string }} */ { moduleId }) => {
      const at = slowFiles.indexOf(join(moduleId));
      return at === -1 ? slowFiles.length : at;
    };
    return (await super.sort(files)).sort((a, b) => rank(a) - rank(b));
  }
}
