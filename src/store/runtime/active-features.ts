/** For callers that do without a feature until it is active, instead of failing. */
import type { Release } from '../../base/features.ts';
import { recheckMs } from './cluster-mode.ts';
import type { Core } from './core.ts';

const checkedMs = new WeakMap<Core, number>();

/** While the feature is missing, it checks the cluster again periodically. */
export function hasFeature(core: Core, release: Release): boolean {
  const { cluster } = core.executor;
  if (cluster.has(release)) return true;
  const nowMs = core.clock.monotonicMs();
  if (cluster.isNative && nowMs - (checkedMs.get(core) ?? -recheckMs) >= recheckMs) {
    checkedMs.set(core, nowMs);
    cluster.check({ signal: core.client.closed, timeoutMs: recheckMs }).catch((err: unknown) => {
      core.logger.debug({ err }, "could not check the cluster's features");
    });
  }
  return false;
}
