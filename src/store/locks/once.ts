/**
 * Work that completes once across all instances. Its external effects happen at least once. Its `writes`
 * commit together with the record that it is done, so they happen exactly once.
 */

import { checkNumber, durationMsMax, wholeSeconds } from '../../base/check-number.ts';
import { QuorateError } from '../../base/errors.ts';
import { parseJson } from '../../base/json.ts';
import { type NamesOf, readOptions } from '../../base/known-options.ts';
import { ordinary } from '../../base/prototypes.ts';
import { fromText } from '../../primitives/byte-string.ts';
import { getKey } from '../../primitives/keys.ts';
import { hasCode } from '../backends/calls/failures.ts';
import { namedKey, strictText } from '../backends/key-layout.ts';
import type { Core } from '../runtime/core.ts';
import { handlerContext, runWork } from '../runtime/handler-context.ts';
import { HandlerSignal, logVoid, signalOf, withSignal } from '../runtime/handler-signal.ts';
import { abandoned, inLockScope } from '../runtime/lock-scopes.ts';
import { checkWork } from '../runtime/task-tracker.ts';
import { traceLockWait } from '../runtime/tracing.ts';
import { Work } from '../runtime/work.ts';
import { checkedJsonBytes } from '../values/formats.ts';
import { unreadable, whileStoring } from '../values/unreadable.ts';
import { WriteBuffer, type Writes } from '../writes/write-buffer.ts';
import { commitCompletion } from './completion.ts';
import {
  acquire,
  type Held,
  type HeldLock,
  type LockOptions,
  lockOptionNames,
  runLockTask,
} from './lock.ts';

/** Reads a key for work that has already started. */
const getKeyDespiteOverload: typeof getKey = { ...getKey, isEssential: () => true };

/** The context of a handler whose writes take effect exactly once. */
export interface Run extends Held {
  /** Committed together with the completion of the run, or not at all. */
  readonly writes: Writes<string>;
  /**
   * Says that the work is done or handed over, as in `return run.finish()`. Without it, a return after a
   * stop or a lost session has fired `signal` does not count, and the handler runs again.
   * @returns `result`
   */
  finish<Result = void>(result?: Result): Result;
}

/** Options of `once()`. */
export interface OnceOptions extends LockOptions {
  /** How long to remember that the work is done, rounded up to whole seconds. Default: forever. */
  readonly keepMs?: number | undefined;
}

const onceOptionNames: NamesOf<OnceOptions> = { ...lockOptionNames, keepMs: 'number' };

/** The stored record, whose layout must stay compatible. */
interface Done {
  readonly value?: unknown;
  /** Set if the result was not stored, because it was too large or not JSON. */
  readonly lost?: true;
  readonly by: string;
  readonly at: string;
}

/**
 * Limits the reruns, because a handler that blocks the event loop would lose its lock every time.
 */
const runsPerCallMax = 3;

/** The last two come from an unreadable result that the handler has passed on. */
const unstorableCodes = [
  'unsupported-value',
  'request-too-large',
  'answer-not-kept',
  'step-limit',
] as const;

/** Runs `work` unless it has completed before, and returns the result of the run that completed. */
export function once<Result>(
  core: Core,
  name: string,
  work: (run: Run) => Result | Promise<Result>,
  options: OnceOptions,
): Promise<Result> {
  return runLockTask(core, 'once', async (beforeCallback) => {
    options = readOptions(options, onceOptionNames);
    checkWork(work);
    const { signal, waitMs, keepMs } = options;
    const key = namedKey('once', name);
    checkNumber('keepMs', keepMs, { max: durationMsMax });
    const tracked = (run: Run) => {
      beforeCallback();
      return work(run);
    };
    for (let runs = 0; ; runs++) {
      const before = await readDone(core, key, signal, runs === 0 ? getKey : getKeyDespiteOverload);
      if (before !== undefined) return resultOf(before, name) as Result;
      if (runs === runsPerCallMax) {
        throw new QuorateError(
          'lock-lost',
          `once("${name}") lost its lock in ${runs} runs: avoid blocking the event loop, raise sessionTtlMs or use { thread: true }`,
        );
      }
      if (runs > 0)
        core.logger.warn(
          { name, runs },
          'once() lost its lock before recording completion; running it again',
        );
      const held = await traceLockWait(key, () => acquire(core, key, { signal, waitMs }, true));
      try {
        let done = await readDone(core, key, signal, getKeyDespiteOverload);
        if (done === undefined) {
          const passed = HandlerSignal.of(signal);
          done = await attempt(core, { key, held, work: tracked, keepMs, passed });
        }
        if (done !== undefined) return resultOf(done, name) as Result;
      } finally {
        await held.release();
      }
    }
  });
}

interface Attempt {
  readonly key: string;
  readonly held: HeldLock;
  readonly keepMs: number | undefined;
  /** The handler whose signal the caller has passed as an option. */
  readonly passed: HandlerSignal | undefined;
  work(run: Run): unknown;
}

/** Resolves to undefined if this run was not recorded, or if the response that said so was lost. */
async function attempt(
  core: Core,
  { key, held, work, keepMs, passed }: Attempt,
): Promise<Done | undefined> {
  core.phase.throwIfReached('ending');
  const buffer = new WriteBuffer(core);
  const signal = signalOf(held);
  const { finish } = signal;
  const run = { key: held.key, fencingToken: held.fencingToken, writes: buffer.root(), finish };
  const call = new Work({
    name: key,
    clock: core.clock,
    start: { client: core.client, revision: held.fencingToken },
    job: handlerContext.current.work?.job,
    isOnce: true,
  });
  const context = { work: call, signals: signal.nest(passed) };
  const runsAgain = (): boolean =>
    signal.interruption === 'lost-session' && !signal.isOuterInterrupted;
  let value: unknown;
  try {
    value = await inLockScope(() => runWork(context, () => work(withSignal(run, signal))));
  } catch (err) {
    if (err === abandoned || signal.interruption === undefined) throw err;
    logVoid(core.logger, { key, err }, 'once()', signal);
    if (runsAgain()) return undefined;
    signal.reportVoid();
    throw err;
  }
  const cause = signal.voidedBy();
  if (cause !== undefined) {
    logVoid(core.logger, { key }, 'once()', cause);
    if (runsAgain()) return undefined;
    signal.reportVoid();
    throw notDone(core, key, cause);
  }
  buffer.close('once()');
  const writes = await buffer.encode();
  const author = { by: core.instance, at: new Date(core.clock.wallMs()).toISOString() };
  const record = async (done: Done): Promise<Done | undefined> => {
    const bytes = whileStoring(() => checkedJsonBytes(done));
    const completion = {
      puts: [[key, bytes]] as const,
      revision: 0,
      keepMs: wholeSeconds(keepMs),
      writes,
    };
    if (!(await commitCompletion(core, held, completion))) return undefined;
    call.succeeded(core.work);
    return parseJson(strictText(bytes)) as Done;
  };
  try {
    if (typeof value === 'function' || typeof value === 'symbol') checkedJsonBytes(value);
    return await record({ value, ...author });
  } catch (error) {
    if (!unstorableCodes.some((code) => hasCode(error, code))) throw error;
    return record({ lost: true, ...author });
  }
}

function notDone({ phase }: Core, key: string, { interruption }: HandlerSignal): QuorateError {
  const stop = phase.hasReached('interrupted') ? 'closing' : 'aborted';
  const text = `${key} returned after its signal had fired, so it is not done: call once() again, or return finish() if it has finished all the same`;
  const code = interruption === 'lost-session' ? 'lock-lost' : stop;
  return new QuorateError(code, text, { maybeApplied: true });
}

async function readDone(
  core: Core,
  key: string,
  signal: AbortSignal | undefined,
  rule: typeof getKey,
): Promise<Done | undefined> {
  const [stored] = (await core.executor.run(rule, fromText(key), { signal })).blobs;
  return stored && (parseJson(strictText(stored)) as Done);
}

function resultOf({ value, lost }: Done, name: string): unknown {
  if (lost !== true) return ordinary(value);
  return unreadable(
    'answer-not-kept',
    `once("${name}") has completed, but its result was too large or not JSON, so it was not stored`,
  );
}
