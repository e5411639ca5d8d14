/** Cleans up after a member of `openMember()` that has stopped because its code does not fit the data. */
import { isMisfit } from '../../engine/errors.ts';
import { sleep } from '../../ports/sleep.ts';
import { withTimeout } from '../pacer.ts';
import { withdrawn } from '../record/record-changes.ts';
import { ClusterConnection } from '../replica/cluster-connection.ts';
import type { ManagedMember } from '../replica/member-opener.ts';
import type { ReplicaInit } from '../replica/replica.ts';

const cleanUpMsMax = 2_000;
const askEveryMs = 20;

/**
 * Takes back what the start has added: its provisional claim, or its place among the members. A member
 * that was there before stays. Never rejects, because the cluster gets over both by itself.
 */
export async function undoRejectedStart(init: ReplicaInit, managed: ManagedMember): Promise<void> {
  const { member, bucket } = managed.manager;
  const hasNeverServed = managed.hasJoined === true && !member.own.hasCaughtUp;
  try {
    // The application may also have closed it, after `member.group()` was rejected.
    if (bucket?.claimsBackup && !managed.member.wasRemoved)
      await withdrawClaim(init, member.clusterId);
    else if (hasNeverServed && isMisfit(member.stopped.reason)) await dismiss(init, managed);
  } catch (err) {
    init.logger.warn({ err }, 'could not withdraw this replica; the cluster will forget it later');
  }
}

async function withdrawClaim({ ports, records, directory }: ReplicaInit, clusterId: number) {
  const { storeId, claimsAfter, archive } = (await directory!.read()).marker;
  const claim = { storeId: storeId!, clusterId, claimsAfter: claimsAfter!, archive };
  await withTimeout(ports.clock, { timeoutMs: cleanUpMsMax }, (signal) =>
    records!.update((found) => withdrawn(found, claim), signal),
  );
}

async function dismiss(init: ReplicaInit, { manager }: ManagedMember): Promise<void> {
  const { ports, logger, access, directory } = init;
  const { id, entry, clusterId, peers } = manager.member;
  const connection = new ClusterConnection({ ...ports, logger }, access, clusterId, peers);
  const request = { type: 'withdraw', id: entry.name, member: id } as const;
  await withTimeout(ports.clock, { timeoutMs: cleanUpMsMax }, async (signal) => {
    for (;;) {
      const { status } = await connection.request(request, { signal });
      if (status === undefined) return;
      if (!status.roles.some(({ name }) => name === entry.name))
        return directory!.markObsolete(manager.bucket?.keeper.storeId);
      await sleep(ports.clock, askEveryMs, [signal]);
    }
  }).finally(() => connection.client.close());
}
