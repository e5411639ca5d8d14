/**
 * Work that is done once in the whole fleet: begun again until one run completes, and never after.
 * What it did outside the store may then have happened twice; what it writes to the store through
 * `writes` takes effect together with the note that it is done, and so once.
 */
import { QuorateError } from '../../base/errors.ts';
import { checkOptions, type NamesOf } from '../../base/known-options.ts';
import { compareOf, putRequest, rangeRequest } from '../../mvcc/make-request.ts';
import { checkNumber, durationMsMax } from '../check-number.ts';
import { namedKey, strictText } from '../key-layout.ts';
import { jsonBytes } from '../keys/formats.ts';
import { GatheredWrites, storeWrites, type Writes } from '../keys/transaction.ts';
import type { CallOptions } from '../runtime/asking.ts';
import type { Core } from '../runtime/core.ts';
import { checkWork } from '../runtime/works.ts';
import { acquire, type Held, type HeldLock, type LockOptions, lockOptionNames } from './lock.ts';

/** What work is given whose writes count once. */
export interface Run extends Held {
  /** Written when the work has completed, together with the note that it has, or not at all. */
  readonly writes: Writes<string>;
}

/** How to run something once. */
export interface OnceOptions extends LockOptions {
  /** How long to remember that it is done: a second and more. By default for good. */
  readonly keepMs?: number | undefined;
}

const onceOptionNames: NamesOf<OnceOptions> = { ...lockOptionNames, keepMs: true };

/** What is remembered of a run. */
interface Done {
  /** What the work returned; absent for nothing. */
  readonly value?: unknown;
  /** Whether it returned something that JSON cannot say. */
  readonly lost?: true;
  readonly by: string;
  readonly at: string;
}

/** Runs `work` unless it has completed before. @returns what the run that completed has returned */
export async function once<Result>(
  core: Core,
  name: string,
  work: (run: Run) => Result | Promise<Result>,
  options: OnceOptions = {},
): Promise<Result> {
  checkOptions(options, onceOptionNames);
  checkWork(work);
  const key = namedKey('once', name);
  checkNumber('keepMs', options.keepMs, { max: durationMsMax });
  return core.works.run(async () => {
    const { signal } = options;
    for (;;) {
      const before = await doneOf(core, key, { signal });
      if (before !== undefined) return resultOf(before, name) as Result;
      const held = await acquire(core, key, options);
      try {
        const now =
          (await doneOf(core, key, { signal })) ??
          (await attempt(core, { key, held, work, options }));
        if (now !== undefined) return resultOf(now, name) as Result;
      } finally {
        await held.release();
      }
    }
  });
}

/** Does the work; undefined where the lock was lost before it could be noted as done. */
async function attempt(
  core: Core,
  init: {
    readonly key: string;
    readonly held: HeldLock;
    readonly work: (run: Run) => unknown;
    readonly options: OnceOptions;
  },
): Promise<Done | undefined> {
  const { key, held, work, options } = init;
  const { asking, writer, expiry } = core;
  const writes = new GatheredWrites();
  const { signal, fencingToken } = held;
  const value = await work({ key: held.key, signal, fencingToken, writes: storeWrites(writes) });
  const at = new Date(asking.clock.wallMs()).toISOString();
  const done: Done = { ...keepable(value), by: core.instance, at };
  const operations = await writes.operations();
  const { keepMs } = options;
  try {
    const lease = keepMs === undefined ? 0n : await expiry.atLeast(keepMs);
    const { succeeded } = await writer.write({ holding: held }, () => ({
      compare: [compareOf(key, 'equal', { target: 'create', createRevision: 0 })],
      operations: [putRequest(key, jsonBytes(done), { lease }), ...operations],
    }));
    return succeeded ? done : undefined;
  } catch (error) {
    if (!(error instanceof QuorateError) || error.code !== 'lock-lost') throw error;
    return undefined;
  }
}

async function doneOf(
  { asking }: Core,
  key: string,
  options: CallOptions,
): Promise<Done | undefined> {
  const request = rangeRequest(key);
  const { kvs } = await asking.ask(options, (limits) => asking.home.range(request, limits));
  return kvs[0] === undefined ? undefined : (JSON.parse(strictText(kvs[0].value)) as Done);
}

/** The value as everybody will be given it, the first one too. */
function keepable(value: unknown): Pick<Done, 'value' | 'lost'> {
  if (value === undefined) return {};
  try {
    return { value: JSON.parse(strictText(jsonBytes(value))) as unknown };
  } catch {
    return { lost: true };
  }
}

function resultOf({ value, lost }: Done, name: string): unknown {
  if (lost !== true) return value;
  const text = `"${name}" is done, but JSON cannot say what the work returned`;
  throw new QuorateError('answer-not-kept', text);
}
