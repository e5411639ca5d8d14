/**
 * Finds out which members of an etcd cluster are alive. A URL does not identify a member (several
 * may advertise localhost or a load balancer), so each response is attributed by the id in its
 * header.
 */
import { methodOf } from '../../../etcd/methods.ts';
import { peerReportOf, peerReportRequest } from '../../../etcd/peer-report.ts';
import * as pb from '../../../etcd/proto/gen/etcdserverpb/rpc_pb.ts';
import { parseClientUrls } from '../../../etcd/urls.ts';
import type { Logger } from '../../../ports/logger.ts';
import type { EtcdConnections } from './etcd-connections.ts';

const statusMethod = methodOf(pb.Maintenance.method.status);

export interface ProbedMember {
  readonly member: pb.Member;
  /** The member's own response, if one of the URLs led to it. */
  readonly status: pb.StatusResponse | undefined;
  /** Whether the member responded, or a member that responded is connected to it. */
  readonly reachable: boolean;
  readonly leader: boolean;
  readonly voter: boolean;
}

/** Requests the status from every configured endpoint and every advertised client URL. */
export async function probeMembers(
  connections: EtcdConnections,
  { header, members }: pb.MemberListResponse,
  logger: Logger,
): Promise<ProbedMember[]> {
  const urls = new Set([...connections.urls, ...members.flatMap(({ clientURLs }) => clientURLs)]);
  const probe = async (url: string): Promise<pb.StatusResponse[]> => {
    try {
      const [endpoint] = parseClientUrls([url], 'client URL');
      const status = await connections.callEndpoint(endpoint!, statusMethod, peerReportRequest());
      return status.header?.clusterId === header?.clusterId ? [status] : [];
    } catch (error) {
      logger.debug({ err: error, url }, 'status request failed');
      return [];
    }
  };
  const statuses = (await Promise.all([...urls].map(probe))).flat();
  // Sort the newest first: a partitioned member may still report an earlier term's leader and
  // voters.
  statuses.sort((a, b) => Number(b.raftTerm - a.raftTerm || b.raftIndex - a.raftIndex));
  const leaderId = statuses.find(({ leader }) => leader !== 0n)?.leader;
  const reports = statuses.flatMap(peerReportOf);
  return members.map((member) => {
    const status = statuses.find((each) => each.header?.memberId === member.ID);
    const seen = reports.filter(({ id }) => id === member.ID);
    return {
      member,
      status,
      reachable: status !== undefined || seen.some(({ reachable }) => reachable),
      leader: member.ID === leaderId,
      voter: reports.length === 0 ? !member.isLearner : seen[0]?.voter === true,
    };
  });
}
