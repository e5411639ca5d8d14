/** The store operations that read and write keys. Settings, `once` and schedules build on them. */
import type { ByteString } from './byte-string.ts';
import { applyChanges, changesShape, featureOfChanges } from './changes.ts';
import { readCounter } from './counter.ts';
import { checkFence, fenceShape } from './fence.ts';
import { endMsOf, removeExpired } from './key-expiry.ts';
import * as is from './shape.ts';
import { rule } from './view.ts';

/** Returns the revisions of a key and attaches its value. */
export const getKey = rule({
  name: 'get',
  since: 'always',
  query: true,
  args: is.key,
  run(view, key): readonly [modRevision: number, createRevision: number] | null {
    view.authorize('read', key);
    const found = view.get(key);
    if (found === undefined) return null;
    view.attach(found.value);
    return [found.modRevision, found.createRevision];
  },
});

/** What etcd's API does not tell the console: when a key expires, and when it last changed before a revision. */
export const inspectKey = rule({
  name: 'key-inspect',
  since: 'inspected-keys',
  query: true,
  args: is.object({ key: is.key, before: is.count }),
  run(view, { key, before }): { endsMs: number | undefined; changedAt: number | undefined } | null {
    view.authorize('read', key);
    if (!view.native) return null;
    return { endsMs: endMsOf(view, key), changedAt: view.lastChange(key, before) };
  },
});

/**
 * A {@link write} of one key without conditions, in a form that is cheaper to parse. A TTL of 0
 * means no expiry.
 */
export const putKey = rule({
  name: 'put',
  since: 'always',
  args: is.tuple(is.key, is.duration),
  run(view, [key, ttlMs], blobs): null {
    applyChanges(view, { puts: [key], ttlMs: ttlMs || undefined }, blobs, false);
    return null;
  },
});

/** Applies changes if the conditions hold, and returns whether they did. */
export const write = rule({
  name: 'write',
  since: 'always',
  args: is.object({
    changes: changesShape,
    holding: is.optional(fenceShape),
    /** Keys with the revision at which they were last modified; 0 for an absent key. */
    unchanged: is.optional(is.list(is.object({ key: is.key, revision: is.integer }))),
    /** Counters have no revisions, so their values are compared. */
    counters: is.optional(is.list(is.object({ key: is.key, value: is.integer }))),
    exists: is.optional(is.key),
    /**
     * The write records the outcome of work done under the lock in `holding`, so it may exceed the
     * quota.
     */
    completion: is.optional(is.flag),
  }),
  needs: ({ changes }) => featureOfChanges(changes),
  // Commits an operation whose values are counted already, or records the end of a `once` or a scheduled run.
  isEssential: (args) => Object.hasOwn(args, 'unchanged') || args.completion === true,
  run(
    view,
    { changes, holding, unchanged = [], counters = [], exists, completion = false },
    blobs,
  ): boolean {
    checkFence(view, holding);
    for (const { key, revision } of unchanged) {
      view.authorize('read', key);
      removeExpired(view, [key]);
      if (!view.matches(key, 'mod', revision)) return false;
    }
    if (counters.some(({ key, value }) => readCounter(view, key) !== value)) return false;
    if (exists !== undefined) {
      view.authorize('read', exists);
      removeExpired(view, [exists]);
      if (!view.exists(exists)) return false;
    }
    applyChanges(view, changes, blobs, completion && holding !== undefined);
    return true;
  },
});

/** Deletes from `key` up to but excluding `end`. A single zero byte means no end. */
export const deleteRange = rule({
  name: 'delete-range',
  since: 'always',
  args: is.object({ key: is.key, end: is.key, holding: is.optional(fenceShape) }),
  run(view, { key, end, holding }): null {
    view.authorize('write', key, end);
    checkFence(view, holding);
    view.delete(key, end);
    return null;
  },
});

/** The keys whose existence decides the result of a call, which may be malformed. */
export function keysCheckedBy(name: string, args: unknown): ByteString[] {
  if (name === getKey.name) return getKey.args(args) ? [args] : [];
  if (name !== write.name || !write.args(args)) return [];
  const keys = args.unchanged?.map(({ key }) => key) ?? [];
  return args.exists === undefined ? keys : [...keys, args.exists];
}
