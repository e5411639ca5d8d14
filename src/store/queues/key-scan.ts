/** How a worker on plain etcd finds items: where its scans start, and when to scan again. */
import { CancelController, type CancelSignal, whenFired } from '../../base/cancel-signal.ts';
import { latin1 } from '../../base/latin1.ts';
import { endOf, toBytes } from '../../primitives/byte-string.ts';
import { dueMsOf } from '../../primitives/queue/key-layout.ts';
import type { Claimed } from '../../primitives/queue/work.ts';
import { queuePrefix } from '../../primitives/record-keys.ts';
import type { QueueContext } from '../items/queue-context.ts';
import { changesOf } from '../keys/changes.ts';
import type { Reply } from '../runtime/calls.ts';
import { recheckMs } from '../runtime/cluster-mode.ts';

/**
 * A scan starts this long before the oldest item of the last scan, to allow for slow clocks and
 * late writes. Starting there skips the tombstones of finished items.
 */
const lookBackMs = 5_000;
const fullScanEveryMs = 30_000;

export class KeyScan {
  readonly #context: QueueContext;
  readonly #stop: CancelSignal;
  #fromMs = 0;
  #fullScanAtMs = 0;
  #wasFull = true;

  constructor(context: QueueContext, stop: CancelSignal) {
    this.#context = context;
    this.#stop = stop;
  }

  /** The earliest due time that the next claim considers. */
  fromMs(): number | undefined {
    const { clock, executor } = this.#context.core;
    if (executor.cluster.isNative) return undefined;
    this.#wasFull = clock.monotonicMs() >= this.#fullScanAtMs;
    return this.#wasFull ? 0 : Math.min(this.#fromMs, Math.floor(clock.wallMs()));
  }

  observe({ value: { firstDueMs }, nowMs }: Reply<Claimed>): void {
    if (this.#wasFull)
      this.#fullScanAtMs = this.#context.core.clock.monotonicMs() + fullScanEveryMs;
    this.#fromMs = Math.max(0, Math.min(firstDueMs ?? nowMs, nowMs) - lookBackMs);
  }

  /**
   * Resolves when the queue has changed since the last claim, an item is due, or the store has
   * switched to native commands.
   */
  async whenReady({ value, revision }: Reply<Claimed>): Promise<void> {
    // Claim again at once. A claim that wrote has a later revision than its scan, so a watch from
    // that revision would miss the changes in between.
    if (value.grants.length + value.failed.length > 0) return;
    const { core, queue } = this.#context;
    const { cluster } = core.executor;
    const prefix = `${queuePrefix}${queue}/`;
    const waiting = `${prefix}waiting/`;
    const changes = changesOf(
      core.client,
      { key: toBytes(prefix), rangeEnd: toBytes(endOf(prefix)) },
      { after: revision },
    );
    const woken = new CancelController();
    const wake = (): void => woken.fire(undefined);
    const unlisten = whenFired([this.#stop], wake);
    const first = changes.next();
    first.then(wake, wake);
    while (!woken.aborted && !cluster.isNative) {
      const untilDueMs = (value.nextDueMs ?? Number.POSITIVE_INFINITY) - core.clock.wallMs();
      const leftMs = Math.min(untilDueMs, this.#fullScanAtMs - core.clock.monotonicMs());
      if (leftMs <= 0) break;
      await core.client.rest(Math.min(Math.ceil(leftMs), recheckMs / 3), woken);
      cluster.refresh();
    }
    unlisten();
    await changes.return();
    const change = await first;
    const key = change.done ? '' : latin1(change.value.kv.key);
    if (key.startsWith(waiting))
      this.#fromMs = Math.min(this.#fromMs, dueMsOf(key.slice(waiting.length)));
  }
}
