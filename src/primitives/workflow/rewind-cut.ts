/** Which steps `retry(id, { from })` removes. The branches of a map are independent, so a cut stays in its own. */
import { hashOf } from './journal-index.ts';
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
 * @param reported the branches that the worker saw fail; undefined before release 0.6
 */
export function cutsOf(
  steps: readonly Step[],
  from: string,
  reruns: readonly number[] = [],
  reported?: readonly string[],
): Cut[] {
  const calls = callsNamed(steps, from);
  const latest = calls.at(-1);
  const [outermost] = branchesAround(latest?.branch);
  if (outermost === undefined) return calls.slice(-1);
  const group = `${groupOf(outermost)}/`;
  const latestCalls = [...new Map(calls.map((call) => [call.branch, call])).values()];
  const orders = new Set<number | undefined>(reruns);
  const failed = new Set(
    steps.flatMap(({ order, branch }) => (orders.has(order) ? branchesAround(branch) : [])),
  );
  const preferFailed = (cuts: Cut[]): Cut[] => {
    const inFailed = within(cuts, failed);
    return inFailed.length > 0 ? inFailed : cuts;
  };
  const own = latestCalls.filter(({ branch }) => branch.startsWith(group));
  if (reported === undefined) return preferFailed(own);
  const groups = new Set([groupOf(outermost), ...mapsBeside(steps, groupOf(outermost))]);
  // A cut in no branch, after the last step, keeps the branches of its map that have no cut.
  const spared = [...groups].map((path) => ({ at: steps.length, branch: `${path}/` }));
  // A label selects its branch, whatever has failed.
  if (from.startsWith(group)) return [...preferFailed(own), ...spared];
  const inMaps = failedInMaps(steps, groups, [...reported, ...failed], latestCalls);
  if (inMaps.size === 0) return preferFailed(own);
  const troubled = new Set([...inMaps].map(outermostGroupOf));
  const peers = latestCalls.filter(({ branch }) => troubled.has(outermostGroupOf(branch)));
  return [...cutsInFailed(steps, troubled, peers, failed, inMaps), ...spared];
}

/** The handler's other maps that ran at the same time as this group, as in a `Promise.all`. */
function mapsBeside(steps: readonly Step[], group: string): string[] {
  const spans = new Map<string, { first: number; last: number; beside: Set<number | undefined> }>();
  for (const [at, step] of steps.entries()) {
    const path = outermostGroupOf(step.branch);
    if (path === '') continue;
    const span = spans.getOrInsertComputed(path, () => ({
      first: at,
      last: at,
      beside: new Set(),
    }));
    span.last = at;
    span.beside.add(step.beside);
  }
  for (const step of steps) if (step.kind === 'race') spans.delete(groupPath(step));
  const own = spans.get(group);
  if (own === undefined) return [];
  // Calls that overlap name the oldest of them in `beside`.
  const oldest = [...spans.keys()].find((path) => path === group || own.beside.has(hashOf(path)))!;
  const hashes = [group, oldest].map(hashOf);
  return [...spans]
    .filter(
      ([path, { first, last, beside }]) =>
        path !== group &&
        (own.beside.has(hashOf(path)) ||
          hashes.some((hash) => beside.has(hash)) ||
          (first < own.last && own.first < last)),
    )
    .map(([path]) => path);
}

function cutsInFailed(
  steps: readonly Step[],
  scope: ReadonlySet<string>,
  peers: readonly Cut[],
  failed: ReadonlySet<string>,
  inMaps: ReadonlySet<string>,
): Cut[] {
  const cuts = within(peers, inMaps);
  const chosen = within(cuts, new Set([...failed, ...inMaps]));
  // In a race, prefer the branch that threw. Each failed branch of a map still needs a cut.
  const covered = new Set(chosen.flatMap(({ branch }) => branchesAround(branch)));
  const others = cuts.filter(
    ({ branch }) =>
      chosen.length === 0 ||
      branchesAround(branch).some((each) => inMaps.has(each) && !covered.has(each)),
  );
  return [...chosen, ...others, ...earlyFailures(steps, scope, inMaps, cuts)];
}

/** The cuts outside the branches that did not fail although a sibling did. */
function within(cuts: readonly Cut[], failed: ReadonlySet<string>): Cut[] {
  const groups = new Set([...failed].map(groupOf));
  return cuts.filter(({ branch }) =>
    branchesAround(branch).every((each) => failed.has(each) || !groups.has(groupOf(each))),
  );
}

/** The failed branches of the maps in these groups. Unless some are known, failed steps show them. */
function failedInMaps(
  steps: readonly Step[],
  scope: ReadonlySet<string>,
  known: readonly string[],
  peers: readonly Cut[],
): Set<string> {
  const races = new Set(steps.filter(({ kind }) => kind === 'race').map(groupPath));
  const isOfMap = (branch: string): boolean =>
    scope.has(outermostGroupOf(branch)) && !races.has(groupOf(branch));
  let failed = known.filter(isOfMap);
  if (failed.length === 0) {
    const latest = new Map(steps.map((step) => [step.branch, step])).values();
    failed = [...peers.map(({ at }) => steps[at]!), ...latest]
      .filter(hasFailed)
      .flatMap(({ branch }) => branchesAround(branch))
      .filter(isOfMap);
  }
  // A branch that caught the failure of its own map counts only if no sibling has failed.
  const groups = new Set(failed.map(groupOf));
  const around = failed
    .flatMap(branchesAround)
    .filter((each) => isOfMap(each) && !groups.has(groupOf(each)));
  return new Set([...failed, ...around]);
}

/** A branch that failed before the named call repeats the step that it ended with, if that failed. */
function earlyFailures(
  steps: readonly Step[],
  scope: ReadonlySet<string>,
  failed: ReadonlySet<string>,
  cuts: readonly Cut[],
): Cut[] {
  const latest = new Map<string, number>();
  let end = 0;
  for (const [at, { branch }] of steps.entries()) {
    if (scope.has(outermostGroupOf(branch))) end = at + 1;
    for (const each of branchesAround(branch)) latest.set(each, at);
  }
  const cut = new Set(cuts.map(({ branch }) => branch));
  const outer = new Set(
    [...cut, ...failed].flatMap((branch) => branchesAround(branch).slice(0, -1)),
  );
  const early = [...failed].flatMap((branch) => {
    if (outer.has(branch) || branchesAround(branch).some((each) => cut.has(each))) return [];
    const at = latest.get(branch);
    return { at: at !== undefined && hasFailed(steps[at]!) ? at : end, branch };
  });
  return within(early, failed);
}

const hasFailed = ({ failure, order }: Step): boolean =>
  failure !== undefined && order !== undefined;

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

/**
 * Adds the sleeps and waits that raced a cut, unless a step that stays has followed them. They are recorded
 * before their rival starts, and one that has ended would beat it again at once.
 */
export function withRivals(
  steps: readonly Step[],
  cuts: readonly Cut[],
  removed: readonly Step[],
): Step[] {
  const later = new Set(removed);
  const own = new Set(cuts.flatMap(({ branch }) => branchesAround(branch)));
  const around = new Set([...own].map(groupOf));
  const races = new Set(
    removed
      .filter(({ kind }) => kind === 'race')
      .map(groupPath)
      .filter((path) => around.has(path)),
  );
  const followed = new Set<string>();
  for (const step of races.size === 0 ? [] : steps.toReversed()) {
    const rival = branchesAround(step.branch).find(
      (each) => races.has(groupOf(each)) && !own.has(each),
    );
    if (rival === undefined || later.has(step) || step.kind === 'patch' || followed.has(rival))
      continue;
    if (step.kind === 'sleep' || step.kind === 'wait') later.add(step);
    else followed.add(rival);
  }
  return [...later];
}

/** Whether a step is in a race around a cut, and in another branch of it than the cut. */
export function rivalTest(steps: readonly Step[], cuts: readonly Cut[]): (step: Step) => boolean {
  const own = new Set(cuts.flatMap(({ branch }) => branchesAround(branch)));
  const races = new Set(steps.filter(({ kind }) => kind === 'race').map(groupPath));
  const around = new Set([...own].map(groupOf).filter((path) => races.has(path)));
  return ({ branch }) =>
    branchesAround(branch).some((each) => around.has(groupOf(each)) && !own.has(each));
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
const outermostGroupOf = (branch = ''): string => branch.split('/', 2).join('/');
