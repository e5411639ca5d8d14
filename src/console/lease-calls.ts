/**
 * Console calls for leases, locks and elections. Each contender for an etcd lock or election has a
 * key NAME/LEASE, with the lease in hexadecimal, and the oldest key wins. `quorate/store` uses
 * NAME/LEASE-N.
 */
import { equalBytes } from '../base/compare-bytes.ts';
import type { LeaseStatus } from '../kv/api.ts';
import { rangeRequest } from '../mvcc/make-request.ts';
import type { StoreCallContext, StoreCalls } from './call.ts';
import { type Holder, itemsMax, type Leases, type Lock } from './protocol.ts';

/** The maximum number of keys listed per lease. */
const keysShownMax = 20;

export const leaseCalls: StoreCalls = {
  leases: {
    needs: 'read',
    async run(_fields, context): Promise<Leases> {
      const { found, total } = await leases(context);
      const items = found.map(({ id, ttlSeconds, grantedTtlSeconds, keys }) => ({
        id: String(id),
        secondsLeft: ttlSeconds,
        secondsGranted: grantedTtlSeconds,
        keys: keys.slice(0, keysShownMax).map((key) => key.toBase64()),
      }));
      return { items, total, locks: await locksOf(found, context) };
    },
  },

  revoke: {
    needs: 'write',
    run: (fields, { kv, options }) => kv.leaseRevoke(fields.id('id'), options),
  },
};

/** Returns up to {@link itemsMax} leases with their keys, and the total number of leases. */
async function leases({
  kv,
  options,
}: StoreCallContext): Promise<{ readonly found: readonly LeaseStatus[]; readonly total: number }> {
  const ids = await kv.leases(options);
  const requests = ids
    .slice(0, itemsMax)
    .map((id) => kv.leaseTimeToLive({ id, keys: true }, options));
  const found = (await Promise.all(requests)).filter(({ ttlSeconds }) => ttlSeconds >= 0);
  return { found, total: ids.length };
}

async function locksOf(
  found: readonly LeaseStatus[],
  { kv, options }: StoreCallContext,
): Promise<Lock[]> {
  const candidates = found.flatMap((lease) =>
    lease.keys.flatMap((key) => {
      const name = lockNameOf(key, lease.id);
      return name === undefined ? [] : [{ key, name, lease }];
    }),
  );
  const localRead = { ...options, serializable: true };
  const byName = new Map<string, { readonly name: Uint8Array; readonly holders: Holder[] }>();
  for (const { key, name, lease } of candidates.slice(0, itemsMax)) {
    const { kvs } = await kv.range(rangeRequest(key), localRead);
    const [held] = kvs;
    if (held === undefined || !equalBytes(held.key, key)) continue;
    const id = name.toBase64();
    const lock = byName.getOrInsertComputed(id, () => ({ name, holders: [] }));
    lock.holders.push({
      key: key.toBase64(),
      value: held.value.subarray(0, 256).toBase64(),
      lease: String(lease.id),
      createRevision: held.createRevision,
      secondsLeft: lease.ttlSeconds,
    });
  }
  return Array.from(byName, ([name, { holders }]) => {
    const [holder, ...waiting] = holders.sort((a, b) => a.createRevision - b.createRevision);
    return { name, holder: holder!, waiting };
  });
}

/** The part of a key before `/LEASE`, or `/LEASE-N`; undefined for a key of another form. */
function lockNameOf(key: Uint8Array, lease: bigint): Uint8Array | undefined {
  const at = key.lastIndexOf(0x2f);
  const suffix = String.fromCharCode(...key.subarray(at + 1, at + 40));
  const [id] = /^[0-9a-f]+(?=(?:-\d+)?$)/.exec(suffix) ?? [];
  return at > 0 && id === BigInt.asUintN(64, lease).toString(16) ? key.subarray(0, at) : undefined;
}
