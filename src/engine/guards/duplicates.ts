/** Stops a process that its peers reject as a copy of a running member. */
import type { QuorateError } from '../../base/errors.ts';
import type { Context } from '../context.ts';
import { duplicateMarkPath } from '../log/duplicate-mark.ts';

/** How long an established process tolerates rejections by a peer that met a copy of it first. */
const GRACE_MS = 10_000;

export class Duplicates {
  readonly #context: Context;
  #firstMs = 0;
  #lastMs = Number.NEGATIVE_INFINITY;
  #isStopping = false;

  constructor(context: Context) {
    this.#context = context;
  }

  /**
   * Called when a peer rejects this process because it is connected to another with the same
   * identity.
   */
  rejected(error: QuorateError): void {
    const { nowMs } = this.#context;
    if (nowMs - this.#lastMs > GRACE_MS) this.#firstMs = nowMs;
    this.#lastMs = nowMs;
    // An established process is probably the original, so wait: its peers reject the copy, which
    // then stops.
    if (this.#isEstablished() && nowMs - this.#firstMs < GRACE_MS) return;
    if (!this.#isStopping) this.#stop(error);
  }

  /** Whether some peer has kept a link for longer than it takes to check an identity. */
  #isEstablished(): boolean {
    const { peers, nowMs, settings } = this.#context;
    return peers
      .status()
      .some(({ sinceMs = nowMs }) => nowMs - sinceMs > settings.peers.silenceMsMax);
  }

  #stop(error: QuorateError): void {
    const context = this.#context;
    this.#isStopping = true;
    context.peers.close();
    const content = new TextEncoder().encode(`${error.message}\n`);
    context.disk.run({ type: 'write-atomically', path: duplicateMarkPath, content }, (err) => {
      if (err !== null)
        context.logLine('error', { err }, 'could not mark this directory as a copy');
      context.stop(error);
    });
  }
}
