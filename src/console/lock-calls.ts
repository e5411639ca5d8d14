/**
 * The console call for locks and elections. Each contender for one of etcd's has a key NAME/LEASE, with the
 * lease in hexadecimal. `quorate/store` uses NAME/LEASE-N~PERMITS, and release 0.8 left the permits out.
 */
import { latin1 } from '../base/latin1.ts';
import { rangeRequest } from '../mvcc/make-request.ts';
import type { KeyValue } from '../mvcc/request.ts';
import { nextSlice } from '../ports/sleep.ts';
import { type ByteString, toBytes } from '../primitives/byte-string.ts';
import { permitsOf } from '../primitives/lock.ts';
import { ContenderQueue } from '../store/locks/contender-queue.ts';
import type { DataContext, StoreCalls } from './call.ts';
import { firstOf, pageOf } from './paging.ts';
import type { Holder, Lock } from './protocol.ts';

const keysPerSlice = 500;
const valueBytesMax = 256;
const waitersShownMax = 5;

export const lockCalls: StoreCalls = {
  locks: {
    needs: 'read',
    async run(fields, context) {
      const { kv, options, clock } = context;
      const names = new Set<ByteString>();
      let scanned = 0;
      for (const lease of await kv.leases(options)) {
        for (const key of [undefined, ...kv.leaseKeys(lease, options)]) {
          const name = key && lockNameOf({ key, lease });
          // A job's election is shown with its job.
          if (name !== undefined && !name.startsWith('quorate/schedule-lead/')) names.add(name);
          if (++scanned % keysPerSlice === 0) await nextSlice(clock);
        }
      }
      return pageOf(names, fields, async (name) => {
        const lock = await lockOf(name, context);
        return lock.holders.total > 0 ? lock : undefined;
      });
    },
  },
};

/** Reads all contenders, because any of them may be the oldest. */
export async function lockOf(name: ByteString, { kv, options }: DataContext): Promise<Lock> {
  const request = rangeRequest(toBytes(`${name}/`), { prefix: true });
  const contenders = (await kv.range(request, options)).kvs
    .filter((each) => lockNameOf(each) === name)
    .sort((a, b) => a.createRevision - b.createRevision);
  const queue = new ContenderQueue();
  const keys = contenders.map(({ key }) => latin1(key));
  const statesPermits = (key: ByteString): boolean => Number.isFinite(permitsOf(key));
  for (const key of keys) queue.set(statesPermits(key) ? key : `${key}~1`, 0);
  const held = queue.admit().length;
  const listed = (some: readonly KeyValue[], count?: number) => {
    const { items, total } = firstOf(some, count);
    return { items: items.map(holderOf), total };
  };
  return {
    name: toBytes(name).toBase64(),
    holders: listed(contenders.slice(0, held)),
    waiting: listed(contenders.slice(held), waitersShownMax),
    isUncertain: name.startsWith('quorate/lock/') && !keys.every(statesPermits),
  };
}

function holderOf({ key, value, lease, createRevision }: KeyValue): Holder {
  return {
    key: key.toBase64(),
    value: value.subarray(0, valueBytesMax).toBase64(),
    valueBytes: value.length,
    lease: String(lease),
    createRevision,
  };
}

/** Undefined for a key that is no contender's. */
function lockNameOf({ key, lease }: Pick<KeyValue, 'key' | 'lease'>): ByteString | undefined {
  const at = key.lastIndexOf(0x2f);
  const [, id] = /^([0-9a-f]+)(?:-\d+(?:~\d+)?)?$/.exec(latin1(key, at + 1)) ?? [];
  const isOwn = at > 0 && id === BigInt.asUintN(64, lease).toString(16);
  return isOwn ? latin1(key.subarray(0, at)) : undefined;
}
