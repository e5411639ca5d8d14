/**
 * Applies a command that changes many keys incrementally in a staging layer, then publishes it
 * atomically. Readers are not blocked and never see a partial result. The effect and response are
 * the same as for a single-step apply.
 *
 * No other write may run meanwhile. A crash discards the staged changes.
 */
import { QuorateError } from '../base/errors.ts';
import { StagedLayer } from '../storage/staged-layer.ts';
import { RevisionEvents } from './history.ts';
import { KeyCounts } from './key-counts.ts';
import { KeyIndex } from './key-index.ts';
import { KeyPages, type PageLimits } from './key-pages.ts';
import { KeyWriter, type ModelParts } from './key-writer.ts';
import { rangeEndOf } from './layout.ts';
import { Leases } from './leases.ts';
import type { PresentParts } from './model-parts.ts';
import { type Deletion, type DeletionOutcome, deletion, type Steps } from './operations.ts';
import type { KeyEvents, TxnOperation } from './request.ts';

/** Commands that change fewer keys are applied in one step. */
const longWriteKeysMin = 1_000;

/** Disables the page cache, which would not outlive the transaction. */
const noPages: PageLimits = { bytesMax: 0, keysMin: Number.POSITIVE_INFINITY };

export class LongWrite {
  readonly command: Deletion;
  readonly #present: PresentParts;
  readonly #staged: StagedLayer;
  readonly #parts: ModelParts;
  readonly #writer: KeyWriter;
  readonly #work: Steps<DeletionOutcome>;
  #outcome: DeletionOutcome | undefined;

  /**
   * Starts staging a command, which has not been validated yet. Undefined if it changes few keys.
   */
  static begin(
    present: PresentParts,
    command: Deletion,
    keysMin = longWriteKeysMin,
  ): LongWrite | undefined {
    const isLong =
      command.type === 'lease-revoke'
        ? present.leases.revokesMany(command, keysMin)
        : changesMany(present.counts, command, keysMin);
    return isLong ? new LongWrite(present, command) : undefined;
  }

  private constructor(present: PresentParts, command: Deletion) {
    this.command = command;
    this.#present = present;
    const storage = new StagedLayer(present.storage);
    this.#staged = storage;
    const { revision, compactRevision, hash } = present.metadata;
    const counts = new KeyCounts(storage, present.counts);
    this.#parts = {
      storage,
      metadata: { revision, compactRevision, hash },
      heads: undefined,
      index: new KeyIndex(storage, present.index.layers),
      counts,
      leases: new Leases(storage),
      pages: new KeyPages(storage, counts, noPages),
    };
    this.#writer = new KeyWriter(this.#parts, false);
    this.#work = deletion(this.#parts, this.#writer, command);
  }

  /** Whether only {@link takeEffect} remains. */
  get isDone(): boolean {
    return this.#outcome !== undefined;
  }

  /**
   * Does one step and returns whether there is more to do. A rejection is ignored here, because it
   * recurs when the command is applied.
   */
  step(): boolean {
    if (this.isDone) return false;
    try {
      const { done, value } = this.#work.next();
      if (done !== true) return true;
      this.#outcome = value;
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
    }
    return false;
  }

  /** Publishes the staged changes. Returns the model's new parts and the command's result. */
  takeEffect(pageLimits: PageLimits): {
    readonly parts: PresentParts;
    readonly applied: {
      readonly outcome: DeletionOutcome;
      readonly events: KeyEvents;
    };
  } {
    const { storage, metadata, index } = this.#present;
    const { counts } = this.#parts;
    this.#writer.finish();
    storage.adopt(this.#staged);
    metadata.revision = this.#parts.metadata.revision;
    metadata.hash = this.#parts.metadata.hash;
    index.layers = this.#parts.index.layers;
    counts.moveTo(storage);
    const pages = new KeyPages(storage, counts, pageLimits);
    const events = new RevisionEvents(this.#present, metadata.revision, this.#writer.changes);
    return {
      parts: { ...this.#present, counts, pages, leases: new Leases(storage) },
      applied: { outcome: this.#outcome!, events },
    };
  }
}

/** Whether a command may change at least `keysMin` keys, in either branch of a transaction. */
function changesMany(counts: KeyCounts, operation: TxnOperation, keysMin: number): boolean {
  if (operation.type === 'txn') {
    const isLong = (each: TxnOperation): boolean => changesMany(counts, each, keysMin);
    return [operation.success, operation.failure].some(
      (branch) => branch.length >= keysMin || branch.some(isLong),
    );
  }
  if (operation.type !== 'delete-range' || counts.total < keysMin) return false;
  const end = rangeEndOf(operation.rangeEnd);
  if (end === 'one key') return false;
  return counts.hasMany(operation.key, end === 'no end' ? undefined : end, keysMin);
}
