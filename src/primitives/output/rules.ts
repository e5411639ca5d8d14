/** The store operations that write and read an item's output. */
import { QuorateError } from '../../base/errors.ts';
import { type ByteString, toText } from '../byte-string.ts';
import { writingClaimShape } from '../queue/lifecycle.ts';
import { openNativeQueue } from '../queue/open-queue.ts';
import { type FinishedState, isFinished } from '../queue/queue-state.ts';
import type { RecordLayout } from '../queue/record-layout.ts';
import { unclaimedOutcome } from '../queue/tickets.ts';
import { requireClaim } from '../queue/work.ts';
import * as is from '../shape.ts';
import { requireBlobs, rule } from '../view.ts';
import { mayVanish, outputOf } from './item-events.ts';
import {
  type Head,
  handlerWriter,
  type OutputLog,
  outputBytesMax,
  outputKey,
  outputSizeMax,
  overhead,
  type Run,
  sizeOfRun,
  sum,
} from './output-log.ts';

export const outputFeature = "a job's output";
/** The mark of a cursor that holds nothing yet. */
export const noMark = '0';
const writerLengthMax = 16 * 1024;
/** A read ends with the page at which it reaches this size. */
const readSizeMax = 64 * 1024;

const writerShape = (name: unknown): name is string =>
  name === handlerWriter || (is.text(name) && name.includes('/') && name.length <= writerLengthMax);
const isLengths = is.list(is.between(0, 2 ** 31));

const appendShape = is.object({
  queue: is.name,
  claim: writingClaimShape,
  /** The writers whose attempt was given up. They are voided before the runs are added. */
  voids: is.list(writerShape),
  /** The lengths of each writer's chunks, which are joined in the one blob. */
  runs: is.list(
    is.tuple(writerShape, (list): list is readonly number[] => isLengths(list) && list.length > 0),
  ),
  isRaw: is.optional(is.flag),
});
export type Append = is.Infer<typeof appendShape>;

/** Adds chunks, and counts as progress. Repeating it changes nothing. Returns the bytes that the output has. */
export const appendOutput = rule({
  name: 'output-append',
  since: 'output',
  args: appendShape,
  // Each running item has at most one in flight.
  isEssential: () => true,
  run(view, args, blobs): number {
    const { queue, claim, voids, runs } = args;
    const layout = openNativeQueue(view, 'write', queue, outputFeature);
    const item = requireClaim(layout, claim);
    const log = outputOf(layout, item.id);
    const { appends = 0 } = item.claim!;
    if (appends > (claim.appends ?? 0)) return log.head?.bytes ?? 0;
    requireBlobs(blobs, 1);
    const voided = new Set(voids.filter((name) => log.head?.writers[name]?.order === undefined));
    checkSize(log, voided, runs, blobs[0]!);
    if (runs.length > 0) view.requireSpace('output');
    layout.renew(item);
    item.claim!.appends = appends + 1;
    // An output that has lost the chunks of recorded steps stays expired, because it could not be whole.
    if (log.head === undefined && (item.output === 'recorded' || runs.length === 0)) return 0;
    item.output ??= 'written';
    if (appends === 0 || log.head === undefined) log.beginEpoch();
    log.edit().isRaw = args.isRaw;
    log.void(voided);
    let offset = 0;
    for (const [writer, lengths] of runs) {
      const body = blobs[0]!.subarray(offset, offset + sum(lengths));
      log.append(writer, lengths, body);
      offset += body.length;
    }
    return log.head!.bytes;
  },
});

/** @throws QuorateError `malformed-message`, `output-too-large` */
function checkSize(
  { head, id }: OutputLog,
  voided: ReadonlySet<string>,
  runs: Append['runs'],
  body: Uint8Array,
): void {
  if (sum(runs.map(([, lengths]) => sum(lengths))) !== body.length)
    throw new QuorateError('malformed-message', 'the chunks of an output have the wrong lengths');
  let bytes = (head?.bytes ?? 0) + body.length;
  let size = (head?.size ?? 0) + body.length;
  for (const name of voided) {
    bytes -= head?.writers[name]?.bytes ?? 0;
    size -= head?.writers[name]?.size ?? 0;
  }
  for (const [name, { length }] of runs) size += sizeOfRun(name, length, 0);
  for (const name of new Set(runs.map(([name]) => name)))
    if (voided.has(name) || head?.writers[name] === undefined) size += overhead.writer;
  if (bytes > outputBytesMax || size > outputSizeMax) throw outputTooLarge(id);
}

export function outputTooLarge(id: ByteString): QuorateError {
  const text = `the output of item "${toText(id)}" would exceed ${outputBytesMax} bytes, or has too many small chunks: store large data elsewhere, and write a reference`;
  return new QuorateError('output-too-large', text);
}

/** Gives an item an empty output, so that its reader gets the end even if the item is then deleted at once. */
export const openOutput = rule({
  name: 'output-open',
  since: 'output',
  args: is.object({ queue: is.name, id: is.name }),
  // Retried later, it would miss the end.
  isEssential: () => true,
  run(view, { queue, id }): null {
    const layout = openNativeQueue(view, 'read', queue, outputFeature);
    const item = layout.unfinished(id);
    if (item === undefined || !mayVanish(layout, item)) return null;
    layout.touch(item);
    item.output = 'written';
    outputOf(layout, id).edit();
    return null;
  },
});

/** What follows a cursor, in this order. Each run has one blob. */
export interface OutputPage {
  /** The cursor is not from this output, so the page begins at the start. */
  readonly restarts: boolean;
  readonly resets: (readonly [mark: string, writer: string])[];
  readonly mark: string;
  readonly runs: Run[];
  readonly isRaw: boolean | undefined;
  /** Whether the output has more chunks. */
  isCut: boolean;
  end?: { readonly state: FinishedState; readonly position: number } | undefined;
  /** The item could be deleted without leaving an end, so the reader must call {@link openOutput}. */
  needsOpening?: true;
}

/** Returns null if nothing follows the cursor yet. */
export const readOutput = rule({
  name: 'output-read',
  since: 'output',
  query: true,
  args: is.object({ queue: is.name, id: is.name, mark: is.text, position: is.count }),
  channel: ({ queue, id }) => outputKey(queue, id),
  run(view, { queue, id, mark, position }): OutputPage | null {
    const layout = openNativeQueue(view, 'read', queue, outputFeature);
    const log = outputOf(layout, id);
    const { head } = log;
    const state = head === undefined ? stateWithoutOutput(layout, id) : head.end?.state;
    const resets = position === 0 ? [] : head && resetsAfter(head, mark, position);
    const page: OutputPage = {
      restarts: resets === undefined,
      resets: resets ?? [],
      mark: head?.epochs.at(-1)?.mark ?? noMark,
      runs: [],
      isRaw: head?.isRaw,
      isCut: false,
    };
    if (head !== undefined) attachRuns(log, page.restarts ? 0 : position, page);
    if (state !== undefined && !page.isCut) page.end = { state, position: head?.position ?? 0 };
    const silent = head === undefined ? layout.unfinished(id) : undefined;
    if (silent !== undefined && mayVanish(layout, silent)) return { ...page, needsOpening: true };
    return page.restarts || page.end || page.resets.length + page.runs.length > 0 ? page : null;
  },
});

/** The final state of an item that has written nothing. @throws QuorateError `item-not-found` */
function stateWithoutOutput(layout: RecordLayout, id: ByteString): FinishedState | undefined {
  const item = layout.find(id);
  const state = (item ?? unclaimedOutcome(layout.view, layout.name, id))?.state;
  if (state !== undefined && item?.output === undefined)
    return isFinished(state) ? state : undefined;
  const subject = `item "${toText(id)}" of queue "${toText(layout.name)}"`;
  const text = item
    ? `the output of ${subject} is no longer retained: raise keepOutput`
    : `${subject} is unknown, or its output is no longer retained: check the id, or raise keepOutput`;
  throw new QuorateError('item-not-found', text);
}

/** The resets of the writers that a reader has chunks of. Undefined if this history never had its cursor. */
function resetsAfter(head: Readonly<Head>, mark: string, position: number) {
  const at = head.epochs.findLastIndex((epoch) => epoch.mark === mark);
  if (at < 0 || position > (head.epochs[at + 1] ?? head).position) return undefined;
  return head.epochs
    .slice(at + 1)
    .flatMap(({ mark, reset }) =>
      reset && reset[1] < position ? [[mark, reset[0]] as const] : [],
    );
}

function attachRuns(log: OutputLog, from: number, page: OutputPage): void {
  const { pages, position } = log.head!;
  if (from === position) return;
  let size = 0;
  for (let at = log.pageAt(from); at < pages.length; at++) {
    page.isCut = size >= readSizeMax;
    if (page.isCut) return;
    for (const { run, body } of log.runsIn(pages[at]!)) {
      const [writer, first, all] = run;
      const lengths = all.slice(Math.max(0, from - first));
      if (lengths.length === 0) continue;
      const bytes = sum(lengths);
      page.runs.push([writer, Math.max(from, first), lengths]);
      log.view.attach(body.subarray(body.length - bytes));
      size += sizeOfRun(writer, lengths.length, bytes);
    }
  }
}
