/** Console calls that browse keys, read their history and edit them with conflict detection. */
import { base64Of } from '../base/base64.ts';
import { QuorateError } from '../base/errors.ts';
import {
  compareOf,
  deleteRequest,
  putRequest,
  rangeRequest,
  txnRequest,
} from '../mvcc/make-request.ts';
import type { KeyValue, PutRequest, TxnOperation } from '../mvcc/request.ts';
import type { StoreCallContext, StoreCalls } from './call.ts';
import type { Fields } from './fields.ts';
import { treeLevel } from './key-tree.ts';
import { type EditResult, type KeyState, shownBytesMax } from './protocol.ts';

/** So many changes of a key in one answer: each may have a value. */
const changesMax = 50;

export const keyCalls: StoreCalls = {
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
    async run(fields, { kv, options }): Promise<{ readonly state: KeyState | null }> {
      const revision = fields.whole('revision', 0);
      const { kvs } = await kv.range(rangeRequest(fields.bytes('key'), { revision }), options);
      const bytesMax = fields.flag('whole') ? Number.POSITIVE_INFINITY : shownBytesMax;
      return { state: kvs[0] === undefined ? null : keyState(kvs[0], bytesMax) };
    },
  },

  history: {
    needs: 'read',
    async run(fields, { kv, options }) {
      const request = { key: fields.bytes('key'), before: fields.whole('before', 0), changesMax };
      const { changes, more, compacted } = await kv.keyHistory(request, options);
      const told = changes.map(({ deleted, kv: state }) => ({ ...keyState(state), deleted }));
      const next = more ? told.at(-1)?.modRevision : undefined;
      return { changes: told, compacted, ...(next === undefined ? {} : { next }) };
    },
  },

  put: {
    needs: 'write',
    run(fields, context) {
      const request = putRequest(fields.bytes('key'), fields.bytes('value'));
      return edit(fields, context, putWithLease(fields, request));
    },
  },

  /** Makes the key what it was at an earlier revision, without the value's way over the page. */
  restore: {
    needs: 'write',
    async run(fields, context) {
      const key = fields.bytes('key');
      const revision = fields.whole('revision');
      const { kvs } = await context.kv.range(rangeRequest(key, { revision }), context.options);
      if (kvs[0] === undefined) {
        throw new QuorateError('key-not-found', `the key did not exist at revision ${revision}`);
      }
      return edit(fields, context, putWithLease(fields, putRequest(key, kvs[0].value)));
    },
  },

  delete: {
    needs: 'write',
    run: (fields, context) => edit(fields, context, deleteRequest(fields.bytes('key'))),
  },
};

/** A key that is there keeps its lease; a new one may be given one. */
function putWithLease(fields: Fields, request: PutRequest): PutRequest {
  if (fields.whole('modRevision') > 0) return { ...request, ignoreLease: true };
  return fields.has('lease') ? { ...request, lease: fields.id('lease') } : request;
}

/** Changes a key only if nobody has since the revision that the page has seen; 0: it was not there. */
async function edit(
  fields: Fields,
  { kv, options }: StoreCallContext,
  change: TxnOperation,
): Promise<EditResult> {
  const key = fields.bytes('key');
  const modRevision = fields.whole('modRevision');
  const unchanged = compareOf(key, 'equal', { target: 'mod', modRevision });
  const answer = await kv.txn(txnRequest([unchanged], [change], [rangeRequest(key)]), options);
  if (answer.succeeded) return { done: true, revision: answer.revision };
  const [found] = answer.responses;
  const now = found?.type === 'range' ? found.kvs[0] : undefined;
  return { done: false, ...(now === undefined ? {} : { now: keyState(now) }) };
}

/** A key as the page is told of it. */
export function keyState(kv: KeyValue, bytesMax = shownBytesMax): KeyState {
  const { key, value, createRevision, modRevision, version, lease } = kv;
  return {
    key: base64Of(key),
    value: base64Of(value.length > bytesMax ? value.subarray(0, bytesMax) : value),
    valueBytes: value.length,
    createRevision,
    modRevision,
    version,
    lease: String(lease),
  };
}
