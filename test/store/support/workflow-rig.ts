/** The fixture of `rig.ts`, with a parent workflow and a child workflow. */
import { json, type WorkflowOptions, type WorkflowRun } from '../../../src/store.ts';
import { rig } from './rig.ts';

export function workflowRig(options: WorkflowOptions) {
  const t = rig();
  const flow = t.store.workflow('w', json(), options);
  const child = t.other.workflow('child', json(), { attempts: 1 });
  return { ...t, flow, child, item: async () => (await flow.get('a'))! };
}

/** Starts a worker on the item `a`. */
export async function running(
  handler: (run: WorkflowRun, t: ReturnType<typeof workflowRig>) => unknown,
  options: WorkflowOptions = {},
) {
  const t = workflowRig(options);
  await t.flow.push(0, { id: 'a' });
  void t.flow.work((_, run) => (run.id === 'a' ? handler(run, t) : 'other'));
  await t.pass(0);
  return t;
}
