/**
 * Members that came while this one was away. It knows nothing of them, and only the leader could tell
 * it, which may be one of them, or need this member's vote first. So each is asked who the members
 * are, and believed, as it has proven that it knows the cluster; once the system group's log has come
 * this far, that says the same. (Raft's followers listen to leaders outside their configuration for
 * the same reason, thesis §4.2.2.)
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

  /** @param refuse ends the link where its member is not among those that there are */
  ask(link: LinkId, refuse: () => void): void {
    const { peers, nowMs, settings } = this.#context;
    const deadlineMs = nowMs + settings.callMsMax;
    const question = { kind: callKinds.members, payload: emptyBytes, deadlineMs };
    peers.callLink(link, question, (result) => {
      if (result.ok) this.#cluster.heard(decodeJoined(result.value).members);
      refuse();
    });
  }
}
