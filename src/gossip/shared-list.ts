/**
 * Joins through the `join` option. A list that includes this member is taken to be shared by all:
 * one of them must start first, so it opens alone if no other responds. It then retries each
 * address until a member is there, because groups that started apart would never meet otherwise.
 */
import { hasCode } from '../base/has-code.ts';
import type { Cancel } from '../ports/callbacks.ts';
import type { Clock } from '../ports/clock.ts';
import { formatAddress } from './address.ts';
import type { Agent } from './agent.ts';
import { describeFailures, failedAs, type JoinAttempt, joinResult } from './joining.ts';
import type { LogTail } from './log-tail.ts';

/** The delay between attempts doubles from the first value to the second. */
const firstDelayMs = 1_000;
const delayMsMax = 30_000;

/** Rejects with `gossip-join-failed`, or resolves with a function that stops the retries. */
export async function joinAtStart(
  agent: Agent,
  addresses: readonly string[],
  { clock, log, signal }: { clock: Clock; log: LogTail; signal: AbortSignal | undefined },
): Promise<Cancel> {
  const first = await agent.tryJoin(addresses, signal === undefined ? {} : { signal });
  const isShared = failedAs(first, 'self');
  if (!isShared || failedAs(first, 'rejected')) joinResult(first);
  if (!isShared) return () => {};
  if (first.joined === 0) {
    const failures = describeFailures(first);
    log.write('warn', 'no other member responded; running alone and retrying', { failures });
  }

  const stopped = new AbortController();
  let timer: Cancel | undefined;
  const retry = async (delayMs: number): Promise<void> => {
    const known = new Set(agent.members.alive().map(({ address }) => formatAddress(address)));
    const attempt = await agent.tryJoin(addresses, { signal: stopped.signal }, known);
    if (failedAs(attempt, 'rejected')) {
      log.write('warn', 'could not join a member; retrying', {
        failures: describeFailures(attempt),
      });
    }
    schedule(attempt, Math.min(delayMsMax, delayMs * 2));
  };
  const schedule = ({ failures }: JoinAttempt, delayMs: number): void => {
    if (stopped.signal.aborted) return;
    // A host name that resolves only to this member may resolve to others later.
    const isAlone = agent.members.alive().length <= 1;
    if (!isAlone && failures.every(({ kind }) => kind === 'self')) return;
    timer = clock.after(delayMs, () => {
      retry(delayMs).catch((err: unknown) => {
        const isStopping = stopped.signal.aborted || hasCode(err, 'gossip-stopped');
        if (!isStopping) log.write('error', 'stopped retrying to join', { err });
      });
    });
  };
  schedule(first, firstDelayMs);
  return () => {
    stopped.abort();
    timer?.();
  };
}
