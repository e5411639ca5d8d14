/** A replica's connection to a cluster of which it is not a member. */
import type { CancelSignal } from '../../base/cancel-signal.ts';
import { Client } from '../../client/client.ts';
import type { ClientPorts } from '../../client/connection.ts';
import type { MemberOptions } from '../../member/options.ts';
import type { RequestOptions } from '../../member/requests.ts';
import {
  type BucketQuestion,
  type BucketSighting,
  type CoordinatorRequest,
  decodeMessage,
  encodeRequest,
  type Position,
  type RolesRequest,
  type Verdict,
} from '../messages.ts';
import type { Endpoint } from '../record/record.ts';

/** What a replica needs to authenticate. */
export type Access = Pick<MemberOptions, 'secret' | 'tls'>;

/**
 * Longer than the timeout of one attempt, so that there is time to try another member if one hangs.
 */
const requestMsMax = 2_500;

export class ClusterConnection {
  readonly client: Client;
  /** The cluster to connect to. 0 accepts any cluster, and is replaced at the first response. */
  clusterId: number;

  /** @param endpoints at least one. A name is empty if it is unknown. */
  constructor(
    ports: ClientPorts,
    access: Access,
    clusterId: number,
    endpoints: readonly Endpoint[],
  ) {
    this.clusterId = clusterId;
    const { secret, tls } = access;
    this.client = new Client(ports, {
      endpoints: endpoints.map(({ address }) => address),
      ...(secret === undefined ? {} : { secret }),
      ...(tls === undefined ? {} : { tls }),
    });
    this.use(endpoints);
  }

  /**
   * Sets the members to try. Addresses get reused, so the handshake rejects those of other
   * clusters.
   */
  use(endpoints: readonly Endpoint[]): void {
    if (endpoints.length > 0) this.client.redirect(this.clusterId, endpoints);
  }

  /** @throws QuorateError `timeout`, `aborted`, `wrong-secret`, `wrong-cluster` */
  async request(request: CoordinatorRequest, limits: RequestOptions): Promise<Verdict> {
    const verdict = await this.#send<Verdict>(request, limits);
    this.clusterId = verdict.clusterId;
    this.use(verdict.endpoints);
    return verdict;
  }

  /** The connected member's own log position. This request is not forwarded to the coordinator. */
  position(limits: RequestOptions): Promise<Position> {
    return this.#send({ type: 'position' }, limits);
  }

  sighting(question: BucketQuestion, signal: CancelSignal): Promise<BucketSighting> {
    return this.#send(question, { signal });
  }

  async #send<Response>(request: RolesRequest, limits: RequestOptions): Promise<Response> {
    const call = { group: '', bytes: encodeRequest(request) };
    const bytes = await this.client.requests.run(
      { timeoutMs: requestMsMax, ...limits },
      (attempts) => attempts.request('operator', call, false, true),
      'lease',
    );
    return decodeMessage<Response>(bytes);
  }
}
