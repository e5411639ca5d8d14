/** Tells that something has changed below a prefix, whatever it was, to those who wait for work. */
import { whenFired } from '../../base/cancel-signal.ts';
import { rangeRequest } from '../../mvcc/make-request.ts';
import { changesOf } from '../keys/changes.ts';
import { Ranges } from '../keys/ranges.ts';
import type { Asking, Wait } from '../runtime/asking.ts';

/** How long to wait before the changes are followed again, if something is wrong with that. */
const againMs = 500;

export class Stirring {
  /** Grows with each change. */
  count = 0;
  readonly #asking: Asking;
  readonly #wait: Wait;
  readonly #waiting = new Set<() => void>();
  #stop: () => void = () => {};
  #ended = false;

  constructor(asking: Asking, prefix: string, wait: Wait) {
    this.#asking = asking;
    this.#wait = wait;
    const range = new Ranges({ prefix: new Uint8Array(0), own: true }).range({ prefix });
    void this.#follow(range);
  }

  /** Waits until there was a change after `since`, for so long, or until it is over. */
  async after(since: number, timeoutMs: number): Promise<void> {
    if (this.count !== since) return;
    let go = (): void => {};
    const gone = new Promise<void>((resolve) => {
      go = resolve;
    });
    const { clock } = this.#asking;
    const cancel = timeoutMs < 2 ** 31 ? clock.after(Math.max(1, timeoutMs), go) : () => {};
    const unlisten = whenFired([this.#wait.signal], go);
    this.#waiting.add(go);
    await gone;
    this.#waiting.delete(go);
    unlisten();
    cancel();
  }

  end(): void {
    this.#ended = true;
    this.#stop();
  }

  async #follow(range: Parameters<typeof changesOf>[1]): Promise<void> {
    while (!this.#ended && this.#wait.over === undefined) {
      try {
        const request = rangeRequest(range.key, { end: range.rangeEnd, countOnly: true });
        const { revision: after } = await this.#asking.ask({}, (limits) =>
          this.#asking.home.range(request, limits),
        );
        const changes = changesOf(this.#asking, range, { after });
        this.#stop = () => void changes.return();
        if (this.#ended) return this.#stop();
        // What happened up to that revision is there to be seen.
        this.#stir();
        for await (const _ of changes) this.#stir();
      } catch {
        this.#stir();
        await this.#wait.pause(againMs).catch(() => {});
      }
    }
  }

  #stir(): void {
    this.count++;
    for (const go of [...this.#waiting]) go();
  }
}
