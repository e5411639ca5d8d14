/** Whether a store can serve reads and writes right now, and whether its process should get traffic. */
import { readOptions } from '../../base/known-options.ts';
import { rangeRequest } from '../../mvcc/make-request.ts';
import type { AttemptLimits, Backend } from '../backends/backend.ts';
import { describeError, hasCode, isTransient } from '../backends/calls/failures.ts';
import { ownPrefix } from '../backends/key-layout.ts';
import type { Core } from './core.ts';
import { type CallOptions, callOptionNames } from './options.ts';

/** The result of `store.health()`. It can be sent as JSON. */
export interface StoreHealth {
  /** Whether this instance can read and write. */
  readonly ok: boolean;
  /**
   * For readiness probes: the store has caught up once, and is not closing, corrupt or in a split cluster.
   * It stays true without a quorum or space, which every replica lacks at the same time.
   */
  readonly ready: boolean;
  /**
   * `no-quorum` includes a cluster that cannot be reached and disks that hang, and `corrupt` a quarantined member. `error` is
   * anything else, such as `peers` that belong to another cluster.
   */
  readonly status: 'ok' | 'no-quorum' | 'no-space' | 'corrupt' | 'closed' | 'error';
  /** What is wrong. Absent if `ok`. */
  readonly message?: string;
  /** A problem that does not affect readiness, with its cause: a stalled backup, a hung disk, little space, a hung scheduled run, or an expiring certificate. */
  readonly warning?: string;
}

/** The default timeout, just under the one second that Kubernetes gives a probe by default. */
const timeoutMsDefault = 900;
const messages = {
  'no-space': 'the store is full: delete keys, drain queues, free disk space or raise the quota',
  corrupt: 'the cluster has raised the CORRUPT alarm: replace the affected member',
  closed: 'the store is closed or closing',
};

type Finding = Omit<StoreHealth, 'ready'>;

/** The backends that have caught up, or have reached a member that has. */
const caughtUp = new WeakSet<Backend>();

export function markCaughtUp(backend: Backend): void {
  caughtUp.add(backend);
}

export async function healthOf(core: Core, options: CallOptions): Promise<StoreHealth> {
  const { backend } = core.client;
  const { ok, ...finding } = await check(core, readOptions(options, callOptionNames));
  const hasQuorum = ok || finding.status === 'no-space';
  if (hasQuorum || core.executor.cluster.mode !== undefined) markCaughtUp(backend);
  const isWaiting = finding.status === 'no-quorum' && caughtUp.has(backend);
  const isStopping = core.phase.hasReached('unready');
  return { ok, ready: (hasQuorum || isWaiting) && !isStopping, ...finding };
}

async function check(core: Core, options: CallOptions): Promise<Finding> {
  try {
    core.phase.throwIfReached('draining');
    return await probe(core, options);
  } catch (error) {
    if (hasCode(error, 'closing')) return { ok: false, status: 'closed', message: messages.closed };
    const status = isTransient(error) ? 'no-quorum' : 'error';
    return { ok: false, status, message: describeError(error).error };
  }
}

/** Resolves when the member in use has applied every acknowledged write, which takes a quorum. */
export async function readBarrier(backend: Backend, limits: AttemptLimits): Promise<void> {
  try {
    await backend.call('range', rangeRequest(`${ownPrefix}health`), limits);
  } catch (error) {
    // Denied access is not a health problem. The probe's read of the alarms still checks the
    // quorum.
    if (!hasCode(error, 'access-denied')) throw error;
  }
}

/** Calls the backend directly, so that a backlog of batched calls does not delay the probe. */
function probe(
  { client, executor, warnings }: Core,
  { signal, timeoutMs = timeoutMsDefault }: CallOptions,
) {
  const { backend } = client;
  backend.checkConnected();
  return client.retry({ signal, timeoutMs }, async (limits): Promise<Finding> => {
    const checks = Promise.all([executor.cluster.status(limits), readBarrier(backend, limits)]);
    // If the member reports a fault, report that instead: it explains why these checks fail or
    // hang.
    checks.catch(() => {});
    const fault = await backend.fault(limits);
    if (fault !== undefined && fault.status !== 'ok') return { ok: false, ...fault };
    const [status] = await checks;
    const alarm = status === undefined ? await backend.alarm(limits) : status.alarm;
    const warning = [fault?.message, status?.warning, ...warnings].filter(Boolean).join('; ');
    return alarm === undefined
      ? { ok: true, status: 'ok', ...(warning && { warning }) }
      : { ok: false, status: alarm, message: messages[alarm] };
  });
}
