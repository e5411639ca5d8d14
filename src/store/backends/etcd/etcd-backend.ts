/** The backend of a store on an etcd or `quorate serve` cluster. */

import { create } from '@bufbuild/protobuf';
import { methodOf } from '../../../etcd/methods.ts';
import * as pb from '../../../etcd/proto/gen/etcdserverpb/rpc_pb.ts';
import { Store, StoreMessageSchema } from '../../../etcd/proto/gen/quoratepb/store_pb.ts';
import { isLongPoll } from '../../../primitives/native/protocol.ts';
import type {
  AttemptLimits,
  Backend,
  BackendPorts,
  BackendUser,
  BackendWatch,
  StoreMember,
  WatchedRange,
  WatchReceiver,
} from '../backend.ts';
import { type LocalMember, type VirtualClock, withDefaults } from '../defaults.ts';
import { etcdCalls } from './etcd-calls.ts';
import { EtcdConnections, type EtcdPorts, type EtcdTarget } from './etcd-connections.ts';
import { probeMembers } from './etcd-members.ts';
import { etcdSnapshot } from './etcd-snapshot.ts';
import { etcdUser } from './etcd-user.ts';
import { EtcdWatch } from './etcd-watch.ts';
import { WatchStreams } from './etcd-watch-streams.ts';

/** etcd times out requests after 7 s, so there is no point in waiting much longer. */
const attemptMsMax = 10_000;

const methods = {
  native: methodOf(Store.method.call),
  poll: methodOf(Store.method.poll),
  alarm: methodOf(pb.Maintenance.method.alarm),
  memberList: methodOf(pb.Cluster.method.memberList),
};

export class EtcdBackend
  extends withDefaults<
    | VirtualClock
    | LocalMember
    | 'pollMs'
    | 'clusterStatus'
    | 'fault'
    | 'obstacle'
    | 'currentRevision'
    | 'farewellMs'
  >()
  implements Backend
{
  readonly #connections: EtcdConnections;
  readonly #watchStreams: WatchStreams;
  readonly call = etcdCalls((_, method, request, limits) =>
    this.#connections.unary(method, request, callOf(limits)),
  );
  readonly #userName: string | undefined;
  #isQuorate = false;

  constructor(ports: EtcdPorts & BackendPorts, target: EtcdTarget) {
    super(ports);
    this.#userName = target.user?.name;
    this.#connections = new EtcdConnections(ports, target);
    this.#watchStreams = new WatchStreams({ connections: this.#connections, clock: ports.clock });
  }

  async native(payload: Uint8Array, limits: AttemptLimits): Promise<Uint8Array> {
    const request = create(StoreMessageSchema, { payload });
    const method = isLongPoll(payload) ? methods.poll : methods.native;
    const response = await this.#connections.unary(method, request, callOf(limits));
    this.#isQuorate = true;
    return response.payload;
  }

  watch(range: WatchedRange, receiver: WatchReceiver): BackendWatch {
    const source = { streams: this.#watchStreams, isQuorate: () => this.#isQuorate };
    return new EtcdWatch(source, range, receiver);
  }

  async members(limits: AttemptLimits): Promise<readonly StoreMember[]> {
    const request = create(pb.MemberListRequestSchema);
    const list = await this.#connections.unary(methods.memberList, request, callOf(limits));
    const probed = await probeMembers(this.#connections, list, this.logger);
    return probed.map(({ member, reachable, leader, voter }) => ({
      id: member.ID.toString(16),
      name: member.name,
      reachable,
      leader,
      voter,
    }));
  }

  async user(limits: AttemptLimits): Promise<BackendUser | undefined> {
    if (this.#userName === undefined) return undefined;
    return etcdUser(this.#connections, this.#userName, callOf(limits));
  }

  async alarm(limits: AttemptLimits): Promise<'no-space' | 'corrupt' | undefined> {
    const request = create(pb.AlarmRequestSchema);
    const { alarms } = await this.#connections.unary(methods.alarm, request, callOf(limits));
    if (alarms.length === 0) return undefined;
    return alarms.some(({ alarm }) => alarm === pb.AlarmType.CORRUPT) ? 'corrupt' : 'no-space';
  }

  backup(): AsyncIterable<Uint8Array> {
    return etcdSnapshot(this.#connections, this.clock);
  }

  /** There is no bucket. */
  async flush(): Promise<boolean> {
    return false;
  }

  async close(): Promise<void> {
    this.#connections.close();
  }
}

function callOf({ signal, timeoutMs }: AttemptLimits) {
  return { signal, timeoutMs: Math.max(1, Math.min(timeoutMs, attemptMsMax)) };
}
