/**
 * What the life of an item does to its output. A worker voids the attempts that it gives up while it has
 * the claim, and these functions void the rest. They change nothing for an item that has never written.
 */
import type { ByteString } from '../byte-string.ts';
import { type FinishedState, isFinished, type RecordItem } from '../queue/queue-state.ts';
import { unescaped } from '../record-keys.ts';
import { type Items, stepsOf } from '../workflow/journal.ts';
import { groupPath, type Step } from '../workflow/step-record.ts';
import { OutputLog, outputKey } from './output-log.ts';
import { endOutput, eraseOutput, graceMs, hasEndedOutputs, reopenOutput } from './shelves.ts';

export const outputOf = ({ view, name }: Items, id: ByteString): OutputLog =>
  new OutputLog(view, name, id);

/** For `discard()`, and before an id is used again. Returns whether there was one. */
export function eraseEndedOutput(items: Items, id: ByteString): boolean {
  const log = hasEndedOutputs(items.view, items.name) ? outputOf(items, id) : undefined;
  if (log?.head?.end === undefined) return false;
  eraseOutput(log);
  return true;
}

/** The item starts, or goes back to its queue. Only the chunks of recorded steps stay. */
export function outputOnRestart(items: Items, item: RecordItem): void {
  if (item.output === undefined) return;
  const log = outputOf(items, item.id);
  if (log.head === undefined && item.output === 'written') item.output = undefined;
  reopenOutput(log);
  log.void((_, { order }) => order === undefined);
}

export function outputOnFinish(items: Items, item: RecordItem, state: FinishedState): void {
  const log = item.output && outputOf(items, item.id);
  if (log?.head !== undefined) endOutput(log, state);
  else items.view.notify(outputKey(items.name, item.id));
}

export function outputOnRemove(items: Items, { id, output, state, sinceMs }: RecordItem): void {
  const { view, name } = items;
  if (!isFinished(state)) return output && eraseOutput(outputOf(items, id));
  if (output !== undefined || view.nowMs - sinceMs >= graceMs || view.isFull) return;
  // The item has written nothing, but in such a queue a reader may be waiting for its end.
  if (hasEndedOutputs(view, name)) endOutput(outputOf(items, id), state);
}

/** Call it when a step has got its result. The item must be marked as modified. */
export function outputOnResult(items: Items, item: RecordItem, step: Step): void {
  const log = item.output && outputOf(items, item.id);
  if (log?.head?.writers[groupPath(step)] === undefined) return;
  log.edit().writers[groupPath(step)]!.order = step.order!;
  item.output = 'recorded';
}

/** These steps will run again. */
export function outputOnRewind(items: Items, item: RecordItem, removed: readonly Step[]): void {
  if (item.output === undefined) return;
  const names = new Set(removed.filter(({ kind }) => kind === 'step').map(groupPath));
  outputOf(items, item.id).void((name) => names.has(name));
}

/** Voids the steps of the losers, except those whose result their branch had got before the race was decided. */
export function outputOnRace(items: Items, item: RecordItem, race: Step): void {
  if (item.output === undefined) return;
  const [prefix, seen] = [`${groupPath(race)}/`, race.seen!];
  // If the winner has failed, a retry can make a loser win with the result that it has recorded.
  const mayRunAgain = (): boolean =>
    race.failure !== undefined ||
    stepsOf(items, item, seen - 1).some(({ order, failure }) => order === seen && failure);
  let keepsResults: boolean | undefined;
  outputOf(items, item.id).void((name, { order }) => {
    if (!name.startsWith(prefix)) return false;
    if (unescaped(name.slice(prefix.length).split('/', 1)[0]!) === race.winner) return false;
    if (order === undefined || order <= seen) return order === undefined;
    keepsResults ??= mayRunAgain();
    return !keepsResults;
  });
}
