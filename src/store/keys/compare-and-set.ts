/** A conditional write of one key. Values are compared here, and revisions in the store. */

import { readOptions } from '../../base/known-options.ts';
import { has } from '../../base/prototypes.ts';
import { write } from '../../primitives/keys.ts';
import type { Key } from '../backends/key-layout.ts';
import type { Core } from '../runtime/core.ts';
import { type CallOptions, fenceOf } from '../runtime/options.ts';
import { encodeCounted } from '../values/formats.ts';
import { sameKindCopy } from '../values/own-bytes.ts';
import { sameValue } from '../values/same-value.ts';
import type { Parted } from '../writes/part.ts';
import { lifetimeNames, type PutOptions, putOf, putOptionNames } from '../writes/put-options.ts';

/**
 * The new value of a key and its expected current state. `undefined` means that the key is absent.
 */
export type CompareAndSet<Value, Given> = {
  readonly value: Given | undefined;
  /** The same as the option `ttlMs`, which takes precedence. Default: none. */
  readonly ttlMs?: number | undefined;
} & (
  | { readonly expected: Value | undefined }
  /** The `revision` of an entry; 0 or undefined: there must be no such key. */
  | { readonly revision: number | undefined }
);

interface Keys<Value, Given> extends Parted<Value, Given> {
  entry(key: Key, options: CallOptions): Promise<{ value: Value; revision: number } | undefined>;
}

const changeNames = { expected: true, revision: true, value: true, ...lifetimeNames };

/** Returns whether the key was in the expected state, and so was written. */
export async function compareAndSet<Value, Given>(
  core: Core,
  keys: Keys<Value, Given>,
  key: Key,
  change: CompareAndSet<Value, Given>,
  options: PutOptions,
): Promise<boolean> {
  options = readOptions(options, putOptionNames);
  change = readOptions(change, changeNames);
  const { ranges, format } = keys.part();
  const at = ranges.written(key);
  const { value } = change;
  const { client, clock, executor, pendingBytes } = core;
  const given = has(change, 'expected') ? change.expected : undefined;
  const hold = pendingBytes.hold();
  try {
    if (given instanceof Uint8Array) hold.add(given.length);
    // The caller may reuse its buffer before the comparison.
    const expected = given instanceof Uint8Array ? sameKindCopy(given) : given;
    const bytes = value === undefined ? undefined : await encodeCounted(format, value, hold);
    const changes =
      bytes === undefined ? { deletes: [at] } : putOf(at, { ttlMs: change.ttlMs, ...options });
    const endsMs = clock.monotonicMs() + (options.timeoutMs ?? client.timeoutMs);
    const limits = (): CallOptions => ({
      signal: options.signal,
      timeoutMs: endsMs - clock.monotonicMs(),
    });
    for (;;) {
      let revision = has(change, 'revision') ? Number(change.revision ?? 0) : 0;
      if (expected !== undefined) {
        const present = await keys.entry(key, limits());
        if (present === undefined || !sameValue(present.value, expected)) return false;
        revision = present.revision;
      }
      // No key has such a revision, for example the `NaN` of a missing header.
      if (!Number.isInteger(revision)) return false;
      const args = {
        changes,
        unchanged: [{ key: at, revision }],
        holding: fenceOf(options.holding),
      };
      const { value: succeeded } = await executor.run(write, args, limits(), bytes && [bytes]);
      // After a conflict, compare again: another instance may have rewritten the same value.
      if (succeeded || has(change, 'revision') || change.expected === undefined) return succeeded;
    }
  } catch (error) {
    return hold.fail(error);
  } finally {
    hold.end();
  }
}
