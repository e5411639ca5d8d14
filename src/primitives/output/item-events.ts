/**
 * What the life of an item does to its output. A worker voids the attempts that it gives up while it has
 * the claim, and these functions void the rest. They change nothing for an item that has never written.
 */
import type { ByteString } from '../byte-string.ts';
import {
  type FinishedState,
  hasOwnRetention,
  isFinished,
  type QueueState,
  type RecordItem,
} from '../queue/queue-state.ts';
import { unescaped } from '../record-keys.ts';
import { type Items, stepsOf } from '../workflow/journal.ts';
import { groupPath, type Step } from '../workflow/step-record.ts';
import { OutputLog, outputKey, sum } from './output-log.ts';
import { endOutput, eraseOutput, graceMs, hasEndedOutputs, reopenOutput } from './shelves.ts';

type Queue = Items & { readonly state: Readonly<QueueState> };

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
  if (log.head?.unrecorded) log.void(log.writers((_, { order }) => order === undefined));
}

export function outputOnFinish(items: Items, item: RecordItem, state: FinishedState): void {
  const log = item.output && outputOf(items, item.id);
  if (log?.head === undefined) return items.view.notify(outputKey(items.name, item.id));
  if (state === 'completed') log.void(Object.values(log.head.spared ?? {}).flat());
  endOutput(log, state);
}

export function outputOnRemove(items: Queue, { id, output, state, sinceMs }: RecordItem): void {
  const { view } = items;
  if (!isFinished(state)) return output && eraseOutput(outputOf(items, id));
  if (output !== undefined || view.nowMs - sinceMs >= graceMs || view.isFull) return;
  // The item has written nothing, but in such a queue a reader may still come for its end.
  if (items.state.settings.hasOutput) endOutput(outputOf(items, id), state);
}

/** Whether an unfinished item could be deleted as it finishes, and leave no output. */
export function mayVanish({ state }: Queue, item: RecordItem): boolean {
  const isDropped = item.keepCompleted === false || item.keepFailed === false;
  return item.output === undefined && (isDropped || hasOwnRetention(state));
}

/** Call it when a step has got its result. The item must be marked as modified. */
export function outputOnResult(items: Items, item: RecordItem, step: Step): void {
  const log = item.output && outputOf(items, item.id);
  if (log?.head?.writers[groupPath(step)] === undefined) return;
  log.keep(groupPath(step), step.order!);
  item.output = 'recorded';
}

/** These steps will run again. */
export function outputOnRewind(items: Items, item: RecordItem, removed: readonly Step[]): void {
  if (item.output === undefined) return;
  const log = outputOf(items, item.id);
  log.void(removed.filter(({ kind }) => kind === 'step').map(groupPath));
  for (const race of removed.filter(({ kind }) => kind === 'race').map(groupPath))
    if (log.head?.spared?.[race] !== undefined) delete log.edit().spared![race];
}

/**
 * Voids the steps of the losers, except those whose result their branch had got before the race was decided.
 * Call it only once none of them can record a result any more.
 */
export function outputOnRace(items: Items, item: RecordItem, race: Step): void {
  if (item.output === undefined) return;
  const log = outputOf(items, item.id);
  const [path, seen] = [groupPath(race), race.seen!];
  const losers = log.writers((name, { order }) => {
    if (!name.startsWith(`${path}/`)) return false;
    const branch = unescaped(name.slice(path.length + 1).split('/', 1)[0]!);
    return branch !== race.winner && (order === undefined || order > seen);
  });
  const isRecorded = (name: string): boolean => log.head!.writers[name]!.order !== undefined;
  // If the winner has failed, a retry can make a loser win with the result that it has recorded.
  const mayRunAgain = (): boolean =>
    race.failure !== undefined ||
    stepsOf(items, item, seen - 1).some(({ order, failure }) => order === seen && failure);
  const spared = new Set(losers.some(isRecorded) && mayRunAgain() ? losers.filter(isRecorded) : []);
  if (spared.size > 0) {
    const head = log.edit(sum(Array.from(spared, ({ length }) => length)));
    head.spared ??= {};
    head.spared[path] = [...spared];
  }
  log.void(losers.filter((name) => !spared.has(name)));
}
