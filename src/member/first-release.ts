/**
 * Detects clusters created by release 0.1, which may keep settings and logs that later releases
 * reject.
 */
import { QuorateError } from '../base/errors.ts';
import { decodeFirstView } from '../engine/cluster/first-view.ts';

/**
 * Whether release 0.1 may have created this cluster. Later releases record every initial member's
 * incarnation at bootstrap. A restored cluster does not, and a member that joined by snapshot never
 * saw that state, so both may be from 0.1.
 * @param firstView the content of the directory's `first-view` file, if it has one
 * @throws QuorateError `identity-damaged`
 */
export function mayBeFromFirstRelease(firstView: Uint8Array | undefined): boolean {
  if (firstView === undefined) return false;
  const view = decodeFirstView(firstView);
  if (view instanceof QuorateError) throw view;
  const initial = view.founder ? view.state : view.beginning;
  return initial?.members.some(({ incarnation }) => incarnation === undefined) ?? true;
}
