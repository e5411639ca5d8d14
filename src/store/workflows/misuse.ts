/** Warnings about what `mistakes.ts` does not fail a run for, or notices too late. Each appears once per queue. */
import { warnOnce } from '../../base/warnings.ts';
import type { QueueContext } from '../items/queue-context.ts';

const warnings = {
  lateStepWrites:
    "uses a step's writes after the step has ended, so they are lost: await that work inside the step",
  ioOutsideStep:
    'awaited something outside a step while a sleep or wait was pending, so that code can run again: move it into run.step()',
  lateCall: 'made a call after it had returned, so that call never runs: await every call',
  strayPostpone:
    "calls run.postpone() where its step is unclear, as behind a limiter, so the wrong steps may run again: use the step's own postpone()",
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
