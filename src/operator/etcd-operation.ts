/** Implements the operator API for servers, over etcd's protocol. */

import { create } from '@bufbuild/protobuf';
import { QuorateError } from '../base/errors.ts';
import { removalRequest } from '../etcd/forced-removal.ts';
import { methodOf } from '../etcd/methods.ts';
import * as pb from '../etcd/proto/gen/etcdserverpb/rpc_pb.ts';
import type { Method } from '../grpc/method.ts';
import { findMember } from '../member/cluster/member-lookup.ts';
import type { TxnRequest } from '../mvcc/request.ts';
import type { Logger } from '../ports/logger.ts';
import {
  EtcdConnections,
  type EtcdPorts,
  type EtcdTarget,
} from '../store/backends/etcd/etcd-connections.ts';
import { codedError } from '../store/backends/etcd/etcd-errors.ts';
import { probeMembers } from '../store/backends/etcd/etcd-members.ts';
import { txnMessage } from '../store/backends/etcd/etcd-messages.ts';
import type { OperatedMember, Operation } from './operation.ts';

const changeMsMax = 10_000;

const methods = {
  txn: methodOf(pb.KV.method.txn),
  list: methodOf(pb.Cluster.method.memberList),
  add: methodOf(pb.Cluster.method.memberAdd),
  remove: methodOf(pb.Cluster.method.memberRemove),
  promote: methodOf(pb.Cluster.method.memberPromote),
};

export class EtcdOperation implements Operation {
  readonly #connections: EtcdConnections;
  readonly #target: EtcdTarget;
  readonly #logger: Logger;

  constructor(ports: EtcdPorts & { readonly logger: Logger }, target: EtcdTarget) {
    this.#logger = ports.logger;
    this.#connections = new EtcdConnections(ports, target);
    this.#target = target;
  }

  async members(): Promise<readonly OperatedMember[]> {
    const probed = await probeMembers(this.#connections, await this.#list(), this.#logger);
    return probed.map(({ member, status, reachable, leader, voter }) => ({
      id: member.ID.toString(16),
      name: member.name,
      role: member.name === '' ? 'announced' : voter ? 'voter' : 'learner',
      addresses: member.peerURLs,
      clientUrls: member.clientURLs,
      leader,
      reachable,
      ...(status === undefined
        ? {}
        : { version: status.version, sizeBytes: Number(status.dbSize) }),
      problems: status?.errors ?? [],
    }));
  }

  async add(address: string, { learner }: { readonly learner: boolean }): Promise<void> {
    const request = create(pb.MemberAddRequestSchema, { peerURLs: [address], isLearner: learner });
    await this.#change(methods.add, request);
  }

  async remove(member: string, { force }: { readonly force?: boolean } = {}): Promise<void> {
    await this.#change(methods.remove, removalRequest(await this.#idOf(member), force === true));
  }

  async promote(member: string): Promise<void> {
    const ID = await this.#idOf(member);
    await this.#change(methods.promote, create(pb.MemberPromoteRequestSchema, { ID }));
  }

  async #idOf(member: string): Promise<bigint> {
    const { members } = await this.#list();
    const candidates = members.map(({ ID, name }) => ({ longId: ID, name }));
    // The member list may be stale, so pass an unknown id on for the cluster to validate.
    return findMember(candidates, String(member))?.longId ?? idOf(member);
  }

  async transact(request: TxnRequest, timeoutMs: number): Promise<unknown> {
    // After an endpoint has failed, the next attempt goes to the next one.
    for (let left = this.#target.endpoints.length - 1; ; left--) {
      try {
        return await this.#connections.unary(methods.txn, txnMessage(request), { timeoutMs });
      } catch (error) {
        if (left <= 0) throw error;
        this.#logger.debug({ err: error }, 'transaction failed; trying the next endpoint');
      }
    }
  }

  async finalizeRelease(): Promise<void> {
    const text =
      'servers have no rollback window: name a store with `cluster` by --bucket or --member';
    throw new QuorateError('invalid-config', text);
  }

  close(): void {
    this.#connections.close();
  }

  /** Lists the members through the first endpoint that responds. Works without a leader. */
  async #list(): Promise<pb.MemberListResponse> {
    let failure: unknown;
    for (const endpoint of this.#target.endpoints) {
      try {
        const request = create(pb.MemberListRequestSchema);
        return await this.#connections.callEndpoint(endpoint, methods.list, request);
      } catch (error) {
        failure = codedError(error);
      }
    }
    throw failure;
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
  throw new QuorateError('member-not-found', `member ${text} not found`);
}
