/**
 * One item's output: a head record, and pages of chunks. The stored layout must stay compatible.
 *
 * Chunks are numbered by position, and voided ones are deleted. A recovery can give a position to another
 * chunk, so a cursor also names an epoch, which begins with a claim's first append and with each reset.
 * Within an epoch one worker fixes the order, so a cursor whose epoch is known means the same in any history.
 */
import { joinBytes } from '../../base/join-bytes.ts';
import { partitionPoint } from '../../base/partition-point.ts';
import type { ByteString } from '../byte-string.ts';
import { nextToken } from '../queue/claims.ts';
import type { FinishedState } from '../queue/queue-state.ts';
import type { NativeView } from '../view.ts';

/** The most bytes of chunks in one output. */
export const outputBytesMax = 16 * 2 ** 20;
/** The same with the overhead of chunks, runs and writers. */
export const outputSizeMax = 2 * outputBytesMax;
export const overhead = { chunk: 8, run: 16, writer: 512 };
const pageSize = 4 * 1024;
const epochsMax = 256;

/** The writer of `run.output`. A step's has a slash, so neither names a property that every object has. */
export const handlerWriter = 'handler';

/** Consecutive chunks of one writer. */
export type Run = [writer: string, position: number, lengths: number[]];

export interface Writer {
  /** The positions of its first and last chunk. */
  readonly first: number;
  last: number;
  bytes: number;
  size: number;
  /** Set once its step has a result. Its chunks then outlast the claim. */
  order?: number;
}

interface Epoch {
  readonly mark: string;
  /** The position of the next chunk when it began. */
  readonly position: number;
  readonly reset?: readonly [writer: string, first: number] | undefined;
}

export interface Head {
  /** The position of the next chunk. */
  position: number;
  bytes: number;
  size: number;
  /** The position at which each page began, which is also in its key. */
  pages: number[];
  /** How much more the last page takes. */
  room: number;
  readonly writers: Record<string, Writer>;
  /** How many of them have no `order`. Without any, a restart need not look at the others. */
  unrecorded: number;
  /** For each race whose winner has failed, the losers that a retry could make win. A completion voids them. */
  spared?: Record<string, string[]>;
  readonly epochs: Epoch[];
  /** Its format is `text` or `bytes`, so tools must not take a chunk for JSON. */
  isRaw?: boolean | undefined;
  end?: { readonly state: FinishedState; readonly atMs: number } | undefined;
}

/** Also the channel of its readers. */
export const outputKey = (queue: ByteString, id: ByteString): ByteString =>
  `#output/${queue}/${id}`;

export function sizeOfRun(writer: string, chunks: number, bytes: number): number {
  return overhead.run + writer.length + chunks * overhead.chunk + bytes;
}

export const sum = (lengths: readonly number[]): number => lengths.reduce((a, b) => a + b, 0);

export class OutputLog {
  readonly view: NativeView;
  readonly queue: ByteString;
  readonly id: ByteString;
  readonly #key: ByteString;

  constructor(view: NativeView, queue: ByteString, id: ByteString) {
    this.view = view;
    this.queue = queue;
    this.id = id;
    this.#key = outputKey(queue, id);
  }

  get head(): Readonly<Head> | undefined {
    return this.view.records.get(this.#key);
  }

  /** Opens the head for a change, and creates it if necessary. */
  edit(addedBytes = 0): Head {
    const { records } = this.view;
    this.view.notify(this.#key);
    if (this.head !== undefined) return records.edit(this.#key, addedBytes);
    const totals = { position: 0, bytes: 0, size: 0, room: 0, unrecorded: 0 };
    return records.set<Head>(this.#key, { ...totals, pages: [], writers: {}, epochs: [] });
  }

  beginEpoch(reset?: Epoch['reset']): void {
    const { epochs, position } = this.edit(reset?.[0].length);
    // A recovery can repeat a token, but not at the same time.
    const mark = `${this.view.nowMs.toString(36)}.${nextToken(this.view).toString(36)}`;
    if (epochs.push({ mark, position, reset }) > epochsMax) epochs.shift();
  }

  /** @param body the chunks, one after the other */
  append(name: string, lengths: readonly number[], body: Uint8Array): void {
    const isNew = this.head?.writers[name] === undefined;
    const head = this.edit(isNew ? name.length + 64 : 0);
    const size = sizeOfRun(name, lengths.length, body.length) + (isNew ? overhead.writer : 0);
    if (isNew) head.unrecorded++;
    head.writers[name] ??= { first: head.position, last: 0, bytes: 0, size: 0 };
    const writer = head.writers[name];
    for (const total of [head, writer]) {
      total.bytes += body.length;
      total.size += size;
    }
    for (let at = 0, offset = 0; at < lengths.length;) {
      const isNewPage = head.room <= 0;
      if (isNewPage) head.pages.push(head.position);
      head.room = (isNewPage ? pageSize : head.room) - sizeOfRun(name, 0, 0);
      const [from, start] = [at, offset];
      do {
        head.room -= lengths[at]! + overhead.chunk;
        offset += lengths[at++]!;
      } while (at < lengths.length && head.room > 0);
      const run: Run = [name, head.position, lengths.slice(from, at)];
      this.#addRun(head.pages.at(-1)!, isNewPage, run, body.subarray(start, offset));
      head.position += at - from;
    }
    writer.last = head.position - 1;
  }

  #addRun(page: number, isNewPage: boolean, run: Run, body: Uint8Array): void {
    const { records } = this.view;
    const key = this.#pageKey(page);
    if (isNewPage) return void records.create<Run[]>(key, [run], new Uint8Array(body));
    const runs = records.get<Run[]>(key)!;
    const last = runs.at(-1)!;
    if (last[0] === run[0]) last[2].push(...run[2]);
    else runs.push(run);
    records.set(key, runs, joinBytes([records.body(key)!, body]));
  }

  /** The writer's step has its result. */
  keep(name: string, order: number): void {
    const head = this.edit();
    if (head.writers[name]!.order === undefined) head.unrecorded--;
    head.writers[name]!.order = order;
  }

  /** The names of the writers that `isPicked` accepts. It looks at all of them. */
  writers(isPicked: (name: string, writer: Readonly<Writer>) => boolean): string[] {
    const { writers = {} } = this.head ?? {};
    const names = Object.keys(writers);
    this.view.charge(names.length * overhead.run);
    return names.filter((name) => isPicked(name, writers[name]!));
  }

  /** Deletes the chunks of these writers, if they have any, and resets them for readers. */
  void(names: Iterable<string>): void {
    const voided = new Set([...names].filter((name) => this.head?.writers[name] !== undefined));
    if (voided.size === 0) return;
    const head = this.edit();
    let [first, last] = [head.position, 0];
    for (const name of voided) {
      const writer = head.writers[name]!;
      delete head.writers[name];
      if (writer.order === undefined) head.unrecorded--;
      head.bytes -= writer.bytes;
      head.size -= writer.size;
      [first, last] = [Math.min(first, writer.first), Math.max(last, writer.last)];
      this.beginEpoch([name, writer.first]);
    }
    // Runs in one page must be consecutive to be merged, so later chunks start a new one.
    head.room = 0;
    if (head.size === 0) return this.#dropPages(head.pages.splice(0));
    const from = this.pageAt(first);
    head.pages = head.pages.filter(
      (page, at) => at < from || page > last || this.#removeRuns(page, voided),
    );
  }

  /** Returns whether the page still exists. */
  #removeRuns(page: number, voided: ReadonlySet<string>): boolean {
    const all = this.runsIn(page);
    const kept = all.filter(({ run }) => !voided.has(run[0]));
    if (kept.length === 0) this.#dropPages([page]);
    else if (kept.length < all.length) {
      const body = new Uint8Array(joinBytes(kept.map(({ body }) => body)));
      const runs = kept.map(({ run }) => run);
      this.view.records.set(this.#pageKey(page), runs, body);
    }
    return kept.length > 0;
  }

  /** The index of the first page that can hold this position or a later one. */
  pageAt(position: number): number {
    const { pages } = this.head!;
    return Math.max(0, partitionPoint(0, pages.length, (at) => pages[at]! <= position) - 1);
  }

  runsIn(page: number): { readonly run: Run; readonly body: Uint8Array }[] {
    const key = this.#pageKey(page);
    const all = this.view.records.body(key)!;
    this.view.charge(Math.max(pageSize, all.length));
    let offset = 0;
    return this.view.records.get<Run[]>(key)!.map((run) => {
      const body = all.subarray(offset, offset + sum(run[2]));
      offset += body.length;
      return { run, body };
    });
  }

  delete(): void {
    this.#dropPages(this.edit().pages);
    this.view.records.delete(this.#key);
  }

  #dropPages(pages: readonly number[]): void {
    this.view.charge(pages.length * pageSize);
    for (const page of pages) this.view.records.drop(this.#pageKey(page));
  }

  #pageKey(page: number): ByteString {
    return `#output-page/${this.queue}/${this.id}/${page}`;
  }
}
