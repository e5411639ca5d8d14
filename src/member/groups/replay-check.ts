/** Waits until a member has checked a typed machine against the agreed hashes. */
import { QuorateError } from '../../base/errors.ts';
import type { RequestOptions } from '../requests.ts';
import type { Group, GroupHost } from './group.ts';

const pollMs = 20;

/**
 * A member that restarts among other voters compares only its own log, because it may have no quorum.
 * @throws QuorateError `replica-diverged`, `timeout`, `aborted`, or what stops the member
 */
export async function replayChecked(
  group: Group,
  host: GroupHost,
  { signal, timeoutMs }: RequestOptions,
): Promise<void> {
  const deadlineMs = host.nowMs() + (timeoutMs ?? Number.POSITIVE_INFINITY);
  const limits = (): RequestOptions => ({
    ...(signal && { signal }),
    timeoutMs: Math.max(1, Math.min(Number.MAX_SAFE_INTEGER, deadlineMs - host.nowMs())),
  });
  await group.applied(0, limits());
  const { core } = host.engine.replica(group.id)?.raft ?? {};
  const isPeer = core?.isVoter(host.engine.self) === true && !core.isOnlyVoter;
  if (core === undefined || isPeer) return;
  const index = await group.readIndex(limits());
  while (!host.engine.hashes.prove(group.id, index)) {
    await new Promise<void>((resolve) => host.after(pollMs, resolve));
    await group.applied(0, limits());
    if (host.nowMs() >= deadlineMs)
      throw new QuorateError('timeout', `the members have not compared group ${group.name} yet`);
  }
}
