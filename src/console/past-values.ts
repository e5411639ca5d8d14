/**
 * Finds a key's earlier states with plain reads, which a connected store has too. Say that a key was put at
 * revision 10 and deleted at 40, and that the store was compacted at 25:
 *
 * | A read at | Finds |
 * |---|---|
 * | up to 24 | `compacted`, also at the value's own revision |
 * | 25 to 39 | the value of revision 10 |
 * | from 40 | nothing |
 *
 * No read names 25 or 40, so they are found by bisection. Only {@link inspect} can ask for 40.
 */
import { hasCode } from '../base/has-code.ts';
import { latin1 } from '../base/latin1.ts';
import type { KeyHistoryPart, KeyHistoryRequest, PastChange } from '../mvcc/key-history.ts';
import { rangeRequest } from '../mvcc/make-request.ts';
import type { KeyValue, RangeRequest, RangeResponse } from '../mvcc/request.ts';
import { inspectKey } from '../primitives/keys.ts';
import type { Core } from '../store/runtime/core.ts';

type Read = (request: RangeRequest) => Promise<Pick<RangeResponse, 'kvs' | 'revision'>>;

/** @throws QuorateError `compacted` if the store no longer has that value */
export async function stateAt(
  read: Read,
  key: Uint8Array,
  revision: number,
): Promise<KeyValue | undefined> {
  try {
    return (await read(rangeRequest(key, { revision }))).kvs[0];
  } catch (error) {
    if (!hasCode(error, 'compacted')) throw error;
    const latest = (await read(rangeRequest(key, { keysOnly: true }))).revision;
    const oldest = await endOf('compacted', read, key, [revision, latest]);
    const [kept] = (await read(rangeRequest(key, { revision: oldest }))).kvs;
    if (kept === undefined || kept.modRevision > revision) throw error;
    return kept;
  }
}

/** Undefined on plain etcd, and below the release level 0.10. */
export async function inspect({ executor }: Core, key: Uint8Array, before = 0) {
  try {
    const { value, nowMs } = await executor.run(inspectKey, { key: latin1(key), before });
    return value === null ? undefined : { ...value, nowMs };
  } catch (error) {
    if (hasCode(error, 'native-store-required')) return undefined;
    throw error;
  }
}

/** What a member reads from its records, one version at a time. */
export async function historyOf(
  core: Core,
  { key, before, changesMax }: KeyHistoryRequest,
): Promise<KeyHistoryPart> {
  const read: Read = (request) => core.client.range(request);
  const deletionOf = async (absent: number): Promise<number | undefined> => {
    const known = await inspect(core, key, absent + 1);
    return known ? known.changedAt : searchDeletion(read, key, absent);
  };
  const changes: PastChange[] = [];
  try {
    for (let revision = Math.max(0, before - 1); changes.length < changesMax;) {
      const { kvs, revision: latest } = await read(rangeRequest(key, { revision }));
      const modRevision = kvs[0]?.modRevision ?? (await deletionOf(revision || latest));
      if (modRevision === undefined) return { changes, more: false, compacted: false };
      const gone = {
        key,
        value: new Uint8Array(),
        modRevision,
        createRevision: 0,
        version: 0,
        lease: 0n,
      };
      changes.push({ deleted: kvs.length === 0, kv: kvs[0] ?? gone });
      revision = modRevision - 1;
    }
  } catch (error) {
    if (!hasCode(error, 'compacted')) throw error;
    return { changes, more: false, compacted: changes.at(-1)?.kv.version !== 1 };
  }
  return { changes, more: true, compacted: false };
}

/** Looks back in doubling steps, so it can miss a key that existed only briefly. */
async function searchDeletion(
  read: Read,
  key: Uint8Array,
  absent: number,
): Promise<number | undefined> {
  for (let step = 1; absent > 1; step *= 2) {
    const earlier = Math.max(1, absent - step);
    const found = await probe(read, key, earlier);
    if (found === 'present') return endOf(found, read, key, [earlier, absent]);
    if (found === 'compacted') {
      const oldest = await endOf(found, read, key, [earlier, absent]);
      const wasKept = (await probe(read, key, oldest)) === 'present';
      return wasKept ? endOf('present', read, key, [oldest, absent]) : undefined;
    }
    absent = earlier;
  }
  return undefined;
}

type Presence = 'compacted' | 'present' | 'absent';

async function probe(read: Read, key: Uint8Array, revision: number): Promise<Presence> {
  try {
    const { kvs } = await read(rangeRequest(key, { revision, keysOnly: true }));
    return kvs.length > 0 ? 'present' : 'absent';
  } catch (error) {
    if (hasCode(error, 'compacted')) return 'compacted';
    throw error;
  }
}

/** The revision at which a presence ends that holds at `low`, and not at `high`. */
async function endOf(
  presence: Presence,
  read: Read,
  key: Uint8Array,
  [low, high]: [number, number],
): Promise<number> {
  while (high - low > 1) {
    const middle = Math.floor((low + high) / 2);
    if ((await probe(read, key, middle)) === presence) low = middle;
    else high = middle;
  }
  return high;
}
