/** The store operation for a single push. */
import { requireBlobs, rule } from '../view.ts';
import { admitPushes } from './admission.ts';
import { checkPush, featureOfPush, push, pushShape } from './push.ts';

/** A write of one push without conditions, in a form that is cheaper to parse. */
export const pushItem = rule({
  name: 'push',
  since: 'always',
  args: pushShape,
  needs: featureOfPush,
  run(view, item, blobs): null {
    requireBlobs(blobs, 1);
    checkPush(view, item);
    admitPushes(view, [item], false);
    view.requireSpace();
    push(view, item, blobs[0]!);
    return null;
  },
});
