/**
 * Extends the fixture of `rule-rig.ts` with a running workflow item `a` and shorthands for steps.
 */

import { hasRelease } from '../../../src/base/features.ts';
import { cancelItem, retryItem } from '../../../src/primitives/queue/manage.ts';
import type { Push } from '../../../src/primitives/queue/push.ts';
import { failItem } from '../../../src/primitives/queue/work.ts';
import type { StepRef } from '../../../src/primitives/workflow/journal.ts';
import {
  readSteps,
  recordStep,
  sendEvent,
  suspendItem,
} from '../../../src/primitives/workflow/steps.ts';
import {
  failStep,
  invokeChild,
  startStep,
} from '../../../src/primitives/workflow/workflow-steps.ts';
import { body, policy, RuleRig } from './rule-rig.ts';

type More<Rule extends { run(view: never, args: never, blobs: never): unknown }> = Partial<
  Parameters<Rule['run']>[1]
>;

export const workflowPolicy = { ...policy, isWorkflow: true };
export const ref = (name: string, kind: StepRef['kind'] = 'step', occurrence = 0): StepRef => ({
  kind,
  name,
  occurrence,
});

export class StepRig extends RuleRig {
  held: ReturnType<RuleRig['hold']>;

  constructor(...inactive: ConstructorParameters<typeof RuleRig>) {
    super(...inactive);
    this.push('a');
    this.held = this.next();
  }

  /** Claims the next item, which the other methods then work on. */
  next(queue = 'q') {
    this.held = this.hold({
      queue,
      policy: hasRelease(this.features, 'release-0.4') ? workflowPolicy : policy,
    });
    return this.held;
  }

  step = (name: string, more: More<typeof recordStep> = {}) =>
    this.run(recordStep, { ...this.held, step: ref(name), ...more });
  sleep = (name: string, durationMs: number) =>
    this.step(name, { step: ref(name, 'sleep'), durationMs });
  wait = (name: string, occurrence = 0, more: More<typeof recordStep> = {}) =>
    this.step(name, { step: ref(name, 'wait', occurrence), ...more });
  start = (name: string, more: More<typeof startStep> = {}) =>
    this.run(startStep, { ...this.held, step: ref(name), attempts: 3, ...more });
  failStep = (name: string, more: More<typeof failStep> = {}) => {
    const args = { step: ref(name), attempt: 1, failure: '{}', durationMs: 0 };
    return this.run(failStep, { ...this.held, ...args, ...more });
  };
  invoke = (name: string, child: Partial<Push> = {}) => {
    const args = { step: ref(name), child: { queue: 'c', id: name, ...child } };
    return this.run(invokeChild, { ...this.held, ...args }, body);
  };
  suspend = (...pending: StepRef[]) => this.run(suspendItem, { ...this.held, pending });
  fail = (more: More<typeof failItem> = {}) =>
    this.run(failItem, { ...this.held, policy, error: 'bad', permanent: true, ...more });
  send = (name: string, value = '1', more: More<typeof sendEvent> = {}) =>
    this.run(sendEvent, { queue: 'q', id: 'a', name, value, ...more });
  retry = (from?: string) => this.run(retryItem, { queue: 'q', id: 'a', from });
  cancel = (id: string, queue = 'q') => this.run(cancelItem, { queue, id });
  read = (after?: number) => this.run(readSteps, { ...this.held, after });
  a = () => this.item('a')!;
  names = () => this.a().steps!.map(({ name }) => name);
}
