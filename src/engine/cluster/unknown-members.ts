/**
 * Accepts members that joined while this one was offline. Only the leader could replicate them, but
 * it may be one of them or need this member's vote first. So an authenticated unknown peer is asked
 * for the member list, which is trusted until the system group's log catches up. (Raft followers
 * accept leaders outside their configuration for the same reason, thesis §4.2.2.)
 */
import { emptyBytes } from '../../raft/entry.ts';
import { callKinds } from '../call-kinds.ts';
import type { Context } from '../context.ts';
import type { LinkId } from '../peers/link.ts';
import type { Cluster } from './cluster.ts';
import { decodeJoined } from './join-call.ts';

export class UnknownMembers {
  readonly #context: Context;
  readonly #cluster: Cluster;

  constructor(context: Context, cluster: Cluster) {
    this.#context = context;
    this.#cluster = cluster;
  }

  /** @param refuse closes the link if its peer is still not a known member */
  verify(link: LinkId, refuse: () => void): void {
    const { peers, nowMs, settings } = this.#context;
    const deadlineMs = nowMs + settings.callMsMax;
    const request = { kind: callKinds.members, payload: emptyBytes, deadlineMs };
    peers.callLink(link, request, (result) => {
      if (result.ok) this.#cluster.mergeMembers(decodeJoined(result.value).members);
      refuse();
    });
  }
}
