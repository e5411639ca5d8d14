/** Warnings about handlers that break the rules of durable steps. Each appears once per queue. */
import { warnOnce } from '../../base/warnings.ts';
import type { ClaimRef } from '../../primitives/queue/lifecycle.ts';
import type { QueueContext } from '../items/queue-context.ts';
import type { EncodedWrites } from '../keys/write-buffer.ts';

const useWorkflow = 'use store.workflow(), which retries each step and records its failure';

const warnings = {
  nestedCall:
    'calls step(), sleep() or another call of the run inside a step, which a replay skips: move it out of the step',
  runWritesInStep:
    "uses run.writes inside a step, so a replay loses those writes: use the step's own writes",
  lateStepWrites:
    "uses a step's writes after the step has ended, so they are lost: await that work inside the step",
  ioOutsideStep:
    'awaited something outside a step while a sleep or wait was pending, so that code can run again: move it into run.step()',
  unawaitedCall:
    'returned before one of its steps, children, races or maps had ended, so that work is lost: await every call, and use run.map() instead of forEach()',
  strayPostpone:
    "calls run.postpone() where its step is unclear, as behind a limiter, so the wrong steps may run again: use the step's own postpone()",
  lockAroundRetry:
    'holds a lock around a step that must be retried, so the lock is released meanwhile: take it inside one step',
  caughtOnQueue: `went on after a step threw. That step is not recorded, and runs again on resume: ${useWorkflow}`,
} as const;

export function warnAbout(
  { name, workflow, core }: QueueContext,
  what: keyof typeof warnings,
): void {
  warnOnce(
    `a handler of ${workflow ? 'workflow' : 'queue'} "${name}" ${warnings[what]}`,
    core.logger,
  );
}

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
