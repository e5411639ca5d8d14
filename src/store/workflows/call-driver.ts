/** Takes a working call to its next rest: it gathers the facts for `call-moves.ts`, waits, and does the work. */
import { assert } from '../../base/assert.ts';
import { isMarker, labelOf, type Step } from '../../primitives/workflow/step-record.ts';
import type { Call } from './branch.ts';
import { moveAfterWork, moveOnRecord, moveWhenReady, type Rest } from './call-moves.ts';
import type { History } from './history.ts';
import type { PatchCheck } from './patch-check.ts';
import type { Parts, RunState } from './run-state.ts';

interface Run extends Parts {
  readonly state: RunState;
  readonly history: History;
  readonly patches: PatchCheck;
  /** Whether a resumed workflow has recorded outcomes left to replay. */
  readonly isReplaying: boolean;
  whenQuiet(): Promise<unknown>;
  rest(call: Call, move: Rest, record?: Step, isFresh?: boolean): void;
}

const isWanted = ({ state, branch }: Call): boolean =>
  state === 'working' && branch.lostAt === undefined;

export async function drive(run: Run, call: Call): Promise<void> {
  const { state, records, rules, calls } = run;
  const { kind } = call.ref;
  assert(call.state === 'working', 'only a working call can proceed');
  let { isRunning } = state;
  if (kind === 'sleep' || kind === 'wait') {
    // Yield so that the other calls of this tick begin first: they decide which earlier waits
    // this wait replaces. Sleeps yield too, so that they keep their order relative to waits.
    await undefined;
    if (kind === 'wait') call.supersedes ??= rules.supersede(call);
    if (call.state !== 'working') return;
  }
  const known = records.get(call.key);
  const settled = moveOnRecord(known, { isRunning, hasLost: !isWanted(call) });
  if (settled !== undefined) return run.rest(call, settled, known);
  const isPending = !call.supersedes?.length && calls.isPending(known);
  const clearance = isRunning && !isPending && clearanceFor(run, call, known);
  if (clearance) {
    await clearance;
    if (!isWanted(call)) return run.rest(call, 'drop');
    isRunning = state.isRunning;
  }
  const move = moveWhenReady(readinessOf(run, call, isPending, isRunning));
  if (move !== 'start' && move !== 'stop') return run.rest(call, move, known);
  assert(isWanted(call), 'a call that has lost or ended must start nothing');
  const step = move === 'start' ? await call.start(call) : undefined;
  const stops = move === 'stop' || rules.mustStop(call, step);
  finish(run, call, stops ? await calls.stop(call, call.stoppedBy!) : step);
}

/** What a call must wait for before it starts anything. */
function clearanceFor(run: Run, call: Call, known: Step | undefined): Promise<unknown> | undefined {
  const { ref, branch } = call;
  if (isMarker(ref)) return undefined;
  if (run.link.host.context.workflow === undefined)
    return ref.kind === 'step' ? run.caughtSteps.beforeStep() : undefined;
  const mayDiffer =
    known === undefined && (run.patches.isInDoubt || run.history.behind(branch) !== undefined);
  const startsWork = known === undefined || ref.kind === 'step';
  const replay = mayDiffer
    ? checkCode(run, call)
    : startsWork && run.isReplaying
      ? run.whenQuiet()
      : undefined;
  return branch.isRacing && ref.kind === 'step' ? afterStoredEvents(run, call, replay) : replay;
}

/** Lets the waits of a race go first, because an event that is already stored may end it. */
async function afterStoredEvents(
  run: Run,
  call: Call,
  earlier: Promise<unknown> | undefined,
): Promise<void> {
  await earlier;
  if (isWanted(call)) await run.open.whenDecided(call);
}

async function checkCode(run: Run, call: Call): Promise<void> {
  await run.whenQuiet();
  if (isWanted(call) && run.patches.isInDoubt) await run.patches.checkCall(call.branch);
  if (isWanted(call) && run.state.mayStart) run.history.check(call.branch, labelOf(call.ref));
}

function readinessOf(run: Run, call: Call, isPending: boolean, isRunning: boolean) {
  const { rules, records, state, link } = run;
  const startsStep = call.ref.kind === 'step' && !isPending;
  return {
    isPending,
    isLeftBehind: startsStep
      ? call.stoppedBy !== undefined
      : rules.mustStop(call, records.get(call.key)),
    isInterrupted: !isRunning || link.host.aborted || state.handsOver(call),
    isUnawaited: startsStep && link.host.context.workflow !== undefined && rules.mustHold(call),
  };
}

function finish(run: Run, call: Call, step: Step | undefined): void {
  const { records, calls } = run;
  if (step !== undefined) records.set(step, call.key);
  // The store's response can be older than what a read has found meanwhile.
  const record = step && records.get(call.key);
  const facts = { isWanted: isWanted(call), isDismissed: calls.dismissed.has(call) };
  run.rest(call, moveAfterWork(call.ref.kind, record, facts), record, true);
}
