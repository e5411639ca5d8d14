/** The member list reported during bootstrap, which comes from the configured peers. */
import { bootstrapState } from '../../engine/cluster/initial-state.ts';
import type { MemberOptions } from '../options.ts';
import type { MemberInfo } from './member-info.ts';

/** The members that the cluster will have if these peers bootstrap it together. */
export function awaitedMembers({ peers = [] }: Pick<MemberOptions, 'peers'>): MemberInfo[] {
  return bootstrapState(peers, 0).members.map(({ id, name, address, tags }) => {
    return { id, name, address, tags, role: 'joining', awaitsPromotion: false, leader: false };
  });
}
