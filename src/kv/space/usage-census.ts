/**
 * Adds up live data by prefix, queue and topic, on request. It reads the changing state in slices,
 * because a snapshot would keep a full store from reusing its pages.
 */
import { QuorateError } from '../../base/errors.ts';
import { latin1 } from '../../base/latin1.ts';
import { scanIndex } from '../../mvcc/key-index.ts';
import { recordPrefix, revisionKey } from '../../mvcc/layout.ts';
import { decodeEntry } from '../../mvcc/record.ts';
import type { Clock } from '../../ports/clock.ts';
import { sleep } from '../../ports/sleep.ts';
import type { StoreView } from '../../ports/store.ts';
import { toText } from '../../primitives/byte-string.ts';
import { cacheKeysPrefix } from '../../primitives/cache-rows.ts';
import { ownerOf } from '../../primitives/queue/notices.ts';
import { counterPrefix, unescaped } from '../../primitives/record-keys.ts';
import type { KvMachine } from '../machine.ts';
import type { SpaceUsage } from './usage.ts';

type Kind = SpaceUsage['largest'][number]['kind'];
/** A key to resume from, its user as `KIND NAME`, and its size. */
type Row = readonly [key: Uint8Array, user: string, bytes: number];

interface Count {
  readonly bytes: Map<string, number>;
  /** Until when the result is reused; Infinity while counting. */
  freshUntilMs: number;
  /** The store's size when the count ended. */
  usedBytes?: number;
  failure?: unknown;
}

const sliceRows = 500;
const sliceBytes = 2 ** 21;
const usersMax = 10_000;
const shownMax = 10;
const nameBytesMax = 256;
const waitMsMax = 700;
/** Repeated requests spend at most one part in this many on counting. */
const restFactor = 50;
/** Unless the store's size has changed by this share, as when an operator frees space. */
const outdatingChange = 0.1;
const other = 'other ';

export class UsageCensus {
  readonly #machine: KvMachine;
  readonly #clock: Clock;
  readonly #isClosed: () => boolean;
  #count: Count | undefined;

  constructor(machine: KvMachine, clock: Clock, isClosed: () => boolean) {
    this.#machine = machine;
    this.#clock = clock;
    this.#isClosed = isClosed;
  }

  async usage(quotaBytes: number): Promise<SpaceUsage> {
    const clock = this.#clock;
    const startMs = clock.monotonicMs();
    this.#checkReadable();
    if (this.#count === undefined || this.#isOutdated(this.#count, startMs)) {
      this.#count = { bytes: new Map(), freshUntilMs: Number.POSITIVE_INFINITY };
      void this.#run(this.#count, startMs);
    }
    const count = this.#count;
    const isPartial = () => count.freshUntilMs === Number.POSITIVE_INFINITY;
    while (isPartial() && clock.monotonicMs() - startMs < waitMsMax) await sleep(clock, 10);
    if (count.failure !== undefined) throw count.failure;
    this.#checkReadable();
    // Cached records count only once the census has written them back.
    const { usedBytes } = this.#machine.model.size();
    const largest = [...count.bytes]
      .sort((a, b) => b[1] - a[1])
      .slice(0, shownMax)
      .map(([user, bytes]) => {
        const kind = user.slice(0, user.indexOf(' ')) as Kind;
        const name = toText(user.slice(kind.length + 1));
        return { kind, name: kind === 'prefix' ? name : unescaped(name), bytes };
      });
    return {
      usedBytes,
      ...(Number.isFinite(quotaBytes) && { quotaBytes }),
      largest,
      isPartial: isPartial(),
    };
  }

  #isOutdated(count: Count, nowMs: number): boolean {
    const { usedBytes } = this.#machine.model.size();
    const counted = count.usedBytes ?? usedBytes;
    return count.freshUntilMs <= nowMs || Math.abs(usedBytes - counted) > outdatingChange * counted;
  }

  async #run(count: Count, startMs: number): Promise<void> {
    try {
      // Under load, some cached records are always unwritten.
      for (let left = 100; left > 0 && this.#machine.saveSome(); left--) await this.#pause();
      for (const rows of [keyRows, recordRows]) {
        for (let from: Uint8Array | undefined = new Uint8Array(0); from !== undefined;) {
          from = addSlice(count.bytes, rows(this.#machine.view, from));
          await this.#pause();
        }
      }
      count.usedBytes = this.#machine.model.size().usedBytes;
      count.freshUntilMs = startMs + restFactor * (this.#clock.monotonicMs() - startMs);
    } catch (error) {
      count.failure = error;
      count.freshUntilMs = startMs;
    }
  }

  async #pause(): Promise<void> {
    await sleep(this.#clock, 1);
    this.#checkReadable();
  }

  #checkReadable(): void {
    if (this.#isClosed() || !this.#machine.isComplete)
      throw new QuorateError('leader-changed', 'the member is closing, or installing a snapshot');
  }
}

/** Returns where the next slice starts, if there is one. */
function addSlice(sums: Map<string, number>, rows: Iterable<Row>): Uint8Array | undefined {
  if (sums.size > usersMax) mergeSmallest(sums);
  let spent = 0;
  for (const [key, user, bytes] of rows) {
    if (spent >= 1) return Uint8Array.from(key);
    spent += 1 / sliceRows + bytes / sliceBytes;
    if (bytes > 0) sums.set(user, (sums.get(user) ?? 0) + bytes);
  }
  return undefined;
}

function mergeSmallest(sums: Map<string, number>): void {
  for (const [user, bytes] of [...sums].sort((a, b) => b[1] - a[1]).slice(usersMax / 2)) {
    if (user === other) continue;
    sums.delete(user);
    sums.set(other, (sums.get(other) ?? 0) + bytes);
  }
}

function* keyRows(view: StoreView, from: Uint8Array): Generator<Row> {
  for (const { key, entry } of scanIndex(view, { from, to: undefined })) {
    const { deleted, latest } = decodeEntry(entry);
    const record = deleted ? undefined : view.get(revisionKey(latest.main, latest.sub));
    const user = userOfKey(latin1(key.subarray(0, nameBytesMax)));
    yield [key, user, record === undefined ? 0 : key.length + entry.length + record.length];
  }
}

function* recordRows(view: StoreView, after: Uint8Array): Generator<Row> {
  const from = after.length === 0 ? Uint8Array.of(recordPrefix) : after;
  for (const { key, value } of view.range({ from, to: Uint8Array.of(recordPrefix + 1) }))
    yield [key, userOfRecord(latin1(key.subarray(1, nameBytesMax))), key.length + value.length];
}

/** A key without a separator may be a secret, so it is not shown. */
function userOfKey(key: string): string {
  const queue = /^quorate\/queue\/([^/]+)/.exec(key)?.[1];
  if (queue !== undefined) return `queue ${ownerOf(queue)}`;
  const prefix = /^(quorate\/|\/)?[^/:]*[/:]/.exec(key)?.[0];
  return prefix === undefined ? other : `prefix ${prefix}`;
}

const queueRecord =
  /^#(?:quorate\/queue|queue|steps|step-page\/[^/]+|step-index|group|successor|ticket|outcome|kept-ids?|output(?:-page)?)\/([^/]+)/;

function userOfRecord(key: string): string {
  if (!key.startsWith('#')) return userOfKey(key);
  if (key.startsWith('#ttl/')) return userOfKey(key.slice('#ttl/'.length));
  if (key.startsWith(cacheKeysPrefix)) return userOfKey(counterPrefix);
  const topic = /^#(?:topic|message)\/([^/]+)/.exec(key)?.[1];
  if (topic !== undefined) return `topic ${topic}`;
  const queue = queueRecord.exec(key)?.[1];
  return queue === undefined ? other : `queue ${ownerOf(queue)}`;
}
