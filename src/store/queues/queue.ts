/**
 * Queues: work that any process may put in, and one after the other takes out. An item is worked on at
 * least once; what the work writes to the store through `writes` takes effect exactly once, together
 * with the end of the item.
 */
import { whenFired } from '../../base/cancel-signal.ts';
import { QuorateError } from '../../base/errors.ts';
import { checkOptions, type NamesOf } from '../../base/known-options.ts';
import { deleteRequest, putRequest, rangeRequest } from '../../mvcc/make-request.ts';
import type { TxnOperation } from '../../mvcc/request.ts';
import { checkNumber, durationMsMax } from '../check-number.ts';
import { keyBytes, keyText } from '../key-layout.ts';
import { decoded, type Format, type FormatLike, formatOf } from '../keys/formats.ts';
import { GatheredWrites, storeWrites } from '../keys/transaction.ts';
import type { Run } from '../locks/once.ts';
import { type CallOptions, Wait } from '../runtime/asking.ts';
import type { Core } from '../runtime/core.ts';
import type { Session } from '../runtime/session.ts';
import { checkWork } from '../runtime/works.ts';
import { unchanged, type WriteOptions, writeOptionNames } from '../runtime/writer.ts';
import {
  dueMsOf,
  itemBytes,
  itemId,
  QueueKeys,
  type StoredItem,
  storedItem,
} from './queue-items.ts';
import { Stirring } from './stirring.ts';

/** How a queue deals with its items. */
export interface QueueOptions {
  /** How long one may be worked on: then the signal fires, and it is there for others. Default 30,000. */
  readonly visibilityMs?: number;
  /** How often work on an item is begun before it goes to the failed ones. Default 5. */
  readonly attempts?: number;
  /** The pause before an item that failed is tried again, which doubles each time. Default 1,000. */
  readonly retryMs?: number;
}

/** How items are pushed. */
export interface PushOptions extends WriteOptions {
  /** How long nobody shall work on it. */
  readonly delayMs?: number;
}

/** What the work on an item is given. */
export interface ItemRun extends Run {
  readonly id: string;
  /** 1 for the first. */
  readonly attempt: number;
}

/** An item that was given up. */
export interface FailedItem<Value> {
  readonly id: string;
  /** Undefined where it is none of this queue's format, which `error` says then. */
  readonly value: Value | undefined;
  readonly attempts: number;
  readonly error: string;
}

/** How items are worked on. */
export interface QueueWorkOptions {
  /** How many at a time in this process. Default 1. */
  readonly concurrency?: number;
  /** Ends it, when what is under way has ended. */
  readonly signal?: AbortSignal;
}

const queueOptionNames: NamesOf<QueueOptions> = {
  visibilityMs: true,
  attempts: true,
  retryMs: true,
};
const pushOptionNames: NamesOf<PushOptions> = { ...writeOptionNames, delayMs: true };
const workOptionNames: NamesOf<QueueWorkOptions> = { concurrency: 'number', signal: 'signal' };

type ItemWork<Value> = (value: Value, run: ItemRun) => unknown;

/** An item that this process works on. */
interface Taken {
  readonly session: Session;
  readonly number: number;
  readonly item: StoredItem;
  readonly key: string;
  readonly fencingToken: number;
}

const lookedAt = 100;
/** How often it is looked for items that are older than they should be. */
const wholeLookMs = 30_000;
/** Clocks that differ by less find each other's items at once. */
const clocksApartMs = 60_000;
const retryMsMax = 3_600_000;
const concurrencyMax = 10_000;

/** A queue that any process may put work into, and take work out of. */
export class Queue<Value, Given = Value> {
  readonly #core: Core;
  readonly #keys: QueueKeys;
  readonly #format: Format<Value, Given>;
  readonly #options: Required<QueueOptions>;
  /** Items before this time are there only by exception. */
  #oldestMs = 0;
  #lookedAtAllMs = Number.NEGATIVE_INFINITY;

  /** Use `Store.queue`. */
  constructor(core: Core, name: string, format: FormatLike<Value, Given>, options: QueueOptions) {
    checkOptions(options, queueOptionNames);
    const { visibilityMs = 30_000, attempts = 5, retryMs = 1_000 } = options;
    checkNumber('visibilityMs', visibilityMs, { min: 1 });
    checkNumber('attempts', attempts, { min: 1 });
    checkNumber('retryMs', retryMs);
    this.#core = core;
    this.#keys = new QueueKeys(name);
    this.#format = formatOf(format);
    this.#options = { visibilityMs, attempts, retryMs };
  }

  /** Puts an item in. @returns its id */
  async push(value: Given, options: PushOptions = {}): Promise<string> {
    checkOptions(options, pushOptionNames);
    const { delayMs = 0 } = options;
    checkNumber('delayMs', delayMs, { max: durationMsMax });
    const body = await this.#format.encode(value);
    const { random } = this.#core.asking.home;
    const unique = [random.uint32(), random.uint32()].map((part) => part.toString(36)).join('');
    const id = itemId(this.#nowMs + delayMs, unique);
    await this.#core.writer.write(options, () => ({
      operations: [putRequest(`${this.#keys.waiting}${id}`, itemBytes({ attempts: 0 }, body))],
    }));
    return id;
  }

  /** How many items wait, or are being worked on. */
  async size(options: CallOptions = {}): Promise<number> {
    const request = rangeRequest(this.#keys.waiting, { prefix: true, countOnly: true });
    const { asking } = this.#core;
    return (await asking.ask(options, (limits) => asking.home.range(request, limits))).count;
  }

  /**
   * Works on items as they come, until `signal` fires or the store closes. An item whose work throws
   * is tried again, by whomever, until it has been tried too often.
   */
  async work(
    work: (value: Value, run: ItemRun) => unknown,
    options: QueueWorkOptions = {},
  ): Promise<void> {
    checkOptions(options, workOptionNames);
    checkWork(work);
    const { concurrency = 1, signal } = options;
    checkNumber('concurrency', concurrency, { min: 1, max: concurrencyMax });
    const { asking, works } = this.#core;
    const wait = new Wait({ clock: asking.clock, closed: works.ending }, { signal });
    const stirring = new Stirring(asking, this.#keys.all, wait);
    const workers = Array.from({ length: concurrency }, () =>
      works.run(() => this.#worker(work, wait, stirring)),
    );
    try {
      await Promise.all(workers);
    } finally {
      wait.end();
      stirring.end();
    }
  }

  /** The items that were given up, the eldest first. */
  async *failed(options: CallOptions = {}): AsyncGenerator<FailedItem<Value>, void> {
    const { asking } = this.#core;
    for (let from = keyBytes(this.#keys.failed); ; ) {
      const end = keyBytes(`${this.#keys.failed}~`);
      const request = rangeRequest(from, { end, limit: lookedAt });
      const page = await asking.ask(options, (limits) => asking.home.range(request, limits));
      for (const kv of page.kvs) {
        const { id, attempts, error = '', body } = storedItem(kv);
        // One that nobody could read is among those that were given up.
        const value = await decoded(this.#format, keyText(kv.key), body).catch(() => undefined);
        yield { id, attempts, error, value };
      }
      const last = page.kvs.at(-1);
      if (!page.more || last === undefined) return;
      from = Uint8Array.of(...last.key, 0);
    }
  }

  /** Lets an item that was given up be worked on again. @returns whether there was one */
  retry(id: string, options: WriteOptions = {}): Promise<boolean> {
    return this.#endFailed(id, options, ({ body }) => {
      const key = `${this.#keys.waiting}${itemId(this.#nowMs, uniqueOf(id))}`;
      return [putRequest(key, itemBytes({ pushedId: id, attempts: 0 }, body))];
    });
  }

  /** Forgets an item that was given up. @returns whether there was one */
  discard(id: string, options: WriteOptions = {}): Promise<boolean> {
    return this.#endFailed(id, options, () => []);
  }

  get #nowMs(): number {
    return this.#core.asking.clock.wallMs();
  }

  async #endFailed(
    id: string,
    options: WriteOptions,
    then: (item: StoredItem) => readonly TxnOperation[],
  ): Promise<boolean> {
    const { asking, writer } = this.#core;
    const key = keyBytes(`${this.#keys.failed}${id}`);
    const request = rangeRequest(key);
    const { kvs } = await asking.ask(options, (limits) => asking.home.range(request, limits));
    if (kvs[0] === undefined) return false;
    const item = storedItem(kvs[0]);
    const { succeeded } = await writer.write(options, () => ({
      compare: [unchanged(key, item.revision)],
      operations: [deleteRequest(key), ...then(item)],
    }));
    return succeeded;
  }

  async #worker(work: ItemWork<Value>, wait: Wait, stirring: Stirring): Promise<void> {
    const { logger } = this.#core.asking.home;
    while (wait.over === undefined) {
      try {
        const since = stirring.count;
        const found = await this.#take();
        if (typeof found === 'number') await stirring.after(since, Math.min(found, wholeLookMs));
        else await this.#process(found, work, wait);
      } catch (error) {
        if (wait.over !== undefined) return;
        logger.warn({ err: error, queue: this.#keys.all }, 'a queue is taken up anew');
        await wait.pause(this.#options.retryMs).catch(() => {});
      }
    }
  }

  /** Takes an item, or says how long there will be none. */
  async #take(): Promise<Taken | number> {
    const { asking } = this.#core;
    for (;;) {
      const { items, taken } = await this.#look();
      const nowMs = this.#nowMs;
      const due = items.filter(({ id }) => dueMsOf(id) <= nowMs);
      if (due.length === 0) {
        return items[0] === undefined ? Number.POSITIVE_INFINITY : dueMsOf(items[0].id) - nowMs;
      }
      // Several processes look at the same: they would all take the eldest.
      const item = due[asking.home.random.below(Math.min(due.length, 1 + taken))]!;
      if (item.attempts >= this.#options.attempts) {
        await this.#giveUp(item, item.error ?? 'the process that worked on it has died');
        continue;
      }
      const held = await this.#claim(item);
      if (held !== undefined) return held;
    }
  }

  /** Undefined where somebody was quicker. */
  async #claim(item: StoredItem): Promise<Taken | undefined> {
    const { id, pushedId, error, body } = item;
    const { workers } = this.#keys;
    const facts = {
      pushedId,
      attempts: item.attempts + 1,
      ...(error === undefined ? {} : { error }),
    };
    let worker: Pick<Taken, 'session' | 'number' | 'key'> | undefined;
    const { succeeded, revision } = await this.#core.writer.write({}, (session) => {
      const number = session.numbers.take(workers);
      const { lease } = session;
      worker = { session, number, key: `${workers}${lease.toString(16)}-${number}` };
      const at = keyBytes(`${this.#keys.waiting}${id}`);
      return {
        compare: [unchanged(at, item.revision)],
        operations: [putRequest(worker.key, id, { lease }), putRequest(at, itemBytes(facts, body))],
      };
    });
    if (succeeded) return { ...worker!, item: { ...item, ...facts }, fencingToken: revision };
    worker!.session.numbers.giveBack(workers, worker!.number);
    return undefined;
  }

  /** The first items that nobody works on, and how many are being worked on. */
  async #look(): Promise<{ readonly items: readonly StoredItem[]; readonly taken: number }> {
    const { asking } = this.#core;
    const { waiting, workers } = this.#keys;
    const ask = (request: ReturnType<typeof rangeRequest>) =>
      asking.ask({}, (limits) => asking.home.range(request, limits));
    const working = await ask(rangeRequest(workers, { prefix: true, keysOnly: true }));
    const taken = new Set(working.kvs.map(({ modRevision }) => modRevision));
    const limit = taken.size + lookedAt;
    const from = `${waiting}${this.#lookFrom()}`;
    // As of the same moment: an item that is taken just now would seem to be free.
    const { revision } = working;
    const { kvs } = await ask(rangeRequest(from, { end: `${waiting}~`, limit, revision }));
    const firstMs = kvs[0] === undefined ? this.#nowMs : dueMsOf(storedItem(kvs[0]).id);
    this.#oldestMs = Math.max(0, Math.min(firstMs, this.#nowMs) - clocksApartMs);
    const items = kvs.filter(({ modRevision }) => !taken.has(modRevision)).map(storedItem);
    return { items, taken: taken.size };
  }

  /**
   * The store remembers for a while what was done, and has to pass it over: so it is looked for old
   * items, which come from failed processes and clocks that are behind, only now and then.
   */
  #lookFrom(): string {
    const nowMs = this.#core.asking.clock.monotonicMs();
    if (nowMs - this.#lookedAtAllMs < wholeLookMs) return itemId(this.#oldestMs, '');
    this.#lookedAtAllMs = nowMs;
    return '';
  }

  async #process(held: Taken, work: ItemWork<Value>, wait: Wait): Promise<void> {
    const { item, key, fencingToken, session } = held;
    const { clock } = this.#core.asking;
    const controller = new AbortController();
    const late = new QuorateError('timeout', `an item may take ${this.#options.visibilityMs} ms`);
    const cancel = clock.after(this.#options.visibilityMs, () => controller.abort(late));
    const { signal } = controller;
    const unlisten = whenFired([wait.signal, session.lost], (reason) => controller.abort(reason));
    const writes = new GatheredWrites();
    const run = { key, fencingToken, signal, writes: storeWrites(writes), id: item.pushedId };
    const value = decoded(this.#format, `${this.#keys.waiting}${item.id}`, item.body);
    const working = value.then((given) => work(given, { ...run, attempt: item.attempts }));
    try {
      await inTime(working, controller.signal, late);
      await this.#end(held, [this.#gone(item), ...(await writes.operations())]);
    } catch (error) {
      if (error instanceof QuorateError && error.code === 'lock-lost') return;
      await this.#giveBack(held, error, wait.over !== undefined && error !== late);
    } finally {
      cancel();
      unlisten();
    }
  }

  /** Lets go of an item, and writes what comes of that. */
  async #end(held: Taken, operations: readonly TxnOperation[]): Promise<void> {
    const { key, number, session, item, fencingToken } = held;
    const { succeeded } = await this.#core.writer.write({ holding: held }, () => ({
      compare: [unchanged(keyBytes(`${this.#keys.waiting}${item.id}`), fencingToken)],
      operations: [deleteRequest(key), ...operations],
    }));
    if (!succeeded) throw new QuorateError('lock-lost', `item ${item.id} was taken by another`);
    session.numbers.giveBack(this.#keys.workers, number);
  }

  /** @param interrupted this process is ending, which is not the item's fault */
  async #giveBack(held: Taken, failure: unknown, interrupted: boolean): Promise<void> {
    const { item } = held;
    const { attempts: attemptsMax, retryMs } = this.#options;
    const error = failure instanceof Error ? failure.message : String(failure);
    const attempts = interrupted ? item.attempts - 1 : item.attempts;
    if (attempts >= attemptsMax) {
      const key = `${this.#keys.failed}${item.pushedId}`;
      const failed = putRequest(key, itemBytes({ attempts, error }, item.body));
      return this.#end(held, [this.#gone(item), failed]);
    }
    const delayMs = interrupted ? 0 : Math.min(retryMs * 2 ** (attempts - 1), retryMsMax);
    const id = itemId(this.#nowMs + delayMs, uniqueOf(item.id));
    const facts = interrupted ? { attempts } : { attempts, error };
    const again = putRequest(
      `${this.#keys.waiting}${id}`,
      itemBytes({ ...facts, pushedId: item.pushedId }, item.body),
    );
    return this.#end(held, id === item.id ? [again] : [this.#gone(item), again]);
  }

  #gone({ id }: StoredItem): TxnOperation {
    return deleteRequest(`${this.#keys.waiting}${id}`);
  }

  /** For an item whose last attempt was never ended. */
  async #giveUp(item: StoredItem, error: string): Promise<void> {
    const { attempts, body, id, revision } = item;
    const key = keyBytes(`${this.#keys.waiting}${id}`);
    await this.#core.writer.write({}, () => ({
      compare: [unchanged(key, revision)],
      operations: [
        deleteRequest(key),
        putRequest(`${this.#keys.failed}${item.pushedId}`, itemBytes({ attempts, error }, body)),
      ],
    }));
  }
}

/** Fails when the time is up, whatever the work does; other signals are the work's own business. */
function inTime<T>(working: Promise<T>, signal: AbortSignal, late: QuorateError): Promise<T> {
  return new Promise((resolve, reject) => {
    working.then(resolve, reject);
    const stop = (): void => {
      if (signal.reason === late) reject(late);
    };
    signal.addEventListener('abort', stop, { once: true });
  });
}

function uniqueOf(id: string): string {
  return id.slice(id.indexOf('-') + 1);
}
