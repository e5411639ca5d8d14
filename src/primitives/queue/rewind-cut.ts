/** Which steps `retry(id, { from })` removes. The branches of a map are independent, so a cut stays in its own. */
import { groupPath, groupsOf, labelOf, type Step } from './step-record.ts';

/** The index of the first step to remove, and the branch that made the call: empty for the handler. */
export interface Cut {
  readonly at: number;
  readonly branch: string;
}

/**
 * The latest step, race or map named `from`. If several branches share that name, the latest in each of
 * those that failed, or in all if none did.
 * @param reruns the `order` of each failure in a branch that the handler did not catch
 */
export function cutsOf(
  steps: readonly Step[],
  from: string,
  reruns: readonly number[] = [],
): Cut[] {
  const calls = callsNamed(steps, from);
  const latest = calls.at(-1);
  const [outermost] = branchesAround(latest?.branch);
  if (outermost === undefined) return calls.slice(-1);
  const group = `${groupOf(outermost)}/`;
  const inGroup = calls.filter(({ branch }) => branch.startsWith(group));
  const peers = [...new Map(inGroup.map((call) => [call.branch, call])).values()];
  const orders = new Set<number | undefined>(reruns);
  const failed = new Set(
    steps.flatMap(({ order, branch }) => (orders.has(order) ? branchesAround(branch) : [])),
  );
  const failedGroups = new Set([...failed].map(groupOf));
  const inFailed = peers.filter(({ branch }) =>
    branchesAround(branch).every((each) => failed.has(each) || !failedGroups.has(groupOf(each))),
  );
  return inFailed.length > 0 ? inFailed : peers;
}

/** The steps at or after a cut, except those in the other branches of its maps. */
export function stepsFrom(steps: readonly Step[], cuts: readonly Cut[]): Step[] {
  if (cuts.length === 0) return [];
  const firstIn = new Map<string, number>();
  for (const { at, branch } of cuts)
    for (const each of ['', ...branchesAround(branch)])
      firstIn.set(each, Math.min(at, firstIn.get(each) ?? at));
  const maps = new Set([...firstIn.keys()].map(groupOf));
  for (const step of steps) if (step.kind === 'race') maps.delete(groupPath(step));
  return steps.filter((step, at) => {
    let first = firstIn.get('')!;
    for (const each of branchesAround(step.branch))
      first = firstIn.get(each) ?? (maps.has(groupOf(each)) ? steps.length : first);
    return at >= first;
  });
}

/** In recorded order. A race or map begins with its first step, and a map has no record of its own. */
function callsNamed(steps: readonly Step[], from: string): Cut[] {
  const groups = new Map<string, Cut>();
  for (const [at, step] of steps.entries())
    for (const { path, parent } of groupsOf(step))
      if (!groups.has(path)) groups.set(path, { at, branch: parent });
  const recorded = steps.flatMap((step, at) => {
    if (step.kind === 'patch' || (step.name !== from && labelOf(step) !== from)) return [];
    const first = step.kind === 'race' ? groups.get(groupPath(step)) : undefined;
    return first ?? { at, branch: step.branch ?? '' };
  });
  if (recorded.length > 0) return recorded;
  return [...groups].flatMap(([path, cut]) => {
    const occurrence = Number(path.slice(path.lastIndexOf('/') + 1));
    const named = groupPath({ name: from, occurrence, branch: cut.branch || undefined });
    return path === named ? cut : [];
  });
}

/** A branch and its ancestors, outermost first. */
function branchesAround(branch: string | undefined): string[] {
  if (!branch) return [];
  return [...groupsOf({ branch }).flatMap(({ parent }) => parent || []), branch];
}

const groupOf = (branch: string): string => branch.slice(0, branch.lastIndexOf('/'));
