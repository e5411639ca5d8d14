/** Logs every change of a group's leader. */
import type { Engine } from '../../engine/engine.ts';
import { type GroupId, SYSTEM_GROUP } from '../../engine/ids.ts';
import type { Logger } from '../../ports/logger.ts';
import { type MemberId, NO_MEMBER } from '../../raft/entry.ts';

export class LeaderLog {
  readonly #leaders = new Map<GroupId, MemberId>();
  readonly #logger: Logger;

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  note(engine: Engine, change: { group: GroupId; leader: MemberId; term: number }): void {
    const { group: id, leader: leaderId, term } = change;
    const previous = this.#leaders.get(id) ?? NO_MEMBER;
    if (previous === leaderId) return;
    this.#leaders.set(id, leaderId);
    const { groups } = engine.system.state;
    const group =
      id === SYSTEM_GROUP ? 'system' : (groups.find((each) => each.id === id)?.name ?? id);
    const subject = leaderId === NO_MEMBER ? previous : leaderId;
    const leader =
      engine.cluster.members.find((each) => each.id === subject)?.name ?? `member ${subject}`;
    const message =
      leaderId === NO_MEMBER
        ? `group ${group} lost its leader ${leader}`
        : `${leader} is now the leader of group ${group}`;
    this.#logger.info({ group, leader, term }, message);
  }

  forget(group: GroupId): void {
    this.#leaders.delete(group);
  }
}
