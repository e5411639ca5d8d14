/**
 * Finds a leader that joined while this member was offline. If this member has also moved, neither
 * can dial the other, and it rejects the probes of a member that it doesn't know. So it asks the
 * members that it is connected to for their lists.
 */
import { callKinds } from '../../engine/call-kinds.ts';
import { decodeJoined } from '../../engine/cluster/join-call.ts';
import { SYSTEM_GROUP } from '../../engine/ids.ts';
import type { Member } from '../../member/member.ts';
import { emptyBytes, NO_MEMBER } from '../../raft/entry.ts';

const askEveryMs = 1_000;

export class LeaderSearch {
  readonly #member: Member;
  #askAtMs: number;

  constructor(member: Member) {
    this.#member = member;
    this.#askAtMs = member.nowMs() + askEveryMs;
  }

  step(): void {
    const member = this.#member;
    const { engine } = member;
    if (engine.replica(SYSTEM_GROUP)!.leader !== NO_MEMBER || member.nowMs() < this.#askAtMs)
      return;
    this.#askAtMs = member.nowMs() + askEveryMs;
    const request = { kind: callKinds.members, payload: emptyBytes, deadlineMs: this.#askAtMs };
    for (const { id } of engine.cluster.members) {
      if (!engine.peers.isUp(id)) continue;
      engine.peers.call(id, request, (result) => {
        if (result.ok) engine.cluster.mergeMembers(decodeJoined(result.value).members);
        else
          member.logger.debug({ member: id, err: result.error }, 'a member did not list its peers');
      });
    }
    member.wake();
  }
}
