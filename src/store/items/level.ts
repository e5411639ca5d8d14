/** The queue options that need the stored formats of release 0.6, and what happens until those are active. */
import { QuorateError } from '../../base/errors.ts';
import { warnOnce } from '../../base/warnings.ts';
import { nativeRequired } from '../../primitives/view.ts';
import { hasFeature } from '../runtime/active-features.ts';
import { levelRemedy } from '../runtime/cluster-mode.ts';
import type { Core } from '../runtime/core.ts';
import type { Limits } from '../runtime/deadline.ts';

export function hasLevel(core: Core): boolean {
  return core.executor.cluster.isNative && hasFeature(core, 'release-0.6');
}

/** For an option that is harmless to ignore: whether it can be used. It warns if not. */
export function mayUse(core: Core, queue: string, option: string): boolean {
  if (hasLevel(core)) return true;
  const why = core.executor.cluster.isNative
    ? levelRemedy
    : 'it needs Quorate members, and a finalized store';
  warnOnce(
    `the option \`${option}\` of queue ${JSON.stringify(queue)} has no effect yet: ${why}`,
    core.logger,
  );
  return false;
}

/** @throws QuorateError `native-store-required` */
export async function requireLevel(
  { client, executor: { cluster } }: Core,
  queue: string,
  option: string,
  limits: Limits,
): Promise<void> {
  if (!cluster.isNative || !cluster.has('release-0.6'))
    await client.retry(limits, (attempt) => cluster.check(attempt));
  const subject = `the option \`${option}\` of queue ${JSON.stringify(queue)}`;
  if (!cluster.isNative) throw nativeRequired(subject);
  if (cluster.has('release-0.6')) return;
  throw new QuorateError('native-store-required', `cannot use ${subject} yet: ${levelRemedy}`, {
    details: { feature: 'release-0.6' },
  });
}
