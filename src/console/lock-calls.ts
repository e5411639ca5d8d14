/**
 * The console call for locks and elections. Each contender for one of etcd's has a key NAME/LEASE, with the
 * lease in hexadecimal. `quorate/store` uses NAME/LEASE-N~PERMITS, and release 0.8 left the permits out.
 *
 * The store's own locks and elections are found by their prefixes. Others can have any name, so only a
 * member finds them, among the keys of its leases.
 */
import { latin1 } from '../base/latin1.ts';
import type { KeySelection } from '../mvcc/leases.ts';
import { rangeRequest } from '../mvcc/make-request.ts';
import type { KeyValue } from '../mvcc/request.ts';
import { nextSlice } from '../ports/sleep.ts';
import { type ByteString, endOf, toBytes, toText } from '../primitives/byte-string.ts';
import { permitsOf } from '../primitives/lock.ts';
import { unescaped } from '../primitives/record-keys.ts';
import { ContenderQueue } from '../store/locks/contender-queue.ts';
import { type DataContext, ifDenied, type StoreCall, type StoreCallContext } from './call.ts';
import type { Fields } from './fields.ts';
import { firstOf, pageOf } from './paging.ts';
import { type Holder, type Lock, type Paged, rowsMax } from './protocol.ts';

const ownPrefixes = ['quorate/lead/', 'quorate/lock/'] as const;
const ownRange = { from: toBytes(ownPrefixes[0]), to: toBytes(endOf(ownPrefixes[1])) };
/** What the store and its adapters hold for themselves. The election of a job is shown with the job. */
const internalName = /^quorate\/(schedule-lead|stored-schedule|outbox|socket\.io|turn)\//;
const keysPerSlice = 500;
/** Counting locks reads their keys. With more of them, the total is the number of keys, as a bound. */
const countedKeysMax = 2_500;
const valueBytesMax = 256;
const waitersShownMax = 5;

/** The prefixes of some locks, and how many more locks there can be. */
interface Found {
  readonly prefixes: readonly ByteString[];
  readonly moreMax: number;
}

export const memberLocks: StoreCall = {
  needs: 'read',
  async run(fields, context) {
    // A user who may read only some of them finds those by their leases.
    const own = await ownLocks(fields, context).catch(ifDenied);
    const others = await leasedLocks(context, own && { skipped: ownRange });
    return lockPage(fields, context, [...(own ?? []), others]);
  },
};

export const clientLocks: StoreCall<DataContext> = {
  needs: 'read',
  run: async (fields, context) => lockPage(fields, context, await ownLocks(fields, context)),
};

async function lockPage(
  fields: Fields,
  context: DataContext,
  found: readonly Found[],
): Promise<Paged<Lock>> {
  const wanted = searchedIn(fields);
  const matches = (prefix: ByteString): boolean =>
    unescaped(toText(prefix.slice(0, -1)).replace(/^quorate\/\w+\//, ''))
      .toLowerCase()
      .includes(wanted);
  const all = found.flatMap((each) => each.prefixes);
  const prefixes = new Set(wanted === '' ? all : all.filter(matches));
  const page = await pageOf(prefixes, fields, async (prefix) => {
    const lock = await lockOf(prefix.slice(0, -1), context);
    return lock.holders.total > 0 ? lock : undefined;
  });
  const moreMax = found.reduce((sum, each) => sum + each.moreMax, 0);
  return moreMax === 0 ? page : { ...page, total: prefixes.size + moreMax, totalIs: 'at-most' };
}

const searchedIn = (fields: Fields): string =>
  (fields.optionalText('text') ?? '').trim().toLowerCase();

function ownLocks(fields: Fields, context: DataContext): Promise<Found[]> {
  return Promise.all(ownPrefixes.map((prefix) => locksUnder(prefix, fields, context)));
}

/** All locks under a prefix or, of very many, those that the request's page needs. A search needs all. */
async function locksUnder(
  prefix: ByteString,
  fields: Fields,
  { kv, options, clock }: DataContext,
): Promise<Found> {
  const end = toBytes(endOf(prefix));
  const { count } = await kv.range(
    rangeRequest(toBytes(prefix), { end, countOnly: true }),
    options,
  );
  const cursor = fields.optionalText('cursor');
  const isCounted = count <= countedKeysMax || searchedIn(fields) !== '';
  const limit = isCounted ? keysPerSlice : rowsMax + 1;
  const found = new Set<ByteString>();
  let from = isCounted || cursor === undefined || cursor < prefix ? prefix : endOf(cursor);
  while (count > 0 && from < endOf(prefix) && (isCounted || found.size <= rowsMax)) {
    const request = rangeRequest(toBytes(from), { end, limit, keysOnly: true });
    const { kvs, more } = await kv.range(request, options);
    for (const name of kvs.map(lockNameOf)) if (name !== undefined) found.add(`${name}/`);
    if (!more) break;
    // Skip the other contenders of the last lock.
    const last = lockNameOf(kvs.at(-1)!);
    from = last === undefined ? `${latin1(kvs.at(-1)!.key)}\0` : endOf(`${last}/`);
    await nextSlice(clock);
  }
  return { prefixes: [...found], moreMax: isCounted ? 0 : count - found.size };
}

async function leasedLocks(
  { kv, options, clock }: StoreCallContext,
  selection: KeySelection | undefined,
): Promise<Found> {
  const prefixes = new Set<ByteString>();
  let scanned = 0;
  for (const lease of await kv.leases(options)) {
    for (const key of [undefined, ...kv.leaseKeys(lease, options, selection)]) {
      const name = key && lockNameOf({ key, lease });
      if (name !== undefined && !internalName.test(name)) prefixes.add(`${name}/`);
      if (++scanned % keysPerSlice === 0) await nextSlice(clock);
    }
  }
  return { prefixes: [...prefixes], moreMax: 0 };
}

/** @param limit how many of the oldest contenders to read. More are read if all of those hold the lock. */
export async function lockOf(
  name: ByteString,
  context: DataContext,
  limit = keysPerSlice,
): Promise<Lock> {
  const oldest = { prefix: true, sortTarget: 'create', sortOrder: 'ascend', limit } as const;
  const request = rangeRequest(toBytes(`${name}/`), oldest);
  const { kvs, count, more } = await context.kv.range(request, context.options);
  const contenders = kvs.filter((each) => lockNameOf(each) === name);
  const queue = new ContenderQueue();
  const keys = contenders.map(({ key }) => latin1(key));
  const statesPermits = (key: ByteString): boolean => Number.isFinite(permitsOf(key));
  for (const key of keys) queue.set(statesPermits(key) ? key : `${key}~1`, 0);
  const held = queue.admit().length;
  // The count is that of the contenders only if the prefix has no other keys.
  if (more && (held === kvs.length || contenders.length < kvs.length))
    return lockOf(name, context, 0);
  const { items: holders } = firstOf(contenders.slice(0, held));
  return {
    name: toBytes(name).toBase64(),
    holders: { items: holders.map(holderOf), total: held },
    waiting: {
      items: contenders.slice(held, held + waitersShownMax).map(holderOf),
      total: (more ? count : contenders.length) - held,
    },
    permits: keys[0] !== undefined && statesPermits(keys[0]) ? permitsOf(keys[0]) : 1,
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
