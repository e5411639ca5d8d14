/** Every member of `Kv` either needs the lease, or is listed here with the reason why it does not. */
import { expect, expectTypeOf, it, vi } from 'vitest';
import type { Kv } from '../../kv/api.ts';
import type { MemberManager } from '../../member/cluster/manager.ts';
import { gateCalls, gatedMethods } from './lease-gate.ts';

type Words<Text> = Text extends `${infer First} ${infer Rest}` ? First | Words<Rest> : Text;

type Ungated = Words<
  // A watch promises nothing about time. Its reader confirms that it is current with a gated read.
  | 'watch'
  // Ending a session takes nothing from another holder, and a recovery reads the sessions to end them.
  | 'leaseRevoke leaseTimeToLive leases'
  // These describe or maintain the member, and must work while it has no lease.
  | 'memberList status alarm compact defragment hash hashKv snapshot header clusterId memberId isAnnounced'
  | 'isVoter isLearner isLeader leaderId onLeadership health figures peers setClientUrls close'
  // Only the console's views of a key read these.
  | 'rangeStream keyHistory'
  // These serve only the console's logins and its list of locks.
  | 'consoleLogin consoleLogout consoleCaller permissionsOf leaseKeys'
  // The store calls none of these: they are etcd's locks and administration.
  | 'lock unlock campaign proclaim leader observe resign memberAdd memberRemove memberUpdate memberPromote'
  | 'moveLeader downgrade identify accessControl mayAdminister authEnable authDisable authStatus authenticate'
  | 'userAdd userGet userList userDelete userChangePassword userGrantRole userRevokeRole'
  | 'roleAdd roleGet roleList roleDelete roleGrantPermission roleRevokePermission'
>;

// A type error here means that `Kv` has a new member: add it to `gatedMethods`, or above.
expectTypeOf<Exclude<keyof Kv, Ungated | keyof typeof gatedMethods>>().toBeNever();

it.each(Object.entries(gatedMethods))(
  '%s needs the lease before and after its call',
  async (name, kind) => {
    const call = vi.fn(async () => ({}));
    const kv: Record<string, (input: unknown) => Promise<unknown>> = { [name]: call };
    const obstacle = vi.fn<() => string | undefined>(() => 'the lease has ended');
    gateCalls(kv as unknown as Kv, { obstacle } as unknown as MemberManager, () => true);
    await expect(kv[name]!({})).rejects.toMatchObject({ code: 'no-leader', maybeApplied: false });
    expect(call).not.toHaveBeenCalled();
    obstacle.mockReturnValueOnce(undefined);
    await expect(kv[name]!({})).rejects.toMatchObject({
      code: 'no-leader',
      maybeApplied: kind !== 'read',
    });
    expect(call).toHaveBeenCalledOnce();
  },
);
