/**
 * The store operation for a single push. In `push.ts` it would create an import cycle with
 * `changes.ts`.
 */
import { applyChanges } from '../changes.ts';
import { rule } from '../view.ts';
import { featureOfPush, pushShape } from './push.ts';

/** A write of one push without conditions, in a form that is cheaper to parse. */
export const pushItem = rule({
  name: 'push',
  args: pushShape,
  needs: featureOfPush,
  run(view, item, blobs): null {
    applyChanges(view, { pushes: [item] }, blobs, false);
    return null;
  },
});
