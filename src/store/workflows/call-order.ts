/** Tells from a run's records whether one of some calls came after a wait, in the wait's line of code. */
import { groupPath, groupsOf, type Step } from '../../primitives/workflow/step-record.ts';

/** The paths of a call's branch and of those around it, outermost first. */
export const branchesOf = (step: Step): string[] =>
  groupsOf(step)
    .map(({ parent }) => parent)
    .concat(step.branch ?? '');

/** A call follows a wait if it is in the wait's branch, inside that, or in a branch around it. */
export type IsFollowed = (wait: Step) => boolean;

export class CallOrder {
  /** The `order` of each race, by its path. */
  readonly #races = new Map<string | undefined, number | undefined>();

  constructor(records: Iterable<Step>) {
    for (const step of records)
      if (step.kind === 'race') this.#races.set(groupPath(step), step.order);
  }

  followedBy(calls: readonly Step[]): IsFollowed {
    // By branch: the `order` of its own last call, and of the last one in it or in its inner branches.
    const [own, within] = [new Map<string, number>(), new Map<string, number>()];
    for (const call of calls) {
      const { branch = '', lostIn } = call;
      // A call without an `order` ended with the race that it lost, or is still pending.
      const order = call.order ?? this.#races.get(lostIn) ?? Number.POSITIVE_INFINITY;
      own.set(branch, Math.max(own.get(branch) ?? 0, order));
      for (const path of branchesOf(call)) within.set(path, Math.max(within.get(path) ?? 0, order));
    }
    return (wait) => {
      const outer = branchesOf(wait).map((path) => own.get(path) ?? 0);
      return Math.max(within.get(wait.branch ?? '') ?? 0, ...outer) > wait.order!;
    };
  }
}
