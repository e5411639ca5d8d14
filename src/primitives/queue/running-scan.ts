/**
 * Visits a queue's running items within the work budget. Reading an item loads its payload, so a
 * scan may need several log entries. It continues from a timer, whose subject holds its position.
 *
 * A scan reaches every item that was running at its start and still is. It ignores those that start
 * in a later millisecond, so it ends on a busy queue too.
 */
import { type ByteString, leadingNumber, sortable, sortableLength } from '../byte-string.ts';
import type { TimerKind } from '../records/timers.ts';
import type { NativeView } from '../view.ts';
import { idOfEntry, type RecordItem } from './queue-state.ts';

/** The part of a queue's record layout that a scan uses. */
interface RunningItems {
  readonly view: NativeView;
  readonly name: ByteString;
  entries(state: 'running', limit: number, after: string): string[];
  at(state: 'running', entry: string): RecordItem | undefined;
  unfinished(id: ByteString): RecordItem | undefined;
}

/** The time at which a scan started, followed by the last index entry that it visited. */
export type ScanPosition = string;

export const startScan = (view: NativeView, after = ''): ScanPosition =>
  sortable(view.nowMs) + after;

/** If the budget runs out, sets a timer of this kind and returns the position that it holds. */
export function scanRunning(
  layout: RunningItems,
  kind: TimerKind,
  from: ScanPosition,
  visit: (item: RecordItem) => void,
): ScanPosition | undefined {
  const { view, name } = layout;
  const startedMs = leadingNumber(from);
  let after = from.slice(sortableLength);
  if (!view.has('work-budget')) {
    // Release 0.3 read all items first, and failed at an entry whose item was gone.
    const entries = layout.entries('running', Number.POSITIVE_INFINITY, after);
    for (const item of entries.map((entry) => layout.unfinished(idOfEntry(entry)))) visit(item!);
    return undefined;
  }
  for (;;) {
    const [entry] = layout.entries('running', 1, after);
    if (entry === undefined || leadingNumber(entry) > startedMs) return undefined;
    if (view.isOverBudget) break;
    const item = layout.at('running', entry);
    if (item !== undefined) visit(item);
    after = entry;
  }
  const position = sortable(startedMs) + after;
  // A later time lets the timers that are already due fire first.
  view.timers.add(view.nowMs + 1, kind, `${name}/${position}`);
  return position;
}

/** Splits the subject of a scan's timer. */
export function parseScan(subject: ByteString): { queue: ByteString; from: ScanPosition } {
  const slash = subject.indexOf('/');
  return { queue: subject.slice(0, slash), from: subject.slice(slash + 1) };
}
