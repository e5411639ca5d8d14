/**
 * A replica serves before it becomes a voter, so a test that kills one must first wait until the
 * others have been promoted.
 */
import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { until } from '../processes/waiting.ts';

const cli = fileURLToPath(new URL('../../dist/cli/main.js', import.meta.url));

export const runOnBucket = (bucket: string, ...args: string[]) =>
  promisify(execFile)(process.execPath, [cli, ...args, '--bucket', bucket]);

/** Waits until the self-managing cluster with this bucket directory can lose any one replica. */
export function untilFaultTolerant(bucket: string): Promise<void> {
  return until('the cluster to tolerate a failure', () =>
    runOnBucket(bucket, 'status', '--json').then(
      ({ stdout }) => JSON.parse(stdout).cluster?.failuresTolerated > 0,
      // The command fails while there is no leader.
      () => false,
    ),
  );
}
