/** The backend of a store that connects to embedded members in other processes. */

import { CancelController } from '../../base/cancel-signal.ts';
import { type ErrorCode, QuorateError } from '../../base/errors.ts';
import { joinBytes } from '../../base/join-bytes.ts';
import { parseJson } from '../../base/json.ts';
import { encodeJson } from '../../base/json-bytes.ts';
import type { Client } from '../../client/client.ts';
import type { Lane } from '../../client/connection.ts';
import { requestFlush } from '../../cluster/backup/flush-client.ts';
import type { ManagedStatus } from '../../member/cluster/manager.ts';
import { hexadecimalId } from '../../member/cluster/member-lookup.ts';
import {
  type ClusterRequest,
  type ClusterStatus,
  operatorRequestKinds,
} from '../../member/cluster/operator-calls.ts';
import { messageKinds } from '../../primitives/native/protocol.ts';
import {
  type AttemptLimits,
  type Backend,
  type BackendPorts,
  type BackendWatch,
  clusterFault,
  type MemberFault,
  type StoreMember,
  type WatchedRange,
  type WatchReceiver,
} from './backend.ts';
import { hasCode } from './calls/failures.ts';
import { type LocalMember, type VirtualClock, withDefaults } from './defaults.ts';
import { etcdCalls } from './etcd/etcd-calls.ts';
import { RemoteWatches } from './remote-watches.ts';
import { storeRequestKinds } from './store-calls.ts';

/** The backend's dependencies. Closing the backend closes the client. */
export interface RemoteBackendInit extends BackendPorts {
  readonly client: Client;
}

export class RemoteBackend
  extends withDefaults<
    VirtualClock | LocalMember | 'user' | 'alarm' | 'obstacle' | 'currentRevision' | 'farewellMs'
  >()
  implements Backend
{
  /**
   * How long a long poll may wait. It is short because the client ends an attempt after two
   * seconds.
   */
  readonly pollMs = 1_000;
  readonly #client: Client;
  readonly #closed = new CancelController();
  readonly #watches: RemoteWatches;
  readonly call = etcdCalls(async (name, method, request, limits) =>
    method.response.decode(await this.#send(name, method.request.encode(request), limits)),
  );

  constructor({ clock, random, logger, client }: RemoteBackendInit) {
    super({ clock, random, logger });
    this.#client = client;
    this.#watches = new RemoteWatches({
      clock,
      random,
      closed: this.#closed,
      send: (request, limits) => this.#send('watches', request, limits),
    });
  }

  /**
   * Sends a cluster status or administration request to a member.
   * @param isResent whether to send it again after a lost response. The store has its own retries.
   */
  async cluster(
    kind: ClusterRequest,
    options: AttemptOptions = {},
    isResent = false,
  ): Promise<ClusterStatus> {
    const payload = joinBytes([Uint8Array.of(operatorRequestKinds.cluster), encodeJson(kind)]);
    const answer = await this.#client.requests.run(options, (request) =>
      request.request('operator', { group: '', bytes: payload }, kind.type !== 'status', isResent),
    );
    return parseJson(new TextDecoder().decode(answer)) as ClusterStatus;
  }

  native(request: Uint8Array, limits: AttemptLimits): Promise<Uint8Array> {
    return this.#send('native', request, limits);
  }

  watch(range: WatchedRange, receiver: WatchReceiver): BackendWatch {
    return this.#watches.watch(range, receiver);
  }

  async members(limits: AttemptLimits): Promise<readonly StoreMember[]> {
    const { members } = await this.cluster({ type: 'status' }, limits).catch(rethrowLost);
    return members.map(({ id, name, reachable, leader, role }) => ({
      id: hexadecimalId(id, members),
      name,
      reachable,
      leader,
      voter: role === 'voter',
    }));
  }

  async clusterStatus(limits: AttemptLimits): Promise<ManagedStatus | undefined> {
    return (await this.cluster({ type: 'status', roles: true }, limits).catch(rethrowLost)).managed;
  }

  /**
   * Reports only a split cluster or a stalled backup. A quarantined member rejects requests, so the client uses
   * another.
   */
  async fault(limits: AttemptLimits): Promise<MemberFault | undefined> {
    const { split, ...problems } = await this.cluster({ type: 'status' }, limits).catch(
      rethrowLost,
    );
    if (split !== undefined) return { status: 'error', message: split };
    return clusterFault(problems);
  }

  async *backup(): AsyncIterable<Uint8Array> {
    yield* await this.#client.backup();
  }

  async flush(limits: AttemptLimits, canWait: boolean): Promise<boolean> {
    try {
      return await requestFlush(
        (bytes) => this.#request(bytes, limits, 'ordinary'),
        limits.signal,
        canWait,
      );
    } catch (error) {
      return hasCode(error, 'unknown-command') ? false : rethrowLost(error);
    }
  }

  close(): Promise<void> {
    this.#closed.fire(undefined);
    return this.#client.close();
  }

  #send(kind: RequestKind, request: Uint8Array, limits: AttemptLimits): Promise<Uint8Array> {
    const head = Uint8Array.of(operatorRequestKinds.application, storeRequestKinds[kind]);
    const isSinglePoll = kind === 'native' && request[0] === messageKinds.poll;
    const lane = isSinglePoll ? 'poll' : lanes[kind];
    return this.#request(joinBytes([head, request]), limits, lane).catch(rethrowLost);
  }

  #request(bytes: Uint8Array, options: AttemptOptions, lane: Lane): Promise<Uint8Array> {
    return this.#client.requests.run(
      options,
      (request) => request.request('operator', { group: '', bytes }),
      lane,
    );
  }
}

type AttemptOptions = Partial<AttemptLimits>;
type RequestKind = keyof typeof storeRequestKinds;

const lanes: Readonly<Record<RequestKind, Lane>> = {
  range: 'ordinary',
  transact: 'ordinary',
  grantLease: 'lease',
  keepLease: 'lease',
  revokeLease: 'lease',
  native: 'batch',
  watches: 'batch',
};

const memberLost = new Set<ErrorCode>([
  'closing',
  'member-failed',
  'removed',
  'link-damaged',
  'send-buffer-full',
  'outcome-unknown',
]);

/**
 * Turns the loss of a member during a request into `connection-lost`. The client does not retry a
 * request that may have been applied, but the store can, because it deduplicates writes. If the
 * client itself has closed, that retry fails with `closing`.
 */
function rethrowLost(error: unknown): never {
  if (!(error instanceof QuorateError) || !error.maybeApplied || !memberLost.has(error.code))
    throw error;
  throw new QuorateError(
    'connection-lost',
    `the member did not finish the request: ${error.message}`,
    { maybeApplied: true, cause: error },
  );
}
