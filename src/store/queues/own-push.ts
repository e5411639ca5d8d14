/** Detects a handler that pushes its successor under its own id, which by default does nothing. */

import { warnOnce } from '../../base/warnings.ts';
import type { QueueContext } from '../items/queue-context.ts';
import type { ItemOptions } from '../keys/item-options.ts';
import { handlerContext } from '../runtime/handler-context.ts';

/**
 * For `push()` and `pushMany()`. A producer's push without a delay is a harmless duplicate, but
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

function isInHandler(): boolean {
  return handlerContext.current.work?.isRunning === true;
}
