/**
 * Several locks that are taken and released together. Every caller waits for its names in sorted order, so no
 * cycle of waiters can form. Each lock keeps its own fencing token: a token dates from joining its lock's
 * queue, so the highest of a set can exceed that of another lock's next holder.
 */
import { QuorateError } from '../../base/errors.ts';
import { wrongValue } from '../../base/known-options.ts';
import { locksMax } from '../../primitives/lock.ts';
import { hasCode } from '../backends/calls/failures.ts';
import { namedKey } from '../backends/key-layout.ts';
import type { Core } from '../runtime/core.ts';
import { signalOf, withSignal } from '../runtime/handler-signal.ts';
import {
  type AcquireOptions,
  acquire,
  type Held,
  type HeldLock,
  JointRequest,
  type SemaphoreOptions,
  tryAcquire,
  withLock,
} from './lock.ts';

/** Locks that were taken together. */
export interface HeldLocks {
  /** Fires before another instance can get any of them. */
  readonly signal: AbortSignal;
  /** One of the locks, with its own fencing token, for `holding`. @throws QuorateError `invalid-name` */
  of(name: string): Held;
}

/** With one name, it is also that lock's `Held`. */
export type LockSet = HeldLocks & Pick<HeldLock, 'lost' | 'release'>;

/** The keys of the locks, in the order in which to take them. @throws QuorateError `invalid-name`, `invalid-config` */
export function lockKeysOf(names: string | readonly string[]): string[] {
  const given: readonly string[] = Array.isArray(names) ? names : [names];
  const keys = [...new Set(Array.from(given, (name) => namedKey('lock', name)))].sort();
  if (keys.length >= 1 && keys.length <= locksMax) return keys;
  throw wrongValue('the number of lock names', keys.length, `from 1 to ${locksMax}`);
}

/** Takes all of the locks under one `waitMs`, or none. Call it within a lock task. */
export async function acquireAll(
  core: Core,
  keys: readonly string[],
  options: AcquireOptions,
): Promise<LockSet> {
  const sinceMs = core.clock.monotonicMs();
  const tried = options.waitMs === 0 ? await tryAcquire(core, keys, options, true) : undefined;
  if (tried !== undefined) return setOf(new Map(keys.map((key, at) => [key, tried[at]!])));
  for (;;) {
    const holds = new Map<string, HeldLock>();
    const { mode = 'native' } = core.executor.cluster;
    // Plain etcd grants no lock in its reply, so the later requests would always be withdrawn.
    const together = new JointRequest(core, mode === 'native' ? keys : []);
    try {
      for (const key of keys) {
        holds.set(key, await acquire(core, key, options, true, sinceMs, together));
        // The session has changed. Taking only the lost locks again would break the order.
        if (isAnyLost(holds)) break;
      }
    } catch (error) {
      const withdrawn = together.withdraw();
      await releaseAll(holds);
      // After other errors, the cluster may not respond.
      if (hasCode(error, 'lock-taken')) await withdrawn;
      throw error;
    }
    void together.withdraw();
    if (holds.size === keys.length && !isAnyLost(holds)) return setOf(holds);
    await releaseAll(holds);
  }
}

type Holds = ReadonlyMap<string, HeldLock>;

const isAnyLost = (holds: Holds): boolean => [...holds.values()].some(({ lost }) => lost);

async function releaseAll(holds: Holds): Promise<void> {
  await Promise.all(Array.from(holds.values(), (hold) => hold.release()));
}

function setOf(holds: Holds): LockSet {
  const [first] = holds.values();
  // The locks share a session, so one signal stands for all.
  const signal = signalOf(first!);
  const fenceOf = ({ key, fencingToken }: Held) => ({ key, fencingToken });
  const set = {
    ...(holds.size === 1 && fenceOf(first!)),
    get lost() {
      return isAnyLost(holds);
    },
    of(name: string): Held {
      const hold = holds.get(namedKey('lock', name));
      if (hold !== undefined) return withSignal(fenceOf(hold), signal);
      throw new QuorateError('invalid-name', `"${name}" is not among the locks that were taken`);
    },
    release: () => releaseAll(holds),
  };
  return withSignal(set, signal);
}

/** `store.lock()`, for one name or several. */
export function withLocks<Result>(
  core: Core,
  names: string | readonly string[],
  work: (held: never) => Result | Promise<Result>,
  options: SemaphoreOptions,
): Promise<Result> {
  const handler = work as (held: unknown) => Result | Promise<Result>;
  if (!Array.isArray(names)) {
    const key = namedKey('lock', names as string);
    return withLock(core, key, () => acquire(core, key, options, true), handler, options);
  }
  const keys = lockKeysOf(names);
  return withLock(core, keys.join(', '), () => acquireAll(core, keys, options), handler, options);
}
