/** Rejects a cluster that cannot run machines, before anything is loaded or written. */
import { nativeRequired } from '../../primitives/view.ts';
import type { Core } from '../runtime/core.ts';
import type { Limits } from '../runtime/deadline.ts';

/** @throws QuorateError `native-store-required`, `timeout`, `aborted`, `closing` */
export async function requireMachines({ client, executor }: Core, limits: Limits): Promise<void> {
  const { cluster } = executor;
  // Idempotency keys and tickets expire, which a write can ask for since release 0.4.
  const isSupported = (): boolean => cluster.isNative && cluster.has('release-0.4');
  if (!isSupported()) await client.retry(limits, (attempt) => cluster.check(attempt));
  if (!isSupported()) throw nativeRequired('machines');
}
