/**
 * The store operations on locks and semaphores. Each contender puts a key under the lock's prefix,
 * attached to its session lease. The oldest keys hold the permits, and a key's create revision is
 * its fencing token. etcd's own locks and release 0.2 use the same layout, so all of them exclude
 * each other. In a native store, the key of an uncontended holder is written only when it is
 * needed: see `native/fast-locks.ts`.
 */
import { durationMsMax } from '../base/check-number.ts';
import { QuorateError } from '../base/errors.ts';
import { endOf, toBytes } from './byte-string.ts';
import { rejectRecordKey } from './record-keys.ts';
import * as is from './shape.ts';
import { native, rule, type View } from './view.ts';

export const permitsMax = 10_000;

/** Joins the queue of a lock. Responds with true if the lock is known to be granted already. */
export const acquireLock = rule({
  name: 'lock',
  since: 'always',
  args: is.tuple(is.key, is.byteString, is.lease, is.between(0, permitsMax)),
  run(view, [key, instance, lease]): boolean {
    rejectRecordKey(key);
    authorizeLock(view, key);
    view.requireLease(lease);
    view.requireSpace();
    if (view.native && view.lockFast(key, instance, lease)) return true;
    view.put(key, toBytes(instance), { lease });
    return false;
  },
  respond(view, [key, , , permits], granted): boolean {
    // A caller that already watches the lock passes 0 permits, to skip the scan of contenders.
    if (granted || permits === 0) return granted;
    return view.admitsAll(prefixOf(key), permits) && view.exists(key);
  },
});

/** The most locks that one call takes. */
export const locksMax = 100;

/**
 * Takes all of the locks if each has a permit that nobody holds or waits for. Returns their tokens, where 0
 * stands for the call's own revision. Otherwise it writes nothing, and returns the index of a lock that is taken.
 */
export const tryLocks = rule({
  name: 'try-lock',
  since: 'try-locks',
  args: is.tuple(is.list(is.key), is.byteString, is.lease),
  run(anyView, [keys, instance, lease]): number[] | number {
    const view = native(anyView, 'a lock request without a queue entry');
    const prefixes = new Set(keys.map(prefixOf));
    if (keys.length > locksMax || prefixes.size < keys.length || !keys.every(isContenderKey))
      throw new QuorateError('malformed-message', 'a command has an invalid list of locks');
    for (const key of keys) {
      rejectRecordKey(key);
      authorizeLock(view, key);
    }
    view.requireLease(lease);
    view.requireSpace();
    const taken = keys.findIndex(
      (key) => !view.hasFreePermit(prefixOf(key), permitsOf(key)) || view.exists(key),
    );
    if (taken >= 0) return taken;
    return keys.map((key) => {
      if (view.lockFast(key, instance, lease)) return view.revision;
      view.put(key, toBytes(instance), { lease });
      return 0;
    });
  },
});

/** Hands the lock to the next waiter. Returns false if the key was already gone. */
export const releaseLock = rule({
  name: 'unlock',
  since: 'always',
  args: is.tuple(is.key, is.count),
  isEssential: () => true,
  run(view, [key, token]): boolean {
    view.authorize('write', key);
    if (view.native && view.unlockFast(key, token)) return true;
    if (!view.matches(key, 'create', token)) return false;
    view.delete(key);
    return true;
  },
});

/**
 * Grants a session lease even if the store is full, when etcd's LeaseGrant would fail. Workers need
 * a session to drain their queues and so free space.
 */
export const openSession = rule({
  name: 'session',
  since: 'always',
  args: is.object({ lease: is.lease, ttlSeconds: is.between(2, durationMsMax / 1000) }),
  isEssential: () => true,
  run(view, { lease, ttlSeconds }): null {
    native(view, 'a new session in a full store').grantLease(lease, ttlSeconds);
    return null;
  },
});

/** A contender lists the other contenders, so it needs read access to the lock's whole prefix. */
export function authorizeLock(view: View, key: string): void {
  if (view.checksAccess) view.authorize('read', prefixOf(key), endOf(prefixOf(key)));
  view.authorize('write', key);
}

/** A contender's key ends in its `permits`, so that the others can keep to them. */
export function contenderKey(prefix: string, id: string, permits: number): string {
  return `${prefix}${id}~${permits}`;
}

/** The keys of etcd's clients and of release 0.8 state none. */
export function permitsOf(key: string): number {
  const at = key.lastIndexOf('~');
  return (at > key.lastIndexOf('/') && Number(key.slice(at + 1))) || Number.POSITIVE_INFINITY;
}

/** A lock's name is one part of its keys, so no lock is within another. */
function isContenderKey(key: string): boolean {
  const permits = permitsOf(key);
  const isInRange = Number.isInteger(permits) && permits >= 1 && permits <= permitsMax;
  return isInRange && /^quorate\/[^/]+\/[^/]+\/[^/]+$/.test(key);
}

function prefixOf(key: string): string {
  return key.slice(0, key.lastIndexOf('/') + 1);
}
