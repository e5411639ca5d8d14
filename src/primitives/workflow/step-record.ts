/** What an item's journal records about one call of its handler. The stored layout must stay compatible. */
import type { RuleBehaviour } from '../../base/behaviours.ts';
import { stringifyJson } from '../../base/json.ts';
import type { ByteString } from '../byte-string.ts';
import * as is from '../shape.ts';

const refFields = {
  kind: is.oneOf(['step', 'sleep', 'wait']),
  name: is.text,
  /** Counts uses of the same kind and name in one branch, from 0. */
  occurrence: is.count,
};
/** A call outside any branch. */
export const plainRefShape: is.Shape<StepRef> = is.object(refFields);
export const stepRefShape: is.Shape<StepRef> = is.object({
  ...refFields,
  branch: is.optional(is.text),
  beside: is.optional(is.count),
});
/** Also accepts the records of races and patches, which only their own commands create. */
export const anyRefShape = is.object({
  ...refFields,
  kind: is.oneOf(['step', 'sleep', 'wait', 'race', 'patch']),
  /** `name/occurrence/key` for each race or map around the call, outermost first, with escaped names. */
  branch: is.optional(is.text),
  /** The hash of another call of its branch that was open at the same time. It is no part of the key. */
  beside: is.optional(is.count),
});
export type StepRef = is.Infer<typeof anyRefShape>;

export interface Step extends StepRef {
  readonly startedMs: number;
  by?: string | undefined;
  /** When a sleep ends or a wait times out. */
  readonly wakeMs?: number | undefined;
  endedMs?: number | undefined;
  /** The order in which steps ended, so that a replayed race has the same winner. */
  order?: number | undefined;
  /** The step's result, as JSON text. */
  result?: string | undefined;
  /** The result with what JSON would empty, such as maps. Workers of 0.8 ignore it. */
  exact?: string | undefined;
  /** JSON. The failure is final if the step has ended. */
  failure?: string | undefined;
  /** Attempts that failed or crashed. */
  failures?: number | undefined;
  /** The crashes that used no attempt. */
  forgiven?: number | undefined;
  /** The `order` of the latest failed step that the handler had caught when it called this step. */
  caught?: number | undefined;
  /** The `order` of the step whose outcome made this one unneeded, so that it ended as failed. */
  stoppedBy?: number | undefined;
  /** When the backoff ends. */
  retryAtMs?: number | undefined;
  /**
   * The token of the claim that is running this step. Set by `startStep` until the attempt ends.
   */
  token?: number | undefined;
  child?: ChildLink | undefined;
  /** For a sleep or wait: the `order` of the step that it raced. See `deadlines.ts`. */
  lostTo?: number | undefined;
  /** The idempotency key and the `arrival` of the event that ended this wait. */
  eventKey?: string | undefined;
  arrival?: number | undefined;
  kept?: Kept | undefined;
  /** A later `waitFor` replaced this one, which therefore never returns to the handler. */
  superseded?: boolean | undefined;
  /**
   * The step's index in the order of recording. Assigned when steps move to pages, so the latest
   * lack it.
   */
  position?: number | undefined;
  /** Its page, if that is indexed. It can then still be pending. */
  page?: number | undefined;
  /** For a race: the key of the branch that settled first, and the last `order` that the handler had by then. */
  winner?: string | undefined;
  seen?: number | undefined;
  /** The path of the race that this call lost. If it was pending then, it ended without an `order`. */
  lostIn?: string | undefined;
  /** For a step in a branch that has no result: its work was done anyway, or was cut off and may have been. */
  effect?: 'done' | 'unknown' | undefined;
  /** Only in a copy: it leaves out the result or failure. See {@link abridged}. */
  isAbridged?: boolean;
}

/** Marks an event of send-or-start. See `inbox.ts`. */
export interface Kept {
  /** Unique to the event, in the form of an incarnation. */
  readonly origin: string;
  /** How many runs were started because it was the oldest unread event. */
  readonly successors: number;
  /** See `yielding-events.ts`. */
  readonly yields?: true;
  /** It yields, and a finished run has left it unread. */
  readonly isLeftOver?: true;
}

/** The child item whose outcome ends a step. */
export interface ChildLink {
  readonly queue: ByteString;
  readonly id: ByteString;
  /** The step failed, and `retry()` asked to run the child again. */
  isDetached?: boolean;
  /** That retry had `from`, so the child's payload may change. */
  isCut?: boolean;
  /** It also had `keys: 'new'`. */
  isRenewed?: boolean;
  /** The failed child was retried alone and completed, so a retry of the parent must not repeat it. */
  completed?: { readonly result: string | undefined };
}

export function keyOf({ kind, name, occurrence, branch }: StepRef): string {
  const key = `${kind}/${occurrence}/${name}`;
  return branch === undefined ? key : `${branch.length}/${branch}/${key}`;
}

/** The path of a race or map. A branch's path adds its key. */
export function groupPath({ name, occurrence, branch }: Omit<StepRef, 'kind'>): string {
  const own = `${name.replaceAll('%', '%25').replaceAll('/', '%2F')}/${occurrence}`;
  return branch === undefined ? own : `${branch}/${own}`;
}

/** The races and maps around a call, outermost first, each with the branch that it was called in. */
export function groupsOf(ref: Pick<StepRef, 'branch'>): { path: string; parent: string }[] {
  const parts = ref.branch?.split('/') ?? [];
  const groups = [];
  for (let at = 0; at + 2 < parts.length; at += 3)
    groups.push({ path: parts.slice(0, at + 2).join('/'), parent: parts.slice(0, at).join('/') });
  return groups;
}

/** The name with its branch, which `retry()` also accepts as `from`. */
export function labelOf({ name, branch }: StepRef): string {
  return branch === undefined ? name : `${branch}/${name}`;
}

export function featureOfRef({ branch, beside }: StepRef): RuleBehaviour | undefined {
  return (branch ?? beside) === undefined ? undefined : 'branches';
}

export function sizeOfRef({ name, branch }: StepRef): number {
  return name.length + (branch?.length ?? 0);
}

export function sizeOfStep(step: Step): number {
  const { result, exact, failure, child, winner } = step;
  const outcome = result ?? child?.completed?.result ?? winner;
  return sizeOfRef(step) + (outcome?.length ?? 0) + (exact?.length ?? 0) + (failure?.length ?? 0);
}

/** The exact form of a result that is too large or has no JSON, such as an HTTP client's response, which has a cycle. */
export function unstorableText(message: string): string {
  return stringifyJson(['Unstorable', message]);
}

export const addSize = (sum: number, step: Step): number => sum + sizeOfStep(step);

/** Whether it is a wait that holds an event which has not gone back to the run. */
export function holdsEvent({ kind, result, lostIn }: Step): boolean {
  return kind === 'wait' && result !== undefined && lostIn === undefined;
}

/** Whether it is a step or child whose work was done, even if its branch had lost a race by then. */
export function hasSucceeded({ kind, order, failure, effect }: Step): boolean {
  return kind === 'step' && (effect === 'done' || (order !== undefined && failure === undefined));
}

/** How many characters of results and failures a description of an item holds. */
const describedSizeMax = 4 * 2 ** 20;

/** The steps, without the large outcomes that would not fit into one response or record. */
export function abridged(steps: readonly Step[]): readonly Step[] {
  if (steps.reduce(addSize, 0) <= describedSizeMax) return steps;
  let size = 0;
  return steps.map((step) => {
    size += sizeOfStep(step);
    const isKept = size <= describedSizeMax || sizeOfStep(step) - sizeOfRef(step) <= 256;
    if (isKept) return step;
    const failure = step.failure && '{"name":"Error","message":"(left out)"}';
    const child = step.child && { queue: step.child.queue, id: step.child.id };
    const { exact: _, ...rest } = step;
    return { ...rest, result: undefined, failure, child, isAbridged: true };
  });
}

/** Whether a retry has removed the step, and kept only its child or its `effect`, until it starts again. */
export function isRewound({ child, effect, endedMs, token, failures }: Step): boolean {
  if (child !== undefined) return child.isDetached === true;
  return effect !== undefined && (endedMs ?? token ?? failures) === undefined;
}

export const isMarker = ({ kind }: StepRef): boolean => kind === 'race' || kind === 'patch';

/** A patch is asked once per branch. Its second record says that code went on without asking. */
export const bypassOf = (name: string): StepRef => ({ kind: 'patch', name, occurrence: 1 });
export const isBypass = ({ kind, occurrence }: StepRef): boolean =>
  kind === 'patch' && occurrence > 0;

export function refOf({ kind, name, occurrence, branch }: StepRef): StepRef {
  return { kind, name, occurrence, branch };
}

/** Outcomes inside `map` wake a run only once their `order` reaches `ended`, or `delayMs` after the first. */
export const wakeBatchShape = is.object({ map: is.text, ended: is.count, delayMs: is.duration });
export type WakeBatch = is.Infer<typeof wakeBatchShape>;

export const isInside = ({ branch }: StepRef, group: string): boolean =>
  branch?.startsWith(`${group}/`) === true;
