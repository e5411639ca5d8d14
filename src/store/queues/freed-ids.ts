/**
 * Warns when a queue's default retention frees a chosen id within minutes, so that a repeated push would run
 * again. A worker remembers when it completed such ids, and compares that with the oldest retained item.
 */
import type { CancelSignal } from '../../base/cancel-signal.ts';
import { warnOnce } from '../../base/warnings.ts';
import { isGeneratedId } from '../../primitives/queue/incarnation.ts';
import { listItems, queueStats, type Stats } from '../../primitives/queue/inspect.ts';
import { ownerOf } from '../../primitives/queue/notices.ts';
import { defaultRetention } from '../../primitives/queue/queue-state.ts';
import type { QueueContext } from '../items/queue-context.ts';
import type { StepHost } from '../workflows/step-host.ts';

const youngMs = 600_000;
/** A sample stands for the ids that follow it within this time. */
const sampleEveryMs = 10_000;
/** A check follows the first completion after this time, or a twentieth of the retention. */
const checkAfter = { ms: 5_000, share: 1 / 20 };

export class FreedIds {
  readonly #context: QueueContext;
  readonly #quit: CancelSignal;
  /** When it completed items with chosen ids, oldest first. */
  #samplesMs: number[] = [];
  /** How much of the default retention it has used since the last check. */
  #share = 0;
  #isWaiting = false;
  #isOver: boolean;

  constructor(context: QueueContext, quit: CancelSignal) {
    this.#context = context;
    this.#quit = quit;
    this.#isOver = ownerOf(context.queue) !== context.queue;
  }

  completed({ claim, payload }: StepHost): void {
    const { clock, client, executor } = this.#context.core;
    const isChosen = executor.cluster.isNative && !isGeneratedId(claim.id);
    if (this.#isOver || (!isChosen && this.#samplesMs.length === 0)) return;
    const nowMs = clock.monotonicMs();
    const lastMs = this.#samplesMs.at(-1) ?? Number.NEGATIVE_INFINITY;
    if (isChosen && nowMs - lastMs >= sampleEveryMs) this.#samplesMs.push(nowMs);
    this.#share += Math.max(
      1 / defaultRetention.count,
      (payload?.length ?? 0) / defaultRetention.bytes,
    );
    if (this.#share >= checkAfter.share) this.#check();
    if (this.#isWaiting) return;
    this.#isWaiting = true;
    void client.rest(checkAfter.ms, this.#quit).then(() => {
      this.#isWaiting = false;
      if (this.#share > 0 && !this.#quit.aborted) this.#check();
    });
  }

  #check(): void {
    const { core, name } = this.#context;
    this.#share = 0;
    this.#warnIfFreed().catch((err: unknown) =>
      core.logger.debug({ err, queue: name }, 'could not check the retention of a queue'),
    );
  }

  async #warnIfFreed(): Promise<void> {
    const { core, name, queue } = this.#context;
    const askedMs = core.clock.monotonicMs();
    this.#samplesMs = this.#samplesMs.filter((atMs) => askedMs - atMs < youngMs);
    const [sampleMs] = this.#samplesMs;
    if (sampleMs === undefined) return;
    const limits = { signal: this.#quit };
    const limit = reachedDefault((await core.executor.run(queueStats, queue, limits)).value);
    if (limit === undefined) return;
    const args = { queue, state: 'completed', limit: 1 } as const;
    const { value, nowMs } = await core.executor.run(listItems, args, limits);
    // The sample's age is understated, so an item that is still retained never counts as freed.
    const isFreed = nowMs - (value.items[0]?.sinceMs ?? 0) + 1 < askedMs - sampleMs;
    if (!isFreed) return;
    this.#isOver = true;
    warnOnce(
      `the default keepCompleted.${limit} of queue "${name}" has freed a chosen id within ten minutes, so a repeated push with that id runs again: set keepCompleted to { ageMs, count, bytes } that outlast the repeats`,
      core.logger,
    );
  }
}

function reachedDefault({
  settings,
  counts,
  completedBytes = 0,
}: Stats): 'count' | 'bytes' | undefined {
  const { count, bytes } = settings.keepCompleted ?? defaultRetention;
  if (counts.completed >= count) return count === defaultRetention.count ? 'count' : undefined;
  // Removing one large item can free a fifth of it.
  return bytes === defaultRetention.bytes && completedBytes > 0.75 * bytes ? 'bytes' : undefined;
}
