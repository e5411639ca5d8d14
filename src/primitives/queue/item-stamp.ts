/** Lets an operator change an item only if it is still the one that was shown. Ids are reused, and items move on. */
import { isFinished, type RecordItem } from './queue-state.ts';

/** A started run changes its state all the time, so that is no part of an unfinished item's stamp. */
export function itemStamp(item: RecordItem): string {
  const { state, pushedMs, incarnation = '', sequence, startedMs, retries = 0 } = item;
  const phase = isFinished(state)
    ? `${state}-${sequence}`
    : startedMs === undefined
      ? 'new'
      : 'started';
  return `${pushedMs}/${incarnation}/${retries}/${phase}`;
}

/** Whether a command with this `seen` must leave the item alone. */
export function isUnseen(item: RecordItem | undefined, seen: string | undefined): boolean {
  return seen !== undefined && (item === undefined || itemStamp(item) !== seen);
}
