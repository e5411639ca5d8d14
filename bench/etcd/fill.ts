/** Puts many keys into a cluster. */
import type { Cluster } from './cluster.ts';
import { filling, paths } from './requests.ts';
import { Connection } from './unary.ts';

/** How many transactions are in flight while filling. */
const fillersCount = 8;

export async function fill(cluster: Cluster, prefix: string, count: number): Promise<void> {
  const connection = new Connection(await cluster.leaderPort());
  const bodies = filling(prefix, count)[Symbol.iterator]();
  const filler = async (): Promise<void> => {
    for (let next = bodies.next(); next.done !== true; next = bodies.next()) {
      await connection.call(paths.txn, next.value);
    }
  };
  try {
    await Promise.all(Array.from({ length: fillersCount }, filler));
  } finally {
    connection.close();
  }
}
