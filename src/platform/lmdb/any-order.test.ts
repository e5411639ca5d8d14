/** Compares a store whose disk is intermittently full with a simple model. */
import fs from 'node:fs';
import os from 'node:os';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { act, ask, untilReal } from '../../../test/ports/harness.ts';
import type { QuorateError } from '../../base/errors.ts';
import type { Done } from '../../ports/callbacks.ts';
import type { OrderedStore, StoreWrite } from '../../ports/store.ts';
import { NodeStores } from '../files/node-stores.ts';
import { loadLmdb, openDatabase } from './database.ts';
import { RecordWriter } from './record-writer.ts';

await loadLmdb();

const world = { until: untilReal };
/**
 * A batch of this many keys is too long for one transaction: it is staged in two chunks, which are
 * then applied in two steps.
 */
const count = 1_100;
const valueBytes = 200;
const keyOf = (at: number): Uint8Array => Uint8Array.of(1, at >> 8, at);

/** For each key, the write that set its value, or 0 if it does not exist. */
type Table = readonly number[];
const nothing: Table = Array.from({ length: count }, () => 0);
const same = (a: Table, b: Table): boolean => a.every((number, at) => number === b[at]);

const recordsOf = (writes: readonly (number | undefined)[]): StoreWrite[] =>
  writes.flatMap((number, at) => {
    if (number === undefined) return [];
    const value = number === 0 ? undefined : new Uint8Array(valueBytes).fill(number);
    return [{ key: keyOf(at), value }];
  });

function tableOf(store: OrderedStore): Table {
  const table = [...nothing];
  for (const { key, value } of store.range({ from: Uint8Array.of(1) })) {
    table[key[1]! * 256 + key[2]!] = value.length === valueBytes ? value[0]! : -1;
  }
  return table;
}

/** A requested operation and its outcome. */
interface Asked {
  readonly does: 'write' | 'long' | 'clear';
  /** The value written for each key, or undefined if the key is untouched. */
  readonly writes: readonly (number | undefined)[];
  error?: QuorateError | null;
}

let root: string;
/** How many writes remain until the disk is full. Negative means never. */
let fullIn = -1;
beforeEach(() => {
  root = fs.mkdtempSync(join(os.tmpdir(), 'quorate-order-'));
  const { write, keepForm } = RecordWriter.prototype;
  const noRoom = (): Promise<void> =>
    Promise.reject(Object.assign(new Error('no room'), { code: 'ENOSPC' }));
  vi.spyOn(RecordWriter.prototype, 'write').mockImplementation(function (
    this: RecordWriter,
    ...of
  ) {
    return fullIn-- === 0 ? noRoom() : write.apply(this, of);
  });
  vi.spyOn(RecordWriter.prototype, 'keepForm').mockImplementation(function (
    this: RecordWriter,
    ...of
  ) {
    return fullIn-- === 0 ? noRoom() : keepForm.apply(this, of);
  });
});
afterEach(() => {
  vi.restoreAllMocks();
  fs.rmSync(root, { recursive: true });
});

class StoreInUse {
  readonly #root: string;
  #store!: OrderedStore;
  /** The states that the store may be in: a failed long batch may or may not take effect. */
  #possible: readonly Table[] = [nothing];
  #asked: Asked[] = [];
  #shrinking = 0;

  constructor(at: string) {
    this.#root = at;
  }

  /** Creates a store in the first release's format, without checksums. */
  async beginOld(): Promise<void> {
    const directory = join(this.#root, 'kv');
    fs.mkdirSync(directory, { recursive: true });
    const table = nothing.map((_, at) => (at % 3 === 0 ? 200 : 0));
    const database = openDatabase(directory);
    await database.batch(() => {
      for (const { key, value } of recordsOf(table)) if (value) void database.put(key, value);
    });
    await database.close();
    this.#possible = [table];
  }

  async open(): Promise<void> {
    this.#store = await openAt(this.#root);
    this.#possible = this.#rightOf(this.#store);
  }

  begin(does: Asked['does'], writes: Asked['writes']): void {
    const asked: Asked = { does, writes };
    this.#asked.push(asked);
    const done: Done = (error) => {
      asked.error = error;
    };
    if (does === 'clear') this.#store.clear(done);
    else if (does === 'long') this.#store.writeLong!(recordsOf(writes), done);
    else this.#store.write(recordsOf(writes), done);
  }

  shrink(): void {
    this.#shrinking++;
    this.#store.shrink!((error) => {
      this.#shrinking--;
      if (error !== null) expect(['closing', 'disk-full']).toContain(error.code);
    });
  }

  /** Waits for all operations to complete, and ends the simulated full disk. */
  async wait(): Promise<void> {
    await untilReal(
      () => this.#shrinking === 0 && this.#asked.every(({ error }) => error !== undefined),
    );
    fullIn = -1;
  }

  /** Checks the contents after a write, which first recovers from any partly failed batch. */
  async look(): Promise<void> {
    await this.wait();
    await act(world, (done) => this.#store.write([], done));
    this.#possible = this.#rightOf(this.#store);
  }

  /** Checks the contents that a restart after a crash would find now. */
  async lookAfterCrash(): Promise<void> {
    await this.wait();
    const copy = `${this.#root}-crash`;
    fs.cpSync(this.#root, copy, { recursive: true });
    const store = await openAt(copy);
    // The copy may differ from the running store, but must be in one of the possible states.
    this.#rightOf(store);
    await act(world, (done) => store.close(done));
    fs.rmSync(copy, { recursive: true });
  }

  async close(): Promise<void> {
    await act(world, (done) => this.#store.close(done));
    await this.wait();
  }

  /** Returns the possible states that match a store's contents. */
  #rightOf(store: OrderedStore): readonly Table[] {
    for (const { does, writes, error } of this.#asked.splice(0)) {
      const changed = this.#possible.map((table) =>
        does === 'clear' ? nothing : table.map((before, at) => writes[at] ?? before),
      );
      if (error === null) this.#possible = changed;
      else if (does === 'long') this.#possible = [...this.#possible, ...changed];
    }
    const found = tableOf(store);
    const right = this.#possible.filter((table) => same(table, found));
    expect(right.length, 'what is found is no state that may be').toBeGreaterThan(0);
    return right;
  }
}

const openAt = (at: string): Promise<OrderedStore> =>
  ask(world, (answer) => new NodeStores(at).open('kv', answer));

type Step =
  | 'clear'
  | 'shrink'
  | 'look'
  | 'crash'
  | 'restart'
  | { readonly write: readonly number[] }
  | { readonly long: number }
  | { readonly fullIn: number };

async function take(step: Step, number: number, store: StoreInUse): Promise<void> {
  if (step === 'clear') store.begin('clear', []);
  else if (step === 'shrink') store.shrink();
  else if (step === 'look') await store.look();
  else if (step === 'crash') await store.lookAfterCrash();
  else if (step === 'restart') {
    await store.close();
    await store.open();
  } else if ('fullIn' in step) fullIn = step.fullIn;
  else if ('long' in step) {
    store.begin(
      'long',
      nothing.map((_, at) => ((at + step.long) % 3 === 0 ? 0 : number)),
    );
  } else {
    const writes: number[] = [];
    for (const at of step.write) writes[at] = at % 5 === 0 ? 0 : number;
    store.begin('write', Array.from(writes));
  }
}

const steps = fc.oneof(
  { weight: 4, arbitrary: fc.record({ write: fc.array(fc.nat(count - 1), { maxLength: 5 }) }) },
  { weight: 3, arbitrary: fc.record({ long: fc.nat(2) }) },
  { weight: 3, arbitrary: fc.record({ fullIn: fc.nat(7) }) },
  { weight: 3, arbitrary: fc.constant<Step>('look') },
  { weight: 2, arbitrary: fc.constantFrom<Step>('shrink', 'restart', 'crash') },
  { weight: 1, arbitrary: fc.constant<Step>('clear') },
);

/** Fills the disk when half of a staged long batch has been applied. */
const halfway: readonly Step[] = [{ fullIn: 4 }, { long: 1 }];
/** Regression cases. */
const known: [boolean, Step[]][] = [
  [false, [{ long: 0 }, { write: [1] }]],
  [false, [{ write: [1] }, 'clear', 'look', { write: [2] }]],
  [false, [...halfway, 'shrink', 'crash']],
  [true, [...halfway, 'shrink', 'crash']],
];

test("an LMDB store's operations are atomic and take effect in order, for random sequences of operations and failures", async () => {
  let runs = 0;
  const property = fc.property(
    fc.boolean(),
    fc.array(steps, { maxLength: 25, size: 'max' }),
    async (isOld, taken) => {
      const store = new StoreInUse(join(root, `${runs++}`));
      if (isOld) await store.beginOld();
      await store.open();
      for (const [at, step] of taken.entries()) await take(step, at + 1, store);
      await store.close();
      await store.open();
      await store.close();
    },
  );
  await fc.assert(property, { numRuns: 12, examples: known });
});
