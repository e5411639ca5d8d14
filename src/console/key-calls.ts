/** Console calls that browse keys, read their history and edit them with conflict detection. */
import { QuorateError } from '../base/errors.ts';
import { latin1 } from '../base/latin1.ts';
import {
  compareOf,
  deleteRequest,
  putRequest,
  rangeRequest,
  txnRequest,
} from '../mvcc/make-request.ts';
import type { KeyValue, TxnOperation } from '../mvcc/request.ts';
import { write } from '../primitives/keys.ts';
import type { DataCalls, DataContext } from './call.ts';
import type { Fields } from './fields.ts';
import { treeLevel } from './key-tree.ts';
import { inspect, stateAt } from './past-values.ts';
import { type EditResult, type KeyState, shownBytesMax } from './protocol.ts';

/** The page size of a key's history, and how much of each value it has. */
const [changesMax, changeBytesMax] = [50, 1_024];

export const keyCalls: DataCalls = {
  tree: {
    needs: 'read',
    run: (fields, { kv, options }) => {
      const prefix = fields.bytes('prefix');
      const from = fields.has('from') ? fields.bytes('from') : prefix;
      const until = fields.has('until') ? { until: fields.bytes('until') } : {};
      const separator = fields.bytes('separator');
      return treeLevel(kv, { prefix, from, separator, ...until }, options);
    },
  },

  key: {
    needs: 'read',
    async run(fields, context): Promise<{ readonly state: KeyState | null }> {
      const found = await stateIn(context, fields.bytes('key'), fields.integer('revision', 0));
      const bytesMax = fields.flag('whole') ? Number.POSITIVE_INFINITY : shownBytesMax;
      return { state: found === undefined ? null : keyState(found, bytesMax) };
    },
  },

  history: {
    needs: 'read',
    async run(fields, { kv, options }) {
      const request = { key: fields.bytes('key'), before: fields.integer('before', 0), changesMax };
      const { changes, more, compacted } = await kv.keyHistory(request, options);
      const described = changes.map(({ deleted, kv: state }) => ({
        ...keyState(state, changeBytesMax),
        deleted,
      }));
      const next = more ? described.at(-1)?.modRevision : undefined;
      return { changes: described, compacted, ...(next === undefined ? {} : { next }) };
    },
  },

  put: {
    needs: 'write',
    run: (fields, context) => put(fields, context, fields.bytes('value')),
  },

  /** Restores a key's value from an earlier revision, without sending it through the browser. */
  restore: {
    needs: 'write',
    async run(fields, context) {
      const key = fields.bytes('key');
      const revision = fields.integer('revision');
      const found = await stateIn(context, key, revision);
      if (found === undefined) {
        throw new QuorateError('key-not-found', `the key did not exist at revision ${revision}`);
      }
      return put(fields, context, found.value);
    },
  },

  delete: {
    needs: 'write',
    run: (fields, context) => edit(fields, context, deleteRequest(fields.bytes('key'))),
  },
};

const stateIn = ({ kv, options }: DataContext, key: Uint8Array, revision: number) =>
  stateAt((request) => kv.range(request, options), key, revision);

/** An existing key keeps its lease or its time to live. A new key may be attached to a lease. */
async function put(fields: Fields, context: DataContext, value: Uint8Array): Promise<unknown> {
  const request = putRequest(fields.bytes('key'), value);
  const revision = fields.integer('modRevision');
  if (revision === 0)
    return edit(fields, context, {
      ...request,
      ...(fields.has('lease') && { lease: fields.id('lease') }),
    });
  // etcd's put knows only leases, and would make a key with a time to live permanent.
  const result = await context.withCore(async (core): Promise<EditResult | undefined> => {
    const known = await inspect(core, request.key);
    if (known?.endsMs === undefined) return undefined;
    const [key, ttlMs] = [latin1(request.key), Math.max(1, Math.ceil(known.endsMs - known.nowMs))];
    const args = { changes: { puts: [key], ttlMs }, unchanged: [{ key, revision }] };
    const reply = await core.executor.run(write, args, {}, [value]);
    // After a conflict, the edit below fails too, and reads the other value.
    return reply.value ? { done: true, revision: reply.revision } : undefined;
  });
  return result ?? edit(fields, context, { ...request, ignoreLease: true });
}

/** Applies a change only if the key is still at `modRevision`; 0 means that it must not exist. */
async function edit(
  fields: Fields,
  { kv, options }: DataContext,
  change: TxnOperation,
): Promise<EditResult> {
  const key = fields.bytes('key');
  const modRevision = fields.integer('modRevision');
  const unchanged = compareOf(key, 'equal', { target: 'mod', modRevision });
  const response = await kv.txn(txnRequest([unchanged], [change], [rangeRequest(key)]), options);
  if (response.succeeded) return { done: true, revision: response.revision };
  const [found] = response.responses;
  const current = found?.type === 'range' ? found.kvs[0] : undefined;
  return {
    done: false,
    ...(current === undefined ? {} : { now: keyState(current, Number.POSITIVE_INFINITY) }),
  };
}

/** Converts a key to its JSON form, truncating the value to `bytesMax`. */
function keyState(kv: KeyValue, bytesMax: number): KeyState {
  const { key, value, createRevision, modRevision, version, lease } = kv;
  let end = Math.min(value.length, bytesMax);
  // Half a UTF-8 character would make text look like binary data.
  while (end > bytesMax - 3 && value[end]! >> 6 === 2) end--;
  return {
    key: key.toBase64(),
    value: value.subarray(0, end).toBase64(),
    valueBytes: value.length,
    createRevision,
    modRevision,
    version,
    lease: String(lease),
  };
}
