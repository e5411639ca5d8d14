/** Keeps a member of a self-managing cluster from serving while it may have been replaced. */
import type { CancelSignal } from '../../base/cancel-signal.ts';
import { QuorateError } from '../../base/errors.ts';
import type { Kv, LeaseGranted, LeaseStatus } from '../../kv/api.ts';
import type { MemberManager } from '../../member/cluster/manager.ts';
import { untilMembership } from '../../member/cluster/until-membership.ts';
import type { Member } from '../../member/member.ts';
import {
  decodeMessage,
  encodeResponse,
  messageKinds,
  type Status,
} from '../../primitives/native/protocol.ts';
import { aborted } from './calls/deadline.ts';
import { ownPrefix } from './key-layout.ts';

const warnEveryMs = 10_000;

/** The methods that need the lease. `lease-gate.test.ts` lists the others, so a new one must join either list. */
export const gatedMethods = {
  range: 'read',
  storeRequest: 'write',
  txn: 'write',
  put: 'write',
  deleteRange: 'write',
  leaseGrant: 'session',
  leaseKeepAlive: 'session',
} as const satisfies Partial<Record<keyof Kv, string>>;

/** Checks each call of `kv` before it starts, and again before it responds. See cluster/lease/lease.ts. */
export function gateCalls(
  kv: Kv,
  manager: MemberManager,
  recoversAutomatically: () => boolean,
): void {
  const check = (maybeApplied: boolean, sessionTtlMs?: number): void => {
    const obstacle = manager.obstacle(sessionTtlMs);
    if (obstacle !== undefined) throw new QuorateError('no-leader', obstacle, { maybeApplied });
  };
  announceFlushes(kv, manager, recoversAutomatically);
  for (const [name, kind] of Object.entries(gatedMethods)) {
    const call = kv[name as keyof Kv] as (input: unknown, options: unknown) => Promise<unknown>;
    const ttlMsOf = kind === 'session' ? sessionTtlMsOf : () => undefined;
    const gated = async (input: unknown, options: unknown): Promise<unknown> => {
      check(false, ttlMsOf(input));
      const result = await call(input, options);
      check(kind !== 'read', ttlMsOf(result));
      return result;
    };
    Object.assign(kv, { [name]: gated });
  }
}

/** A renewal's request is only the id, so its TTL is known from the response. */
function sessionTtlMsOf(message: unknown): number {
  return Math.max(0, (message as Partial<LeaseGranted>).ttlSeconds ?? 0) * 1000;
}

/** Adds to the store's status what runtime/claim-flushes.ts and items/push-backups.ts ask for. */
function announceFlushes(
  kv: Kv,
  manager: MemberManager,
  recoversAutomatically: () => boolean,
): void {
  const { storeRequest } = kv;
  const amend = (response: Uint8Array): Uint8Array =>
    encodeResponse({
      ...decodeMessage<Status>(response).header,
      ...(manager.flushesClaims && { flushesClaims: true }),
      recoversAutomatically: recoversAutomatically(),
    });
  kv.storeRequest = (request, options) => {
    const response = storeRequest(request, options);
    return request[0] === messageKinds.status ? response.then(amend) : response;
  };
}

/**
 * A member that joins without `cluster` cannot honour the lease. It waits until the coordinator has
 * ended that, which it does as soon as it sees the member and can use the bucket.
 */
export async function untilLeaseEnds(member: Member, signal?: CancelSignal): Promise<void> {
  const hasEnded = () => member.engine.system.roles?.isLeased !== true;
  for (;;) {
    const outcome = await untilMembership(member, hasEnded, { limitMs: warnEveryMs, signal });
    if (outcome === 'holds') return;
    if (outcome === 'aborted') throw aborted(signal!.reason);
    const text =
      'this member lacks `cluster`, so it waits until the others have switched automatic recovery off: check that they can use their bucket';
    member.logger.warn({}, text);
  }
}

/** Ends the sessions that a recovery has restored, whose holders may belong to the replaced cluster. */
export async function endRestoredSessions(kv: Kv): Promise<void> {
  for await (const { id } of sessionsOf(kv)) {
    await kv.leaseRevoke(id).catch((error: unknown) => {
      if (!(error instanceof QuorateError) || error.code !== 'lease-not-found') throw error;
    });
  }
}

export async function longestSessionMs(kv: Kv): Promise<number> {
  let seconds = 0;
  for await (const { grantedTtlSeconds } of sessionsOf(kv))
    seconds = Math.max(seconds, grantedTtlSeconds);
  return seconds * 1000;
}

/** A lease with keys of the application is no session: release 0.2 stored a key's TTL that way. */
async function* sessionsOf(kv: Kv): AsyncGenerator<LeaseStatus> {
  for (const id of await kv.leases()) {
    const lease = await kv.leaseTimeToLive({ id, keys: true });
    if (lease.keys.every((key) => new TextDecoder().decode(key).startsWith(ownPrefix))) yield lease;
  }
}
