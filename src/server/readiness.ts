/**
 * Reports a server as ready once its URLs are published and it knows the leader, so that writes and
 * health checks then succeed. A member that restarts without a quorum reports ready after a
 * timeout, because it can still serve local reads.
 */
import type { Kv } from '../kv/api.ts';
import type { Member } from '../member/member.ts';
import type { Clock } from '../ports/clock.ts';
import { waitAtMost } from '../ports/sleep.ts';

/**
 * Resolves when a newly added member is a voter, or a learner awaiting manual promotion. If it
 * reported healthy earlier, a rolling update could stop the next member and lose the quorum.
 * Rejects with the signal's reason.
 */
export async function untilCounted(
  kv: Pick<Kv, 'isVoter' | 'isLearner'>,
  member: Pick<Member, 'onMembership'>,
  signal: AbortSignal,
): Promise<void> {
  let stopListening = (): void => {};
  const counted = new Promise<void>((resolve, reject) => {
    const check = (): void => {
      if (kv.isVoter || kv.isLearner) resolve();
    };
    const abort = (): void => reject(signal.reason);
    signal.addEventListener('abort', abort, { once: true });
    const stopHearing = member.onMembership(check);
    stopListening = () => {
      stopHearing();
      signal.removeEventListener('abort', abort);
    };
    if (signal.aborted) abort();
    check();
  });
  await counted.finally(stopListening);
}

/** Publishes the member's URLs. Resolves within `limitMs` with whether there is a leader. */
export async function untilReady(
  kv: Pick<Kv, 'setClientUrls' | 'onLeadership'>,
  clientUrls: readonly string[],
  { clock, limitMs }: { readonly clock: Pick<Clock, 'after'>; readonly limitMs: number },
): Promise<boolean> {
  const known = kv.setClientUrls(clientUrls);
  let stopListening = (): void => {};
  const led = new Promise<void>((resolve) => {
    stopListening = kv.onLeadership(({ leaderId }) => {
      if (leaderId !== 0n) resolve();
    });
  });
  const ready = await waitAtMost(clock, limitMs, Promise.all([known, led]));
  stopListening();
  return ready !== undefined;
}
