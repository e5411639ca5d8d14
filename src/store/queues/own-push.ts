/** Detects a handler that pushes its successor under its own id, which by default does nothing. */
import { warnOnce } from '../../base/warnings.ts';
import type { ClaimRef } from '../../primitives/queue/lifecycle.ts';
import type { EncodedWrites } from '../keys/write-buffer.ts';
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
