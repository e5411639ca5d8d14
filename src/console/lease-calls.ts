/** Console calls that list and revoke leases. */
import { crc32c } from '../base/crc32c.ts';
import { nextSlice } from '../ports/sleep.ts';
import type { StoreCallContext, StoreCalls } from './call.ts';
import { firstOf, pageOf } from './paging.ts';
import type { LeaseState } from './protocol.ts';
import { checkSeen } from './stamps.ts';

/** Counting a lease's keys reads them all, and a session can hold any number of locks. */
const countedKeysMax = 2_000;

export const leaseCalls: StoreCalls = {
  leases: {
    needs: 'read',
    async run(fields, context) {
      const { kv, options, clock } = context;
      const page = await pageOf((await kv.leases(options)).map(String), fields, async (id) => {
        const status = await kv.leaseTimeToLive({ id: BigInt(id), keys: false }, options);
        return status.ttlSeconds < 0 ? undefined : status;
      });
      const items: LeaseState[] = [];
      for (const { id, ttlSeconds: secondsLeft, grantedTtlSeconds: secondsGranted } of page.items) {
        const attached = keysOf(id, context);
        items.push({ id: String(id), secondsLeft, secondsGranted, ...attached });
        if (attached.keys.total > attached.keys.items.length) await nextSlice(clock);
      }
      return { ...page, items };
    },
  },

  /** The stamp is compared just before, because etcd's command takes no condition. */
  revoke: {
    needs: 'write',
    async run(fields, context) {
      const { kv, options } = context;
      const id = fields.id('id');
      if (fields.has('seen')) {
        // With `keys`, this is also a read barrier.
        const { ttlSeconds } = await kv.leaseTimeToLive({ id, keys: true }, options);
        checkSeen(fields, ttlSeconds < 0 ? undefined : keysOf(id, context).stamp, 'the lease');
      }
      return kv.leaseRevoke(id, options);
    },
  },
};

function keysOf(id: bigint, { kv, options }: StoreCallContext): Pick<LeaseState, 'keys' | 'stamp'> {
  const keys = kv.leaseKeys(id, options, { keysMax: countedKeysMax });
  const { items, total } = firstOf(keys);
  return {
    keys: {
      items: items.map((key) => key.toBase64()),
      total,
      ...(total >= countedKeysMax && { totalIs: 'at-least' }),
    },
    stamp: `${total}-${keys.reduce((sum, key) => crc32c(key, 0, key.length, sum), 0)}`,
  };
}
