/** The key-value service as applications get it. Our own calls skip these checks of options. */
import { type OptionTable, readOptions } from '../base/known-options.ts';
import type { Kv } from '../kv/api.ts';
import * as make from '../mvcc/make-request.ts';

const call = { caller: 'object', credentials: 'object', signal: 'signal', timeoutMs: 'number' };
const read = { ...call, serializable: 'boolean' };
const stream = { caller: 'object', credentials: 'object', requireLeader: 'boolean' };

/** Which argument of a method holds its options, and their names. */
type Signature = readonly [position: number, names: OptionTable];

const usual: Signature = [1, call];
const unusual: Partial<Record<keyof Kv, Signature>> = {
  range: [1, read],
  rangeStream: [1, read],
  keyHistory: [1, read],
  txn: [1, read],
  watch: [1, { ...stream, fragmentBytesMax: 'number' }],
  observe: [1, { ...call, ...stream }],
  leases: [0, call],
  authEnable: [0, call],
  authDisable: [0, call],
  authStatus: [0, call],
  userList: [0, call],
  roleList: [0, call],
  memberList: [0, { ...call, linearizable: 'boolean' }],
  memberRemove: [1, { ...call, force: 'boolean' }],
  moveLeader: [1, { ...call, passOn: 'boolean' }],
  status: [0, call],
  defragment: [0, call],
  hash: [0, call],
  snapshot: [0, call],
  health: [0, { serializable: 'boolean', excludeAlarms: true }],
};

/** Wraps a function, so that it checks the options at `position` first. */
function checking<Call extends (...args: never[]) => unknown>(
  unchecked: Call,
  position: number,
  names: OptionTable,
): Call {
  return ((...args: never[]) => {
    if (args[position] !== undefined) args[position] = readOptions(args[position], names);
    return unchecked(...args);
  }) as Call;
}

export function checkedKv(kv: Kv): Kv {
  return new Proxy(kv, {
    get(_, name: keyof Kv) {
      const value: unknown = kv[name];
      // What every object has, such as `constructor`, takes no options.
      if (typeof value !== 'function' || name in Object.prototype) return value;
      const [position, names] = unusual[name] ?? usual;
      return checking(value.bind(kv), position, names);
    },
  });
}

const keys = { end: true, prefix: 'boolean' };

/** Creates a request for a key or a range, with etcd's defaults. */
export const rangeRequest = /* @__PURE__ */ checking(make.rangeRequest, 1, {
  ...keys,
  limit: 'number',
  revision: 'number',
  keysOnly: 'boolean',
  countOnly: 'boolean',
  minModRevision: 'number',
  maxModRevision: 'number',
  minCreateRevision: 'number',
  maxCreateRevision: 'number',
  sortOrder: ['none', 'ascend', 'descend'],
  sortTarget: ['key', 'version', 'create', 'mod', 'value'],
});

/** Creates a put, with etcd's defaults. */
export const putRequest = /* @__PURE__ */ checking(make.putRequest, 2, {
  lease: true,
  prevKv: 'boolean',
  ignoreValue: 'boolean',
  ignoreLease: 'boolean',
});

/** Creates a request that deletes a key or a range. */
export const deleteRequest = /* @__PURE__ */ checking(make.deleteRequest, 1, {
  ...keys,
  prevKv: 'boolean',
});

/** Creates a comparison for a transaction. */
export const compareOf = /* @__PURE__ */ checking(make.compareOf, 3, keys);
