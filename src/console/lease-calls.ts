/** Console calls that list and revoke leases. */
import { crc32c } from '../base/crc32c.ts';
import type { StoreCallContext, StoreCalls } from './call.ts';
import { firstOf, pageOf } from './paging.ts';
import type { LeaseState } from './protocol.ts';
import { checkSeen } from './stamps.ts';

export const leaseCalls: StoreCalls = {
  leases: {
    needs: 'read',
    async run(fields, context) {
      const ids = await context.kv.leases(context.options);
      return pageOf(ids.map(String), fields, (id) => leaseOf(BigInt(id), context));
    },
  },

  revoke: {
    needs: 'write',
    async run(fields, context) {
      const id = fields.id('id');
      if (fields.has('seen')) checkSeen(fields, (await leaseOf(id, context))?.stamp, 'the lease');
      return context.kv.leaseRevoke(id, context.options);
    },
  },
};

async function leaseOf(
  id: bigint,
  { kv, options }: StoreCallContext,
): Promise<LeaseState | undefined> {
  const { ttlSeconds, grantedTtlSeconds, keys } = await kv.leaseTimeToLive(
    { id, keys: true },
    options,
  );
  if (ttlSeconds < 0) return undefined;
  const { items, total } = firstOf(keys);
  return {
    id: String(id),
    secondsLeft: ttlSeconds,
    secondsGranted: grantedTtlSeconds,
    keys: { items: items.map((key) => key.toBase64()), total },
    stamp: `${total}-${keys.reduce((sum, key) => crc32c(key, 0, key.length, sum), 0)}`,
  };
}
