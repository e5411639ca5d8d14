/** Servers in the hands of an operator, in the words of etcd's protocol. */
import { create } from '@bufbuild/protobuf';
import { QuorateError } from '../base/errors.ts';
import { methodOf } from '../etcd/methods.ts';
import * as pb from '../etcd/proto/gen/etcdserverpb/rpc_pb.ts';
import { parseClientUrls } from '../etcd/urls.ts';
import type { Method } from '../grpc/method.ts';
import {
  EtcdConnections,
  type EtcdPorts,
  type EtcdTarget,
} from '../store/backends/etcd-connections.ts';
import { codedError } from '../store/backends/etcd-errors.ts';
import type { OperatedMember, Operation } from './operation.ts';

const changeMsMax = 10_000;

const methods = {
  list: methodOf(pb.Cluster.method.memberList),
  add: methodOf(pb.Cluster.method.memberAdd),
  remove: methodOf(pb.Cluster.method.memberRemove),
  promote: methodOf(pb.Cluster.method.memberPromote),
  status: methodOf(pb.Maintenance.method.status),
};

export class EtcdOperation implements Operation {
  readonly #connections: EtcdConnections;
  readonly #target: EtcdTarget;

  constructor(ports: EtcdPorts, target: EtcdTarget) {
    this.#connections = new EtcdConnections(ports, target);
    this.#target = target;
  }

  async members(): Promise<readonly OperatedMember[]> {
    const listed = await this.#list();
    const states = await Promise.all(listed.map((member) => this.#statusOf(member)));
    return listed.map((member, at) => {
      const state = states[at];
      const role = member.name === '' ? 'announced' : member.isLearner ? 'learner' : 'voter';
      return {
        ...{ id: member.ID.toString(16), name: member.name, role },
        ...{ addresses: member.peerURLs, clientUrls: member.clientURLs },
        leader: states.some((each) => each?.leader === member.ID),
        reachable: state !== undefined,
        ...(state === undefined ? {} : { version: state.version, sizeBytes: Number(state.dbSize) }),
        problems: state?.errors ?? [],
      };
    });
  }

  async add(address: string, { learner }: { readonly learner: boolean }): Promise<void> {
    const request = create(pb.MemberAddRequestSchema, { peerURLs: [address], isLearner: learner });
    await this.#change(methods.add, request);
  }

  async remove(id: string): Promise<void> {
    await this.#change(methods.remove, create(pb.MemberRemoveRequestSchema, { ID: idOf(id) }));
  }

  async promote(id: string): Promise<void> {
    await this.#change(methods.promote, create(pb.MemberPromoteRequestSchema, { ID: idOf(id) }));
  }

  close(): void {
    this.#connections.close();
  }

  /** As any of them knows it: also while nobody leads. */
  async #list(): Promise<readonly pb.Member[]> {
    let failure: unknown;
    for (const endpoint of this.#target.endpoints) {
      try {
        const request = create(pb.MemberListRequestSchema);
        return (await this.#connections.askOne(endpoint, methods.list, request)).members;
      } catch (error) {
        failure = codedError(error);
      }
    }
    throw failure;
  }

  /** Undefined where the member does not answer here. */
  async #statusOf({ clientURLs }: pb.Member): Promise<pb.StatusResponse | undefined> {
    for (const url of clientURLs) {
      try {
        const [endpoint] = parseClientUrls([url], 'client URL');
        const request = create(pb.StatusRequestSchema);
        return await this.#connections.askOne(endpoint!, methods.status, request);
      } catch {
        // Another of its addresses may lead there.
      }
    }
    return undefined;
  }

  async #change<Request, Response>(
    method: Method<Request, Response>,
    request: Request,
  ): Promise<void> {
    await this.#connections.unary(method, request, { timeoutMs: changeMsMax });
  }
}

function idOf(text: string): bigint {
  if (/^[0-9a-f]{1,16}$/.test(text)) return BigInt(`0x${text}`);
  throw new QuorateError('member-not-found', `${text} is no id of a member`);
}
