/** Detects a handler that pushes its successor under its own id, which by default does nothing. */
import { warnOnce } from '../../base/warnings.ts';
import type { ClaimRef } from '../../primitives/queue/lifecycle.ts';
import type { EncodedWrites } from '../keys/write-buffer.ts';
import { callContexts } from '../workflows/call-context.ts';
import type { ItemOptions } from './options.ts';
import type { QueueContext } from './queue-context.ts';

export function warnAboutOwnPush(
  { core, name, queue }: QueueContext,
  { id }: ClaimRef,
  { changes: { pushes = [] } }: EncodedWrites,
): void {
  if (!pushes.some((push) => push.id === id && push.queue === queue && !push.ifExists)) return;
  warnOnce(
    `a handler of queue "${name}" pushed an item with its own id, which does nothing: pass ifExists: 'replace' to run it after the current one`,
    core.logger,
  );
}

/**
 * The same for `push()` and `pushMany()`. A producer's push without a delay is a harmless duplicate, but
 * one that asks for a later run loses that run.
 */
export function warnAboutRunningId(
  { core, name }: QueueContext,
  id: string,
  options: ItemOptions,
): void {
  if (options.id === undefined || options.ifExists !== undefined) return;
  let isRunning = false;
  for (const runs of core.workers) isRunning ||= runs(name, id);
  if (!isRunning || !(options.delayMs || options.runAt || isInHandler())) return;
  warnOnce(
    `a push to queue "${name}" does nothing, because this process is running the item with its id: a handler that pushes its own id must pass ifExists: 'replace'; if this is intended, pass ifExists: 'ignore'`,
    core.logger,
  );
}

/** Async context for every handler would slow all promises down before Node 24, just for a warning. */
function isInHandler(): boolean {
  if (callContexts.current !== undefined) return true;
  const { stackTraceLimit } = Error;
  Reflect.set(Error, 'stackTraceLimit', 50);
  const { stack } = new Error();
  Reflect.set(Error, 'stackTraceLimit', stackTraceLimit);
  return String(stack).includes('handleQueueItem');
}
