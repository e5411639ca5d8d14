/** Notes on a claim which steps its worker runs. Only operators read that: no rule depends on it. */
import { stringifyJson } from '../../base/json.ts';
import { checkLength, progressLengthMax } from '../queue/item-texts.ts';
import { claimRefShape } from '../queue/lifecycle.ts';
import { openNativeQueue } from '../queue/open-queue.ts';
import { requireClaim } from '../queue/work.ts';
import * as is from '../shape.ts';
import { rule } from '../view.ts';
import { stepRefShape } from './step-record.ts';

export const noteSteps = rule({
  name: 'steps-running',
  since: 'running-steps',
  args: is.object({ queue: is.name, claim: claimRefShape, steps: is.list(stepRefShape) }),
  run(view, { queue, claim, steps }): null {
    const layout = openNativeQueue(view, 'write', queue, 'workflows');
    const item = requireClaim(layout, claim);
    checkLength(view, stringifyJson(steps), progressLengthMax);
    view.requireSpace();
    layout.touch(item);
    item.claim!.steps = steps;
    return null;
  },
});
