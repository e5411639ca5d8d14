/**
 * `quorate bootstrap`: lets a new cluster form, once, if its replicas find each other through DNS
 * and have no bucket.
 */
import { bootstrapCluster } from '../cluster.ts';
import { parseFlags } from './flags.ts';

export const bootstrapUsage = `quorate bootstrap --data DIR   start a new cluster whose replicas use only DNS

  --data DIR             the dataDir of one replica, which may be running and waiting

  DNS cannot tell a first start from a partition, so replicas without a bucket never start a cluster by
  themselves. Run this once, for one replica only. It then starts an empty cluster unless it finds one,
  and the others join it. Never run it from a start script.

  Example: kubectl exec web-0 -- npx quorate bootstrap --data /data`;

/** Runs the command. Throws `invalid-config` for invalid flags, and data directory errors. */
export async function bootstrapCommand(args: readonly string[]): Promise<number> {
  const { flags, positionals } = parseFlags(args, { data: 'text' });
  if (flags.data === undefined || positionals.length > 0) {
    console.error(`Missing --data DIR.\n\n${bootstrapUsage}`);
    return 2;
  }
  await bootstrapCluster({ dataDir: flags.data });
  console.log(`The replica in ${flags.data} will start a new cluster, unless it finds one.`);
  return 0;
}
