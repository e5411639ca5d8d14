/** A worker's uploads for the items that its claims hold back. See `primitives/queue/backup-marks.ts`. */
import { type CancelSignal, whenFired } from '../../base/cancel-signal.ts';
import type { Cancel } from '../../ports/callbacks.ts';
import type { BackupMark } from '../../primitives/queue/lifecycle.ts';
import type { Claimed } from '../../primitives/queue/work.ts';
import { flushesOf } from '../items/push-backups.ts';
import type { QueueContext } from '../items/queue-context.ts';
import type { Session } from '../runtime/session.ts';
import { mayWaitForBucket, unlessFailing } from './failing-bucket.ts';

/** A mark holds only in the session that got it, because a recovery ends that. */
interface SessionMark {
  readonly mark: BackupMark;
  readonly session: Session;
}

/** How long the worker that has held an item back gets to release it. Another upload would only delay its next. */
const takeoverMs = 500;

const nothing: BackupMark = { timeMs: 0, sequence: 0 };

export class BackupWait {
  /** Whether an upload has ended since the last claim was sent. */
  hasNews = false;
  readonly #context: QueueContext;
  readonly #quit: CancelSignal;
  readonly #onNews: () => void;
  #uploaded: SessionMark | undefined;
  #next: SessionMark | undefined;
  #isUploading = false;
  #cancelTakeover: Cancel | undefined;

  constructor(context: QueueContext, quit: CancelSignal, onNews: () => void) {
    this.#context = context;
    this.#quit = quit;
    this.#onNews = onNews;
    whenFired([quit], () => this.#endTakeover());
  }

  /** Whether `onNews` will be called. */
  get isPending(): boolean {
    return this.#isUploading || this.#cancelTakeover !== undefined;
  }

  /** The `backedUp` of the claim that is about to be sent. */
  markFor(session: Session): BackupMark | undefined {
    const { core } = this.#context;
    this.hasNews = false;
    if (!mayWaitForBucket(core) || !core.executor.cluster.has('backup-marks')) return undefined;
    return this.#uploaded?.session === session ? this.#uploaded.mark : nothing;
  }

  observe({ held, wanted: mark }: Claimed, session: Session): void {
    if (mark === undefined || this.#quit.aborted) return this.#endTakeover();
    if (held !== undefined) this.#request({ mark, session });
    else if (!this.isPending)
      this.#cancelTakeover = this.#context.core.clock.after(takeoverMs, () =>
        this.#request({ mark, session }),
      );
  }

  #endTakeover(): void {
    this.#cancelTakeover?.();
    this.#cancelTakeover = undefined;
  }

  #request(wanted: SessionMark): void {
    this.#endTakeover();
    this.#next = wanted;
    if (!this.#isUploading) void this.#upload();
  }

  async #upload(): Promise<void> {
    const { core, name } = this.#context;
    const signal = this.#quit;
    const task = { action: 'back up the push of a queue item', fields: { queue: name }, signal };
    const upload = () => unlessFailing(core, flushesOf(core).paced.upload({}));
    this.#isUploading = true;
    while (this.#next !== undefined && !signal.aborted) {
      const wanted = this.#next;
      this.#next = undefined;
      if (await core.client.persist(task, upload)) this.#uploaded = wanted;
      this.hasNews = true;
      this.#onNews();
    }
    this.#isUploading = false;
  }
}
