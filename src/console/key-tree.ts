/**
 * Lists one level of the key tree. The scan skips each folder's contents, so its cost depends on
 * the rows shown and not on the number of keys.
 */
import { compareBytes, prefixEnd, successorOf } from '../base/compare-bytes.ts';
import type { Kv, ReadOptions } from '../kv/api.ts';
import { rangeRequest } from '../mvcc/make-request.ts';
import type { KeyValue } from '../mvcc/request.ts';
import { itemsMax, type TreeLevel, type TreeNode } from './protocol.ts';

/** A request for one level of the key tree. */
export interface LevelRequest {
  readonly prefix: Uint8Array;
  /** If empty, keys are listed flat, without folders. */
  readonly separator: Uint8Array;
  /** The key to resume from; the prefix for the first page. */
  readonly from: Uint8Array;
  /** The range end, for users who may read only part of the prefix. A zero byte means no end. */
  readonly until?: Uint8Array;
}

/**
 * How many keys the first range read fetches. It is small because all keys after the first folder
 * in a batch are discarded. The limit grows while batches contain no folder.
 */
const initialLimit = 4;
/** The range end that means "unbounded". */
const noEnd = Uint8Array.of(0);

/** Lists up to {@link itemsMax} rows of one level. Throws the errors of `Kv.range`. */
export async function treeLevel(
  kv: Pick<Kv, 'range'>,
  { prefix, separator, from, until }: LevelRequest,
  options: ReadOptions,
): Promise<TreeLevel> {
  const end = until ?? prefixEnd(prefix) ?? noEnd;
  let cursor = from.length === 0 ? noEnd : from;
  const { count: keys } = await kv.range(rangeRequest(cursor, { end, countOnly: true }), options);
  const nodes: TreeNode[] = [];
  const localRead = { ...options, serializable: true };
  let limit = initialLimit;
  while (nodes.length < itemsMax) {
    const request = rangeRequest(cursor, { end, limit, keysOnly: true });
    const { kvs, more } = await kv.range(request, localRead);
    const batch = kvs.slice(0, itemsMax - nodes.length);
    const folder = batch.findIndex((kv) => folderOf(kv, prefix, separator) !== undefined);
    nodes.push(...(folder < 0 ? batch : batch.slice(0, folder)).map(keyNode));
    const last = batch.at(-1);
    if (folder >= 0) {
      const path = folderOf(batch[folder]!, prefix, separator)!;
      const next = minRangeEnd(prefixEnd(path) ?? noEnd, end);
      const inside = rangeRequest(batch[folder]!.key, { end: next, countOnly: true });
      const { count } = await kv.range(inside, localRead);
      nodes.push({ kind: 'folder', key: path.toBase64(), keys: count });
      if (next === end) return { nodes, keys };
      cursor = next;
      limit = initialLimit;
    } else if (last !== undefined && (more || batch.length < kvs.length)) {
      cursor = successorOf(last.key);
      limit = Math.min(limit * 4, itemsMax);
    } else return { nodes, keys };
  }
  const rest = await kv.range(rangeRequest(cursor, { end, countOnly: true }), localRead);
  return rest.count === 0 ? { nodes, keys } : { nodes, keys, next: cursor.toBase64() };
}

/** The smaller of two range ends. */
function minRangeEnd(a: Uint8Array, b: Uint8Array): Uint8Array {
  const isUnbounded = (end: Uint8Array): boolean => end.length === 1 && end[0] === 0;
  if (isUnbounded(b)) return isUnbounded(a) ? b : a;
  return isUnbounded(a) || compareBytes(b, a) <= 0 ? b : a;
}

/**
 * The folder that contains a key, with its separator. Undefined for a key directly at this level.
 */
function folderOf(
  { key }: KeyValue,
  prefix: Uint8Array,
  separator: Uint8Array,
): Uint8Array | undefined {
  if (separator.length === 0) return undefined;
  const separates = (at: number): boolean => separator.every((byte, i) => key[at + i] === byte);
  // A separator directly after the prefix does not end a folder name: `/a/b` is in `/a/`, not in
  // `/`.
  let at = prefix.length + (separates(prefix.length) ? separator.length : 0);
  while (at + separator.length <= key.length && !separates(at)) at++;
  const end = at + separator.length;
  return end > key.length ? undefined : key.slice(0, end);
}

function keyNode({ key, modRevision, lease }: KeyValue): TreeNode {
  return { kind: 'key', key: key.toBase64(), modRevision, lease: lease !== 0n };
}
