/**
 * The bound of a debounce, from `delayMaxMs`. Each replacement inherits it, and is due no later. Once it has
 * passed, a push becomes the item's successor: a replacement would go to the back of the queue, and could starve.
 */
import { isolateShallow } from '../../base/prototypes.ts';
import type { NativeView } from '../view.ts';
import type { NextRun } from '../workflow/inbox.ts';
import { isFinished, type RecordItem } from './queue-state.ts';

/** An item that has started has served its burst of pushes. */
export function boundOf({ latestMs, startedMs, state }: RecordItem): number | undefined {
  return startedMs === undefined && !isFinished(state) ? latestMs : undefined;
}

export function isPastBound({ nowMs }: NativeView, item: RecordItem): boolean {
  return (boundOf(item) ?? Infinity) <= nowMs;
}

/** The same push with this bound, unless its own is earlier. */
export function bounded({ nowMs }: NativeView, run: NextRun, boundMs: number | undefined): NextRun {
  if (boundMs === undefined) return run;
  const latestMs = Math.min(boundMs, run.push.latestMs ?? Infinity);
  const delayMs = Math.max(0, Math.min(run.delayMs, latestMs - nowMs));
  return { push: isolateShallow({ ...run.push, latestMs }), body: run.body, delayMs };
}
