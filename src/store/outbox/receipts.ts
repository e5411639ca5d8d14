/** Which rows have been pushed. The store has one key for each write, and the relay mirrors them here. */
import { ChurnMap } from '../../base/churn-map.ts';
import { prefixEnd } from '../../base/compare-bytes.ts';
import { stringifyJson } from '../../base/json.ts';
import { rangeRequest } from '../../mvcc/make-request.ts';
import { fromText } from '../../primitives/byte-string.ts';
import type { Changes } from '../../primitives/changes.ts';
import { write } from '../../primitives/keys.ts';
import { configureQueue } from '../../primitives/queue/manage.ts';
import { hasCode } from '../backends/calls/failures.ts';
import { keyBytes, keyText } from '../backends/key-layout.ts';
import type { Held } from '../locks/lock.ts';
import type { Core } from '../runtime/core.ts';
import { fenceOf } from '../runtime/options.ts';
import type { RowContent } from './row.ts';
import type { Row } from './table.ts';

export interface Receipt {
  readonly key: string;
  readonly rows: readonly (readonly [id: string, seq: number, tenant: string])[];
  state: 'pushed' | 'flushed' | 'removed';
  /** When it last became `removed`, on the monotonic clock. */
  removedMs: number;
}

/** A row with its decoded push. */
export interface Pushable extends Pick<RowContent, 'push' | 'settings' | 'value'> {
  readonly row: Row;
}

const keysPerRead = 100;
const keysPerDelete = 500;

export class Receipts {
  readonly #core: Core;
  readonly #prefix: string;
  readonly #held: Held;
  readonly #byKey = new ChurnMap<string, Receipt>();
  readonly #byRow = new ChurnMap<string, Receipt>();
  #written = 0;

  constructor(core: Core, prefix: string, held: Held) {
    this.#core = core;
    this.#prefix = prefix;
    this.#held = held;
  }

  of(rowId: string): Receipt | undefined {
    return this.#byRow.get(rowId);
  }

  inState(state: Receipt['state']): Receipt[] {
    return this.#byKey.values().filter((each) => each.state === state);
  }

  /** Reads what earlier holders of the lock have left. Resolves to the store's revision before that. */
  async load(): Promise<number> {
    let from = keyBytes(this.#prefix);
    const end = prefixEnd(from)!;
    for (let first: number | undefined; ;) {
      const request = rangeRequest(from, { end, limit: keysPerRead });
      const { kvs, more, revision } = await this.#core.client.page(request, this.#limits);
      first ??= revision;
      for (const { key, value } of kvs) this.#add(keyText(key), JSON.parse(keyText(value)));
      if (!more) return first;
      from = Uint8Array.of(...kvs.at(-1)!.key, 0);
    }
  }

  /** Pushes all of the rows and stores their receipt, or does nothing. */
  async push(batch: readonly Pushable[]): Promise<void> {
    await this.#storeSettings(batch);
    const key = `${this.#prefix}${this.#held.fencingToken}-${this.#written++}`;
    const rows = batch.map(({ row }) => [row.id, row.seq, row.tenant] as const);
    await this.#write({ puts: [fromText(key)], pushes: batch.map(({ push }) => push) }, [
      keyBytes(stringifyJson(rows)),
      ...batch.map(({ value }) => value),
    ]);
    this.#add(key, rows);
  }

  async delete(receipts: readonly Receipt[]): Promise<void> {
    for (let at = 0; at < receipts.length; at += keysPerDelete) {
      const deletes = receipts.slice(at, at + keysPerDelete).map(({ key }) => fromText(key));
      await this.#write({ deletes }, []);
    }
    for (const { key, rows } of receipts) {
      this.#byKey.take(key);
      for (const [id] of rows) this.#byRow.take(id);
    }
  }

  /** A row can be much older than what the queue has stored, so its settings only fill gaps. */
  async #storeSettings(batch: readonly Pushable[]): Promise<void> {
    const { executor } = this.#core;
    const calls = batch.flatMap(({ push: { queue }, settings }) =>
      settings === undefined ? [] : { queue, settings, ifUnset: true },
    );
    if (calls.length === 0 || !executor.cluster.has('worker-settings')) return;
    for (const args of new Map(calls.map((each) => [stringifyJson(each), each])).values())
      await executor.run(configureQueue, args, this.#limits).catch((error: unknown) => {
        // A role that may only push leaves them to the producer.
        if (!hasCode(error, 'access-denied')) throw error;
      });
  }

  #add(key: string, rows: Receipt['rows']): void {
    const receipt: Receipt = { key, rows, state: 'pushed', removedMs: 0 };
    this.#byKey.set(key, receipt);
    for (const [id] of rows) this.#byRow.set(id, receipt);
  }

  #write(changes: Changes, blobs: Uint8Array[]): Promise<unknown> {
    const args = { changes, holding: fenceOf(this.#held) };
    return this.#core.executor.run(write, args, this.#limits, blobs);
  }

  get #limits(): { signal: AbortSignal } {
    return { signal: this.#held.signal };
  }
}
