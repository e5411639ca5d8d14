/**
 * The intended differences from etcd 3.7. A test keeps them in sync with the table in
 * docs/reference/etcd-differences.md.
 */
import { type AnyRequest, comparable, type Json } from './side.ts';

export interface Situation extends AnyRequest {
  readonly ours: Json;
  /** The caller's user was deleted or got a new password after the login, or never existed. */
  readonly isRevoked: boolean;
  /** For HashKV: no key exists. */
  readonly isEmpty: boolean;
}

/** Requests that only Quorate rejects. They are not sent to etcd, so that the states stay equal. */
export const stricter: Record<string, (situation: Situation) => boolean> = {
  'an open-ended delete that overlaps a put': ({ json, ours }) =>
    /duplicate key/.test(ours.message) &&
    /"request_delete_range":\{[^}]*"range_end":"AA=="/.test(JSON.stringify(json)),
  'a call without keys by a revoked login': ({ method, ours, isRevoked }) =>
    isRevoked && !hasKeys(method) && /store is old|permission denied/.test(ours.message),
  'an empty transaction': ({ method, json, ours }) =>
    method.name === 'Txn' &&
    !/"(key|range_end|request_(put|range|delete_range))"/.test(JSON.stringify(json)) &&
    isAboutAccess(ours),
};

/** Requests that get different responses, with the same effect. */
export const different: Record<string, (situation: Situation, theirs: Json) => boolean> = {
  'a failed Lock or Election call': ({ method, ours }, theirs) =>
    isCoordination(method) && theirs.code === 2 && theirs.message.endsWith(ours.message),
  'a read of keys only': ({ method, json, ours }, theirs) => {
    const text = (answer: Json) => comparable(method.name, answer).replace(/"lease":"-?\d+",/g, '');
    return JSON.stringify(json).includes('keys_only') && text(ours) === text(theirs);
  },
  'HashKV at the compaction revision': ({ method, json, ours }, theirs) =>
    method.name === 'HashKV' && ours.compact_revision === json.revision && !theirs.code,
  'HashKV of a compacted store without keys': ({ ours, isEmpty }, theirs) =>
    isEmpty && ours.compact_revision > 0 && ours.compact_revision === theirs.compact_revision,
  // Two errors about access must be equal, because clients decide by them whether to log in again.
  'a request that is wrong in two ways': ({ ours }, theirs) =>
    ours.code > 0 && theirs.code > 0 && !(isAboutAccess(ours) && isAboutAccess(theirs)),
};

function isAboutAccess({ message }: Json): boolean {
  return /permission denied|store is old|auth token|user name is empty/.test(message);
}

function isCoordination({ parent }: AnyRequest['method']): boolean {
  return parent.name === 'Lock' || parent.name === 'Election';
}

function hasKeys(method: AnyRequest['method']): boolean {
  return isCoordination(method) || (method.parent.name === 'KV' && method.name !== 'Compact');
}
