/**
 * Turns a batch into one conditional write.
 *
 * Besides what the commands read, the write requires the copy's latest commit to exist. Its key is unique,
 * so the write fails if the machine was deleted, or restored to an earlier state whose revisions are reused.
 */
import type { CancelSignal } from '../../base/cancel-signal.ts';
import { latin1Bytes } from '../../base/latin1.ts';
import { encodeValue } from '../../machine/value-writer.ts';
import { randomId } from '../../ports/random.ts';
import type { ByteString } from '../../primitives/byte-string.ts';
import type { FenceArgs } from '../../primitives/fence.ts';
import { write } from '../../primitives/keys.ts';
import { hasCode } from '../backends/calls/failures.ts';
import type { Core } from '../runtime/core.ts';
import type { EncodedWrites, WriteBuffer } from '../writes/write-buffer.ts';
import type { Batch } from './batch.ts';
import type { Copy } from './copy.ts';
import type { CallRecord } from './kept-results.ts';
import {
  commitFolder,
  encodeHead,
  folders,
  generationPrefix,
  headKey,
  historyCondition,
  newGeneration,
  shapeKey,
} from './layout.ts';

/** How long the outcome for an idempotency key is kept, and for how long at most while work holds it. */
const resultTtlMs = 600_000;
const heldTtlMs = 30 * 86_400_000;
/** A copy that is more commits behind than this has to catch up before it can commit. */
const commitsKept = 1_024;
/** Only one commit in this many deletes old ones, because concurrent writers pick the same. */
const trimOdds = 32;
const trimmedMax = 256;
/** Room for the small job or outcome that accompanies a deletion. */
const marginExtraBytes = 4_096;
const empty = new Uint8Array(0);

/** Arguments of the `write` rule that let it use the margin of a full store. */
export interface Margin {
  readonly completion: true;
  readonly holding: FenceArgs;
}

export class Commit {
  /** The changed fields' kinds by marker key. */
  readonly #markers = new Map<ByteString, string>();
  readonly #core: Core;
  readonly #prefix: ByteString;
  readonly #generation: string;
  readonly #dataPrefix: ByteString;
  readonly #batch: Batch;
  readonly #growth: number;
  readonly #finishesWork: boolean;
  /** The commit that the batch ran on. Without one, the machine must still be empty. */
  readonly #base: { readonly key: ByteString; readonly revision: number };

  /** @param finishesWork all of its calls may use the margin */
  constructor(core: Core, prefix: ByteString, batch: Batch, finishesWork: boolean) {
    this.#finishesWork = finishesWork;
    this.#core = core;
    this.#prefix = prefix;
    this.#batch = batch;
    this.#growth = batch.growth;
    const { head } = batch.copy;
    this.#generation = head?.generation ?? newGeneration(core.client.backend.random);
    this.#dataPrefix = generationPrefix(prefix, this.#generation);
    this.#base = historyCondition(prefix, head);
    for (const { field, kind } of batch.changes.values()) this.#markers.set(field.markerKey, kind);
  }

  /** Whether it changes a key that another commit may depend on. */
  changes(key: ByteString): boolean {
    const { changes, results, hasEffect } = this.#batch;
    if (key === headKey) return hasEffect;
    if (key === shapeKey) return this.#batch.shape !== undefined;
    return changes.has(key) || this.#markers.has(key) || results.has(key);
  }

  /** Even a deletion rewrites the head, so a commit that shrinks the state may exceed the quota too. */
  get margin(): Margin | undefined {
    const shrinks = this.#growth < 0 && this.#growth + this.#batch.extraBytes < marginExtraBytes;
    if (!shrinks && !this.#finishesWork) return undefined;
    const { key, revision: token } = this.#base;
    return { completion: true, holding: { key, token } };
  }

  /**
   * @param buffer further writes to commit with it
   * @throws QuorateError `too-many-operations`, `request-too-large`, or a format's rejection
   */
  encode(buffer: WriteBuffer): EncodedWrites | Promise<EncodedWrites> {
    const { copy, changes, writes, shape, hasEffect } = this.#batch;
    const { random } = this.#core.client.backend;
    const [prefix, data] = [this.#prefix, this.#dataPrefix];
    if (!hasEffect) return buffer.encode();
    for (const own of writes) buffer.absorb(own);
    for (const [key, { encoded }] of changes) buffer.setEncoded(data + key, encoded);
    for (const [key, kind] of this.#markers) buffer.setEncoded(data + key, latin1Bytes(kind));
    if (shape !== undefined) buffer.setEncoded(data + shapeKey, encodeValue(shape));
    const id = randomId(random);
    this.#encodeResults(buffer, id);
    buffer.setEncoded(prefix + commitFolder + id, empty);
    buffer.setEncoded(
      prefix + headKey,
      encodeHead({ id, generation: this.#generation, bytes: copy.bytes + this.#growth }),
    );
    const isTrimDue = copy.commits.size > commitsKept && random.below(trimOdds) === 0;
    if (isTrimDue && buffer.size + trimmedMax <= this.#core.executor.cluster.operationsMax)
      for (const old of oldCommits(copy)) buffer.setEncoded(prefix + commitFolder + old, undefined);
    return buffer.encode();
  }

  /** Resolves to whether the conditions held, and to the store's revision afterwards. */
  async send(
    { changes, blobs }: EncodedWrites,
    holding: FenceArgs | undefined,
    signal: CancelSignal,
  ): Promise<{ readonly isApplied: boolean; readonly revision: number }> {
    const unchanged = [this.#base];
    for (const [key, revision] of this.#batch.reads)
      unchanged.push({ key: (key === headKey ? this.#prefix : this.#dataPrefix) + key, revision });
    // The margin also lifts a tenant's `sizeMax`, which shrinking the state is no reason for.
    const isLimited = !this.#finishesWork && changes.pushes?.some(({ tenant }) => tenant);
    const args = {
      changes,
      unchanged,
      ...(!isLimited && this.margin),
      ...(holding && { holding }),
    };
    const limits = { signal, timeoutMs: Number.POSITIVE_INFINITY };
    try {
      const { value, revision } = await this.#core.executor.run(write, args, limits, blobs);
      return { isApplied: value, revision };
    } catch (error) {
      const isBaseGone = holding === undefined && hasCode(error, 'lock-lost');
      if (isBaseGone) return { isApplied: false, revision: Number.POSITIVE_INFINITY };
      throw error;
    }
  }

  /** Most outcomes share a record, because a key with a lifetime is a large part of a command's cost. */
  #encodeResults(buffer: WriteBuffer, commitId: string): void {
    const data = this.#dataPrefix;
    const setRecord = (name: ByteString, record: CallRecord, ttlMs: number): void =>
      buffer.setEncoded(data + folders.call + name, encodeValue(record), ttlMs);
    const shared: number[] = [];
    for (const [key, result] of this.#batch.results) {
      const { outcome, digests, holders, isRewritten, isLenient } = result;
      const ttlMs = result.ttlMs ?? (holders?.length ? heldTtlMs : resultTtlMs);
      buffer.setEncoded(data + key, encodeValue(outcome), ttlMs);
      if (holders?.length === 0 && !isRewritten) shared.push(...digests);
      else setRecord(key, [digests, holders, !isLenient], ttlMs);
    }
    if (shared.length > 0) setRecord(commitId, [shared, []], resultTtlMs);
  }
}

function* oldCommits({ commits }: Copy): Iterable<string> {
  let left = Math.min(commits.size - commitsKept, trimmedMax);
  for (const id of commits.keys()) {
    if (left-- === 0) return;
    yield id;
  }
}
