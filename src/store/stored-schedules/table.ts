/**
 * The keys of one queue's schedules. Every change is one transaction on a schedule's record, which also
 * moves its index entry and pushes its item. That alone keeps a time from being pushed twice, or after a pause.
 *
 * | Key under `quorate/stored-schedule/QUEUE/` | Value |
 * |---|---|
 * | `id/ID` | the record as a line of JSON, then the payload |
 * | `due/TIME/ID` | empty; one for each active schedule |
 * | `lead/…` | as for locks: the election of the worker that pushes |
 */
import { compareBytes, prefixEnd } from '../../base/compare-bytes.ts';
import { hasCode } from '../../base/has-code.ts';
import { joinBytes } from '../../base/join-bytes.ts';
import { stringifyJson } from '../../base/json.ts';
import { latin1 } from '../../base/latin1.ts';
import { rangeRequest } from '../../mvcc/make-request.ts';
import { keyBytes, keyText, namedKey, nameOfWire, ownPrefix } from '../backends/key-layout.ts';
import { type Entry, Keyspace } from '../keys/keyspace.ts';
import { type Transaction, transact } from '../keys/transaction.ts';
import type { Core } from '../runtime/core.ts';
import type { CallOptions, WriteOptions } from '../runtime/options.ts';
import { type Format, text } from '../values/formats.ts';
import type { ByteRange } from '../writes/ranges.ts';
import type { ScheduleRecord } from './record.ts';

export interface Stored {
  readonly record: ScheduleRecord;
  readonly body: Uint8Array;
}

/** Returns undefined to delete the schedule. It runs again after a conflict. */
export type Edit = (old: Stored | undefined, nowMs: number) => Stored | undefined;

/** An entry of the index by due time. */
export interface Due {
  readonly timeMs: number;
  readonly id: string;
}

interface PageRange {
  readonly prefix: string;
  readonly after: string | undefined;
  readonly limit: number;
}

const timeDigits = 15;
const newline = 0x0a;

/**
 * A worker of 0.9 would ignore a schedule's tenant, and push past its pause and limits. It rejects this
 * `delayMs` and logs it, so the schedule stays overdue instead.
 */
function guarded({ settings, ...record }: ScheduleRecord): object {
  const delayMs =
    settings.item.tenant === undefined ? undefined : 'a tenant needs a worker of Quorate 0.10';
  return { settings: { ...settings, item: { ...settings.item, delayMs } }, ...record };
}

const storedFormat: Format<Stored> = {
  encode: ({ record, body }) => joinBytes([keyBytes(`${stringifyJson(guarded(record))}\n`), body]),
  decode(bytes) {
    const end = bytes.indexOf(newline);
    const record: ScheduleRecord = JSON.parse(keyText(bytes.subarray(0, end)));
    if (end < 0 || !record.settings?.timing) throw new Error('it is not a schedule');
    Reflect.deleteProperty(record.settings.item ?? {}, 'delayMs');
    return { record, body: bytes.subarray(end + 1) };
  },
};

const dueKey = ({ timeMs, id }: Due): string => `${String(timeMs).padStart(timeDigits, '0')}/${id}`;
const textOf = (stored: Stored | undefined): string | undefined =>
  stored && stringifyJson(stored.record) + latin1(stored.body);

export class ScheduleTable {
  readonly records: Keyspace<Stored>;
  readonly leadKey: string;
  readonly #core: Core;
  readonly #index: Keyspace<string>;

  constructor(core: Core, queue: string) {
    const prefix = namedKey('stored-schedule', queue);
    const placeOf = (folder: string) => ({ prefix: keyBytes(`${prefix}/${folder}/`), own: true });
    this.#core = core;
    this.records = new Keyspace(core, placeOf('id'), storedFormat);
    this.#index = new Keyspace(core, placeOf('due'), text);
    this.leadKey = `${prefix}/lead`;
  }

  get indexRange(): ByteRange {
    return this.#index.part().ranges.range({});
  }

  /** The due time in a key of {@link ScheduleTable.indexRange}. */
  timeMsOf(indexKey: Uint8Array): number {
    return dueOf(this.#index.part().ranges.name(indexKey)).timeMs;
  }

  /** Returns whether the schedule existed. */
  update(id: string, options: WriteOptions, edit: Edit): Promise<boolean> {
    return this.records.transaction((txn) => this.#edit(txn, id, edit), options);
  }

  /** For an edit that adds no data. Only a fenced write may exceed the quota, and any key can be its fence. */
  async updateEvenIfFull(id: string, options: WriteOptions, edit: Edit): Promise<boolean> {
    try {
      return await this.update(id, options, edit);
    } catch (error) {
      if (!hasCode(error, 'no-space')) throw error;
    }
    const { signal, timeoutMs } = options;
    const entry = await this.records.entry(id, { signal, timeoutMs });
    if (entry === undefined) return false;
    const part = this.records.part();
    const own = { key: keyText(part.ranges.key(id)), fencingToken: entry.createRevision };
    const fenced = { ...options, holding: options.holding ?? own };
    return transact(this.#core, part, (txn) => this.#edit(txn, id, edit), fenced, true);
  }

  async #edit(txn: Transaction<Stored>, id: string, edit: Edit): Promise<boolean> {
    const old = await txn.get(id);
    this.replace(txn, id, old, edit(old, Math.floor(this.#core.clock.wallMs())));
    return old !== undefined;
  }

  /** Replaces what the transaction has read. It writes nothing if that is no change. */
  replace(txn: Transaction<Stored>, id: string, old: Stored | undefined, next?: Stored): void {
    if (textOf(old) === textOf(next)) return;
    if (next === undefined) txn.delete(id);
    else txn.put(id, next);
    const [fromMs, toMs] = [old?.record.nextMs, next?.record.nextMs];
    if (fromMs === toMs) return;
    if (fromMs !== undefined) this.unindex(txn, { timeMs: fromMs, id });
    if (toMs !== undefined) txn.in(this.#index).put(dueKey({ timeMs: toMs, id }), '');
  }

  unindex(txn: Transaction<Stored>, due: Due): void {
    txn.in(this.#index).delete(dueKey(due));
  }

  /** The records in the order of their ids. */
  page(range: PageRange, options: CallOptions): Promise<Entry<Stored>[]> {
    return pageOf(this.records, range, options);
  }

  async count(prefix: string): Promise<number> {
    const { key, rangeEnd: end } = this.records.part().ranges.range({ prefix });
    return (await this.#core.client.range(rangeRequest(key, { end, countOnly: true }))).count;
  }

  /** The entries of the index after one. An empty id precedes all entries of its time. */
  async upcoming(limit: number, after: Due, options: CallOptions): Promise<Due[]> {
    const range = { prefix: '', after: dueKey(after), limit };
    return (await pageOf(this.#index, range, options)).map(({ key }) => dueOf(key));
  }

  /** How many schedules are past their time, and by how much at most. */
  async overdue(options: CallOptions): Promise<{ count: number; ageMs: number; revision: number }> {
    const { client, clock } = this.#core;
    const { ranges } = this.#index.part();
    const nowMs = Math.floor(clock.wallMs());
    const { key, rangeEnd } = ranges.range({ to: dueKey({ timeMs: nowMs, id: '' }) });
    const request = rangeRequest(key, { end: rangeEnd, limit: 1 });
    const { kvs, count, revision } = await client.range(request, options);
    const ageMs = kvs[0] === undefined ? 0 : nowMs - this.timeMsOf(kvs[0].key);
    return { count, ageMs, revision };
  }
}

async function pageOf<Value>(
  keys: Keyspace<Value>,
  { prefix, after, limit }: PageRange,
  options: CallOptions,
): Promise<Entry<Value>[]> {
  const [first, next] = [keyBytes(prefix), keyBytes(after === undefined ? '' : `${after}\0`)];
  const from = compareBytes(first, next) > 0 ? first : next;
  // No UTF-8 text has this byte.
  const to = joinBytes([first, Uint8Array.of(0xff)]);
  const page: Entry<Value>[] = [];
  for await (const entry of keys.entries({ ...options, from, to, limit })) page.push(entry);
  return page;
}

function dueOf(key: string): Due {
  return { timeMs: Number(key.slice(0, timeDigits)), id: key.slice(timeDigits + 1) };
}

/** The names of the queues that have schedules or a worker for them, with one read for each. */
export async function scheduledQueues(
  { client }: Core,
  limits: CallOptions = {},
): Promise<string[]> {
  const prefix = keyBytes(`${ownPrefix}stored-schedule/`);
  const options = { end: prefixEnd(prefix)!, limit: 1, keysOnly: true };
  const names: string[] = [];
  for (let from = prefix; ;) {
    const [first] = (await client.page(rangeRequest(from, options), limits)).kvs;
    if (first === undefined) return names;
    const name = nameOfWire(latin1(first.key, prefix.length).split('/', 1)[0]!);
    names.push(name);
    from = prefixEnd(keyBytes(`${namedKey('stored-schedule', name)}/`))!;
  }
}
