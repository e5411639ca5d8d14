/** Optimistic transactions: snapshot reads, and writes that commit only if nothing read has changed. */

import { QuorateError } from '../../base/errors.ts';
import { latin1 } from '../../base/latin1.ts';
import { shortLived } from '../../base/short-lived.ts';
import { rangeRequest } from '../../mvcc/make-request.ts';
import type { KeyValue } from '../../mvcc/request.ts';
import { type ByteString, toBytes, toText } from '../../primitives/byte-string.ts';
import { getKey, write } from '../../primitives/keys.ts';
import { counterPrefix, isRecordKey } from '../../primitives/record-keys.ts';
import { Deadline, type Limits } from '../backends/calls/deadline.ts';
import type { Key } from '../backends/key-layout.ts';
import type { Core } from '../runtime/core.ts';
import type { Hold } from '../runtime/held-bytes.ts';
import { fenceOf, type WriteOptions } from '../runtime/options.ts';
import { decoded } from '../values/formats.ts';
import type { Part, Parted } from '../writes/part.ts';
import { needsRange } from '../writes/ranges.ts';
import { WriteBuffer, type Writes } from '../writes/write-buffer.ts';
import type { Turn } from './retry-turns.ts';
import { retryTurnsOf } from './retry-turns.ts';

/** Reads and writes inside `transaction()`. */
export interface Transaction<Value, Given = Value> extends Writes<Given> {
  /** Reads a key, including the transaction's own writes. */
  get(key: Key): Promise<Value | undefined>;
  /** The same transaction, for the keys of another keyspace. */
  in<Other, OtherGiven>(keyspace: Parted<Other, OtherGiven>): Transaction<Other, OtherGiven>;
}

type Read = Pick<KeyValue, 'value' | 'modRevision'>;

/** One run of a transaction's callback. */
class Attempt {
  readonly writes: WriteBuffer;
  readonly reads = new Map<ByteString, Read | undefined>();
  readonly #core: Core;
  readonly #hold: Hold;
  readonly #limits: () => Limits;
  /** The first read fixes the revision of all others. */
  #first: Promise<{ readonly revision: number }> | undefined;
  #readsInFlight = 0;

  constructor(core: Core, limits: () => Limits, hold: Hold) {
    this.writes = new WriteBuffer(core, 0, hold);
    this.#core = core;
    this.#hold = hold;
    this.#limits = limits;
  }

  view<Value, Given>(part: Part<Value, Given>): Transaction<Value, Given> {
    return {
      ...this.writes.view(part),
      get: (name) => (this.#hold.error === undefined ? this.#get(part, name) : this.#failRead()),
      in: (keyspace) => this.view(keyspace.part()),
    };
  }

  /** The keys that it read and writes, on which it conflicts with others like it. */
  get updated(): ByteString[] {
    return [...this.reads.keys()].filter((key) => this.writes.pending(key) !== undefined);
  }

  async #get<Value>(part: Part<Value, never>, name: Key): Promise<Value | undefined> {
    const key = part.ranges.wireKey(name);
    const value = await (this.writes.pending(key) ?? (await this.#read(key)))?.value;
    return value === undefined ? undefined : decoded(part.format, toText(key), value);
  }

  /** A read after an overload would miss the discarded writes. */
  #failRead(): Promise<never> {
    const read = this.#hold.fail(this.#hold.error);
    // The transaction reports the same error, so a read that is never awaited may go unhandled.
    read.catch(() => {});
    return read;
  }

  async #read(key: ByteString): Promise<Read | undefined> {
    if (this.reads.has(key)) return this.reads.get(key);
    const isBatched =
      this.#readsInFlight++ > 0 && this.#core.executor.cluster.isNative && !needsRange(key);
    try {
      const found = await (isBatched ? this.#readInBatch(key) : this.#readSnapshot(key));
      this.reads.set(key, found);
      return found;
    } finally {
      this.#readsInFlight--;
    }
  }

  /** A batch reads the latest state, which is the snapshot's unless the key may have changed since. */
  async #readInBatch(key: ByteString): Promise<Read | undefined> {
    const [{ revision }, latest] = await Promise.all([
      this.#first!,
      this.#core.executor.run(getKey, key, this.#limits()),
    ]);
    const found =
      latest.value === null ? undefined : { value: latest.blobs[0]!, modRevision: latest.value[0] };
    // An absent key does not tell when it was deleted.
    const sinceRevision = found?.modRevision ?? latest.revision;
    return sinceRevision <= revision && revision <= latest.revision
      ? found
      : this.#readSnapshot(key);
  }

  async #readSnapshot(key: ByteString): Promise<Read | undefined> {
    const revision = this.#first === undefined ? 0 : (await this.#first).revision;
    const response = this.#core.client.range(
      rangeRequest(toBytes(key), { revision }),
      this.#limits(),
    );
    this.#first ??= response;
    return (await response).kvs[0];
  }
}

/** The commit conditions: every key and counter that the transaction read must be unchanged. */
function conditionsOf(reads: Attempt['reads']) {
  const unchanged: { key: ByteString; revision: number }[] = [];
  const counters: { key: ByteString; value: number }[] = [];
  for (const [key, found] of reads) {
    const value = key.startsWith(counterPrefix)
      ? Number(found ? latin1(found.value) : 0)
      : Number.NaN;
    if (Number.isSafeInteger(value)) counters.push({ key, value });
    else unchanged.push({ key, revision: found?.modRevision ?? 0 });
  }
  return { unchanged, counters };
}

/**
 * After this many runs, the default timeout counts the callback's time too. Otherwise a slow
 * callback that keeps conflicting could run thousands of times.
 */
const slowRunsMax = 10;

/**
 * Runs `work` until its reads are still current at commit. An explicit timeout covers the whole call.
 * The default one leaves out the time spent in `work`, and waiting for a turn to retry.
 * @param completion with `holding`, lets it commit in a full store
 */
export async function transact<Value, Given, Result>(
  core: Core,
  part: Part<Value, Given>,
  work: (txn: Transaction<Value, Given>) => Result | Promise<Result>,
  { signal, timeoutMs, holding: fence }: WriteOptions,
  completion?: true,
): Promise<Result> {
  const holding = fenceOf(fence);
  const deadline = new Deadline(core.client, { signal, timeoutMs });
  const { clock, client } = core;
  const retryTurns = retryTurnsOf(core);
  const startedMs = clock.monotonicMs();
  let defaultLeftMs = client.timeoutMs;
  const limits = (): Limits => ({
    signal,
    timeoutMs: timeoutMs === undefined ? defaultLeftMs : deadline.leftMs,
  });
  let hold = core.pendingBytes.hold();
  let turn: Turn | undefined;
  try {
    for (let runs = 1; ; runs++) {
      if (deadline.over !== undefined) await deadline.fail();
      const attempt = new Attempt(core, limits, hold);
      hold.evict = shortLived((error) => {
        attempt.writes.clear();
        deadline.abort(error);
      });
      const result = await deadline.for(Promise.resolve(work(attempt.view(part))));
      attempt.writes.close('transaction');
      // An asynchronous value may have been rejected since the callback ended.
      hold.throwIfRejected();
      if (attempt.writes.size === 0 && holding === undefined) return result;
      const { changes, blobs } = await deadline.for(Promise.resolve(attempt.writes.encode()));
      hold.throwIfRejected();
      hold.evict = undefined;
      const { unchanged, counters } = conditionsOf(attempt.reads);
      const sentMs = clock.monotonicMs();
      const { updated } = attempt;
      const args = { changes, holding, unchanged, counters, completion };
      const mayCommit = runs > 1 || !retryTurns.mustQueue(updated);
      if (mayCommit && (await core.executor.run(write, args, limits(), blobs)).value) return result;
      defaultLeftMs -= clock.monotonicMs() - sentMs;
      const record = unchanged.find(({ key }) => isRecordKey(key));
      if (record !== undefined && core.executor.cluster.isNative) {
        throw new QuorateError(
          'reserved-key',
          `"${toText(record.key)}" has no revisions, so a transaction cannot depend on it: read it outside the transaction`,
        );
      }
      const isOverdue = runs >= slowRunsMax && clock.monotonicMs() - startedMs >= client.timeoutMs;
      if (timeoutMs === undefined && isOverdue) {
        throw new QuorateError(
          'timeout',
          `the transaction conflicted with other writes in all ${runs} runs: shorten its callback, take a lock, or pass a longer timeoutMs`,
        );
      }
      if (turn?.isOpen) turn.isOvertaken = true;
      else {
        const keys = updated.length > 0 ? updated : [...attempt.reads.keys()];
        turn = retryTurns.take(keys, Math.min(client.timeoutMs, deadline.leftMs / 2));
        await deadline.for(turn.ready);
      }
      // Only now, because a waiting transaction still retains the writes of its last run.
      hold.end();
      hold = core.pendingBytes.hold();
    }
  } catch (error) {
    return hold.fail(error);
  } finally {
    turn?.end();
    hold.end();
    deadline.end();
  }
}
