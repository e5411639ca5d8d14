/** Turns the options of one item into its id and the arguments of its push. */

import { checkNumber, durationMsMax, wireDuration } from '../../base/check-number.ts';
import { getter } from '../../base/prototypes.ts';
import type { Traits } from '../../primitives/queue/item-traits.ts';
import type { ItemOptions } from '../keys/item-options.ts';
import type { PreparedPush } from '../keys/write-buffer.ts';
import type { Core } from '../runtime/core.ts';
import { notePush } from '../runtime/interruptions.ts';
import { activeTrace } from '../runtime/tracing.ts';
import { itemIdsOf } from './item-ids.ts';
import {
  backoffOf,
  idText,
  ifExistsOf,
  itemNameOf,
  keepOf,
  lenientReader,
  limitOf,
  nameOf,
  numberOf,
  type OptionReader,
  optionOf,
  priorityOf,
  retryMsOf,
  timeOf,
  warnUnsupported,
} from './options.ts';
import type { QueueContext } from './queue-context.ts';

/** Do not copy `push` before it is sent: `runAt` and `attempts` make some of its fields getters. */
export function describePush(
  { core, name, queue, newerPolicy: { version } }: QueueContext,
  options: ItemOptions,
  read: OptionReader,
): Omit<PreparedPush, 'body'> {
  const { clock } = core;
  notePush();
  const leastMs = options.delayMs === undefined ? 0 : numberOf(options.delayMs);
  checkNumber('delayMs', leastMs, { max: durationMsMax });
  // Release 0.3 ignored `runAt`, `ifExists` and `attempts` in every kind of push.
  const readNew = core.isStrict ? read : lenientReader(name);
  const runAtMs = readNew('runAt', options.runAt, (each, at) => timeOf(each, at, clock.wallMs()));
  const ifExists = readNew('ifExists', options.ifExists, ifExistsOf);
  const attemptsMax = readNew('attempts', options.attempts, limitOf);
  const delayNow = (): number =>
    runAtMs === undefined ? leastMs : Math.max(leastMs, runAtMs - clock.wallMs());
  const delayMs = delayNow();
  const chosenId = read('id', options.id, nameOf);
  const priority = read('priority', options.priority, priorityOf);
  const group = read('group', options.group, nameOf);
  const inOrder = !delayMs && !priority && group === undefined;
  const id = chosenId === undefined ? itemIdsOf(core).next(delayMs, inOrder) : idText(options.id!);
  const push = {
    queue,
    id: chosenId ?? id,
    chosen: chosenId !== undefined || undefined,
    delayMs: wireDuration(delayMs) || undefined,
    priority,
    group,
    trace: activeTrace(),
    ifExists: chosenId === undefined ? undefined : ifExists,
    attemptsMax,
  };
  // Compute the delay when the push is sent, which can be much later: a handler's writes wait until
  // it returns, and any push may wait for the cluster.
  if (runAtMs !== undefined)
    defineGetter(push, 'delayMs', () => wireDuration(delayNow()) || undefined);
  if (attemptsMax !== undefined && !core.isStrict)
    defineGetter(push, 'attemptsMax', () => (takesAttempts(core, name) ? attemptsMax : undefined));
  if (version !== undefined) Object.assign(push, { version });
  const { retryMs, backoff, keepCompleted, keepFailed } = options;
  if ((options.name ?? retryMs ?? backoff ?? keepCompleted ?? keepFailed) !== undefined)
    addTraits(core, name, push, {
      name: readNew('name', options.name, itemNameOf),
      retryMs: readNew('retryMs', retryMs, retryMsOf),
      backoff: readNew('backoff', backoff, backoffOf),
      keepCompleted: readNew('keepCompleted', keepCompleted, keepOf),
      keepFailed: readNew('keepFailed', keepFailed, keepOf),
    });
  return { id, push };
}

/** Only `name` is harmless to drop. Without `strict`, plain etcd drops all of them. */
function addTraits(core: Core, queue: string, push: object, traits: Traits): void {
  const { cluster } = core.executor;
  for (const [name, value] of Object.entries(traits)) {
    if (value === undefined) continue;
    if (cluster.isNative || (core.isStrict && name !== 'name'))
      Object.assign(push, { [name]: value });
    else
      defineGetter(push, name, () =>
        cluster.mode === undefined || cluster.mayUse('native', optionOf(queue, name))
          ? value
          : undefined,
      );
  }
}

function defineGetter(target: object, name: string, get: () => unknown): void {
  Object.defineProperty(target, name, getter(get));
}

/**
 * Whether the cluster supports per-item attempts; warns if not. A new store does not know yet, and
 * checks again when it sends the push.
 */
function takesAttempts(core: Core, queue: string): boolean {
  const { cluster } = core.executor;
  if (cluster.mode === undefined || cluster.isNative) return true;
  warnUnsupported(queue, 'attempts');
  return false;
}
