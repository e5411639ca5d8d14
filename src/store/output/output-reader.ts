/** Reads an item's output. A reader holds one page, and asks for the next only when it has delivered that. */

import { CancelController, type CancelSignal, whenFired } from '../../base/cancel-signal.ts';
import { type NamesOf, readOptions, wrongValue } from '../../base/known-options.ts';
import { Lane } from '../../ports/scheduler.ts';
import { sum } from '../../primitives/output/output-log.ts';
import {
  noMark,
  type OutputPage,
  openOutput,
  outputFeature,
  readOutput,
} from '../../primitives/output/rules.ts';
import type { Limits } from '../backends/calls/deadline.ts';
import { hasCode, isRejection, isTransient } from '../backends/calls/failures.ts';
import { wireName } from '../backends/key-layout.ts';
import type { QueueContext } from '../items/queue-context.ts';
import type { Reply } from '../runtime/calls.ts';
import { deliveryUs } from '../runtime/delivery-budget.ts';
import { type CallOptions, callOptionNames } from '../runtime/options.ts';
import { perStore } from '../runtime/per-store.ts';
import { SharedPolls } from '../runtime/shared-polls.ts';
import { type Streamable, streamable } from '../runtime/streamable.ts';
import { bytes, decoded, type Format } from '../values/formats.ts';
import type { OutputEvent, OutputOptions, OutputReader, OutputSoFar } from './types.ts';

type Source = Pick<QueueContext, 'core' | 'queue' | 'name' | 'outputFormat'>;
type Page = Reply<OutputPage | null>;

const outputOptionNames: NamesOf<OutputOptions> = { after: 'text', signal: 'signal' };
export const startCursor = `${noMark}-0`;
/** The epoch's mark, the position, and for the end its state. */
const cursorPattern = /^([0-9a-z.]{1,32})-(\d{1,15})(?:-(?:completed|failed|cancelled))?$/;
/** Keeps a reader from spinning on a deposed leader. */
const staleRetryMs = 100;
const pollsOf = perStore(() => new SharedPolls<Page>());
const laneOf = perStore(({ clock }) => new Lane(clock));

/** A chunk as it is stored. `isRaw`: its format is `text` or `bytes`. */
export interface StoredChunk {
  readonly bytes: Uint8Array;
  readonly isRaw: boolean;
}

const storedAs = (isRaw: boolean): Format<StoredChunk, Uint8Array> => ({
  encode: bytes.encode,
  decode: (bytes) => ({ bytes, isRaw }),
});
/** The output format of tools, which don't know the queue's. */
export const storedChunks = storedAs(false);

/** Counts whole pages, so that the readers of one output stay at one cursor, and share their poll. */
function costUsOf({ value, blobs }: Page): number {
  const chunks = sum(value?.runs.map(([, , lengths]) => lengths.length) ?? []);
  return chunks * deliveryUs() + deliveryUs(sum(blobs.map(({ length }) => length)));
}

/** A position in one output. */
export class Follower {
  cursor: string;
  readonly #context: Source;
  readonly #id: string;
  readonly #wireId: string;

  /** @throws QuorateError `invalid-config`, `invalid-name` */
  constructor(context: Source, id: string, cursor: string) {
    if (!cursorPattern.test(cursor)) throw wrongValue('after', cursor, 'the cursor of an event');
    this.cursor = cursor;
    this.#context = context;
    this.#id = id;
    this.#wireId = wireName(id);
  }

  get #args() {
    const [, mark, position] = cursorPattern.exec(this.cursor)!;
    const { queue } = this.#context;
    return { queue, id: this.#wireId, mark: mark!, position: Number(position) };
  }

  /** A linearizable read. */
  async read(limits: Limits): Promise<Page> {
    const { executor } = this.#context.core;
    await executor.cluster.require('output', outputFeature, limits);
    const page = await executor.run(readOutput, this.#args, limits);
    if (page.value?.needsOpening)
      await executor.run(openOutput, { queue: this.#context.queue, id: this.#wireId }, limits);
    return page;
  }

  /** Waits for a page. A poll can see stale state, so a read confirms anything but further events. */
  async wait(signal: CancelSignal): Promise<Page | undefined> {
    const { core, queue } = this.#context;
    const key = `${queue}/${this.#wireId}/${this.cursor}`;
    try {
      const poll = (unused: CancelSignal) => core.executor.poll(readOutput, this.#args, unused);
      const page = await pollsOf(core).join(key, signal, poll);
      const { restarts, end, needsOpening } = page?.value ?? {};
      if (!restarts && !end && !needsOpening) return page;
    } catch (error) {
      if (isTransient(error)) throw error;
    }
    const confirmed = await this.read({ signal });
    if (confirmed.value === null) await core.client.rest(staleRetryMs, signal);
    return confirmed;
  }

  /** Whether the page has only the end that the cursor is at. */
  isPast({ value }: Page): boolean {
    return value?.end !== undefined && endCursor(value) === this.cursor;
  }

  /** Moves the cursor with each event. */
  async *eventsIn({ value: page, blobs }: Page): AsyncGenerator<OutputEvent<unknown>, void> {
    if (page === null) return;
    const { name, outputFormat } = this.#context;
    const format = page.isRaw && outputFormat === storedChunks ? storedAs(true) : outputFormat;
    const subject = `the output of ${name}/${this.#id}`;
    const moveTo = (cursor: string): string => {
      this.cursor = cursor;
      return cursor;
    };
    if (page.restarts) yield { type: 'reset', cursor: moveTo(startCursor) };
    for (const [mark, writer] of page.resets)
      yield { type: 'reset', cursor: moveTo(`${mark}-${this.#args.position}`), writer };
    for (const [at, [writer, first, lengths]] of page.runs.entries()) {
      let [position, offset] = [first, 0];
      for (const length of lengths) {
        const bytes = blobs[at]!.subarray(offset, offset + length);
        offset += length;
        const value = await decoded(format, subject, bytes);
        yield { type: 'chunk', cursor: moveTo(`${page.mark}-${++position}`), writer, value };
      }
    }
    if (page.end) yield { type: 'end', cursor: endCursor(page), state: page.end.state };
  }
}

const endCursor = ({ mark, end }: OutputPage): string => `${mark}-${end!.position}-${end!.state}`;

/** @throws QuorateError `invalid-config`, `invalid-name` */
export function followOutput(
  context: QueueContext,
  id: string,
  options: OutputOptions,
): OutputReader<unknown> {
  const { after, signal } = readOptions(options, outputOptionNames);
  const { client, phase } = context.core;
  const follower = new Follower(context, id, after || startCursor);
  const stop = new CancelController();
  const isFinal = (error: unknown): boolean =>
    (isRejection(error) && !hasCode(error, 'no-space')) || hasCode(error, 'item-not-found');
  const fields = { queue: context.name, id };
  const task = { action: 'read the output of a job', fields, signal: stop, isFinal };
  const signals = [signal, phase.signal('ending')];
  let page: Page | undefined;
  let started: Promise<boolean> | undefined;

  async function start(): Promise<boolean> {
    // An iterator that is never used again must leave no listener behind.
    const unlisten = whenFired(signals, (reason) => stop.fire(reason));
    page = await client.supervise(task, () => follower.read({ signal: stop })).finally(unlisten);
    return !follower.isPast(page);
  }

  function hasMore(): Promise<boolean> {
    started ??= start();
    return started;
  }

  async function* follow(): AsyncGenerator<OutputEvent<unknown>, void> {
    const unlisten = whenFired(signals, (reason) => stop.fire(reason));
    try {
      if (!(await hasMore())) return;
      while (page !== undefined) {
        await laneOf(context.core).take(costUsOf(page));
        for await (const event of follower.eventsIn(page)) {
          if (stop.aborted) return;
          yield event;
        }
        if (page.value?.end !== undefined || stop.aborted) return;
        page = await client.supervise(task, () => follower.wait(stop));
      }
    } catch (error) {
      if (!stop.aborted) throw error;
    } finally {
      page = undefined;
      unlisten();
    }
  }

  const events = follow();
  const reopen = (cursor = after) => followOutput(context, id, { after: cursor, signal });
  return {
    ...{ [streamable]: { core: context.core, signal, reopen } satisfies Streamable },
    hasMore,
    next: () => events.next(),
    return: () => {
      stop.fire(undefined);
      return events.return();
    },
    [Symbol.asyncIterator]() {
      return this;
    },
  };
}

export async function outputSoFar(
  context: QueueContext,
  id: string,
  options: CallOptions,
): Promise<OutputSoFar<unknown>> {
  options = readOptions(options, callOptionNames);
  const follower = new Follower(context, id, startCursor);
  let chunks: OutputSoFar<unknown>['chunks'] = [];
  for (;;) {
    const page = await follower.read(options);
    for await (const event of follower.eventsIn(page)) {
      if (event.type === 'chunk') chunks.push(event);
      else if (event.type === 'reset')
        chunks = chunks.filter(({ writer }) => writer !== (event.writer ?? writer));
    }
    const { isCut, end } = page.value ?? {};
    if (!isCut) return { chunks, cursor: follower.cursor, state: end?.state };
  }
}
