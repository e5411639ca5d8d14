/** What a member knows about the others. */
import { withUpgradeTags } from '../../engine/cluster/upgrade-tag.ts';
import type { Engine } from '../../engine/engine.ts';
import { SYSTEM_GROUP } from '../../engine/ids.ts';
import type { MemberId } from '../../raft/entry.ts';

/** The local view of a cluster member. */
export interface MemberInfo {
  readonly id: MemberId;
  readonly name: string;
  /** The member's peer address. */
  readonly address: string;
  readonly tags: Readonly<Record<string, string>>;
  /** `voter` once every group that is open on this member counts its vote. */
  readonly role: 'voter' | 'learner' | 'joining';
  /** Whether it remains a learner until it is promoted through `Member.learners`. */
  readonly awaitsPromotion: boolean;
  /** Whether the member leads the system group, the internal Raft group that manages membership. */
  readonly leader: boolean;
}

/** The cluster's members, as far as this one knows. */
export function memberInfos(engine: Engine): MemberInfo[] {
  const replica = engine.replica(SYSTEM_GROUP)!;
  const { voters, learners } = replica.configuration;
  const replicas = [...engine.replicas()];
  return engine.system.state.members.map(({ id, name, address, tags, awaitsPromotion = false }) => {
    const votes = replicas.every(({ configuration }) => configuration.voters.includes(id));
    const hasJoined = voters.includes(id) || learners.includes(id);
    const role = votes ? 'voter' : hasJoined ? 'learner' : 'joining';
    const leader = replica.leader === id;
    return {
      id,
      name,
      address,
      tags: withUpgradeTags(tags, {}),
      role,
      awaitsPromotion,
      leader,
    };
  });
}
