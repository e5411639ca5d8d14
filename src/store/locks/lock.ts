/**
 * Locks, which leadership rests on too.
 *
 * Everybody who wants the lock puts a key of his own below its name; the eldest key holds it, and each
 * of the others waits for the one before its own to go. Etcd's own locks do the same, so that
 * `etcdctl lock quorate/lock/NAME` is one among them. The key hangs on the session of the process, and
 * the revision that created it is the fencing token: it grows from holder to holder.
 */
import { whenFired } from '../../base/cancel-signal.ts';
import { QuorateError } from '../../base/errors.ts';
import { checkOptions, type NamesOf } from '../../base/known-options.ts';
import { deleteRequest, putRequest, rangeRequest } from '../../mvcc/make-request.ts';
import { checkNumber } from '../check-number.ts';
import { changesOf } from '../keys/changes.ts';
import { Wait } from '../runtime/asking.ts';
import type { Core } from '../runtime/core.ts';
import type { Session } from '../runtime/session.ts';
import { checkWork } from '../runtime/works.ts';
import type { Fence } from '../runtime/writer.ts';

/** What work that holds a lock is given. */
export interface Held extends Fence {
  /**
   * Fires before anybody else can hold the lock, unless this process stood still meanwhile: then only
   * the token protects what the lock is for.
   */
  readonly signal: AbortSignal;
  /** Grows from holder to holder: whoever has seen a greater one refuses work with this. */
  readonly fencingToken: number;
}

/** How to wait for a lock. */
export interface LockOptions {
  /** Gives up waiting, and tells the work to end. */
  readonly signal?: AbortSignal | undefined;
  /** How long to wait while others hold it; 0: not at all. By default as long as it takes. */
  readonly waitMs?: number | undefined;
}

export const lockOptionNames: NamesOf<LockOptions> = { signal: 'signal', waitMs: 'number' };

/** A lock that is held until it is given back. */
export interface HeldLock extends Held {
  /** Whether it was lost before it was given back. */
  readonly lost: boolean;
  /** Lets the next one have it. */
  release(): Promise<void>;
}

/** A key in the line for a lock. */
interface Place {
  readonly session: Session;
  /** What all keys in the line begin with. */
  readonly line: string;
  readonly number: number;
  readonly key: string;
}

/**
 * Runs `work` while holding the lock.
 * @throws QuorateError `lock-taken`, `lock-lost` if the lock was lost while the work ran, `aborted`,
 *   `closing`; or what `work` throws
 */
export async function withLock<Result>(
  core: Core,
  key: string,
  work: (held: Held) => Result | Promise<Result>,
  options: LockOptions = {},
): Promise<Result> {
  checkOptions(options, lockOptionNames);
  checkWork(work);
  return core.works.run(async () => {
    const held = await acquire(core, key, options);
    try {
      const result = await work(held);
      if (held.lost) throw held.signal.reason;
      return result;
    } finally {
      await held.release();
    }
  });
}

/** Waits for the lock. @throws QuorateError `lock-taken`, `timeout`, `aborted`, `closing` */
export async function acquire(core: Core, key: string, options: LockOptions): Promise<HeldLock> {
  const { asking, works } = core;
  const { signal, waitMs = Number.POSITIVE_INFINITY } = options;
  checkNumber('waitMs', waitMs);
  const patience = { clock: asking.clock, closed: works.ending };
  // To be in the line takes an answer of the cluster, which is not waiting for others.
  const wait = new Wait(patience, { signal, timeoutMs: waitMs + asking.timeoutMs });
  const untilMs = asking.clock.monotonicMs() + waitMs;
  try {
    for (;;) {
      const { place, revision } = await standInLine(core, key, wait);
      try {
        await untilEldest(core, { key, place, revision, wait, untilMs });
      } catch (error) {
        void leaveLine(core, place);
        throw error;
      }
      if (place.session.alive) return held(core, { place, revision, signal });
    }
  } finally {
    wait.end();
  }
}

/** Puts a key of one's own. It is done to the end, lest a key stays that nobody knows of. */
async function standInLine(
  core: Core,
  key: string,
  wait: Wait,
): Promise<{ readonly place: Place; readonly revision: number }> {
  if (wait.over !== undefined) await wait.fail();
  const line = `${key}/`;
  let place: Place | undefined;
  const standing = core.writer.write({ timeoutMs: Number.POSITIVE_INFINITY }, (session) => {
    const { lease, numbers } = session;
    const number = numbers.take(line);
    place = { session, line, number, key: `${line}${lease.toString(16)}-${number}` };
    return { operations: [putRequest(place.key, core.instance, { lease })] };
  });
  try {
    const { revision } = await wait.for(standing);
    return { place: place!, revision };
  } catch (error) {
    standing.then(
      () => leaveLine(core, place!),
      () => {},
    );
    throw error;
  }
}

/** Waits until no key is older, or the session is lost. */
async function untilEldest(
  core: Core,
  init: {
    readonly key: string;
    readonly place: Place;
    readonly revision: number;
    readonly wait: Wait;
    readonly untilMs: number;
  },
): Promise<void> {
  const { key, place, revision, wait, untilMs } = init;
  const { asking } = core;
  const olderRequest = rangeRequest(`${key}/`, {
    prefix: true,
    ...{ sortOrder: 'descend', sortTarget: 'create', limit: 1, keysOnly: true },
    maxCreateRevision: revision - 1,
  });
  while (place.session.alive) {
    const asked = asking.ask({ timeoutMs: Number.POSITIVE_INFINITY }, (limits) =>
      asking.home.range(olderRequest, limits),
    );
    const { kvs, revision: after } = await wait.for(asked);
    const [older] = kvs;
    if (older === undefined) return;
    const leftMs = untilMs - asking.clock.monotonicMs();
    if (leftMs <= 0) throw taken(key);
    const range = { key: older.key, rangeEnd: new Uint8Array() };
    const gone = changesOf(asking, range, { after });
    const stop = (): void => void gone.return();
    const cancel = leftMs < 2 ** 31 ? asking.clock.after(leftMs, stop) : () => {};
    const unlisten = whenFired([place.session.lost, wait.signal], stop);
    try {
      for await (const { type } of gone) if (type === 'delete') break;
    } catch (error) {
      // What became of the key is in the history no more: it is looked for anew.
      if (!(error instanceof QuorateError) || error.code !== 'compacted') throw error;
    } finally {
      cancel();
      unlisten();
    }
    if (wait.over !== undefined) await wait.fail();
  }
}

function held(
  core: Core,
  init: {
    readonly place: Place;
    readonly revision: number;
    readonly signal: AbortSignal | undefined;
  },
): HeldLock {
  const { place, revision } = init;
  const controller = new AbortController();
  const unlisten = whenFired([place.session.lost, core.works.ending, init.signal], (reason) =>
    controller.abort(reason),
  );
  return {
    key: place.key,
    fencingToken: revision,
    signal: controller.signal,
    get lost() {
      return !place.session.alive;
    },
    async release() {
      unlisten();
      controller.abort(new QuorateError('lock-lost', 'the lock was given back'));
      await leaveLine(core, place);
    },
  };
}

/** Takes one's key away, unless it goes by itself. Never fails. */
async function leaveLine({ writer }: Core, place: Place): Promise<void> {
  const { session, line, number, key } = place;
  const operations = [deleteRequest(key)];
  const left = writer.write({ timeoutMs: Number.POSITIVE_INFINITY }, () => ({ operations }));
  let unlisten = (): void => {};
  const lost = new Promise<void>((resolve) => {
    unlisten = whenFired([session.lost], () => resolve());
  });
  const gone = left.then(() => session.numbers.giveBack(line, number));
  await Promise.race([gone.catch(() => {}), lost]);
  unlisten();
}

function taken(key: string): QuorateError {
  return new QuorateError('lock-taken', 'somebody else holds the lock', { details: { key } });
}
