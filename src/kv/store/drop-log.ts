/** Logs the events that the send-or-start transaction loses on purpose. A full inbox drops one with every send. */
import type { Clock } from '../../ports/clock.ts';
import type { Logger } from '../../ports/logger.ts';
import { toText } from '../../primitives/byte-string.ts';
import type { Drop, DropReason } from '../../primitives/view.ts';

const intervalMs = 60_000;
const subjectsMax = 1_000;

const causes: Readonly<Record<DropReason, string>> = {
  cancelled: 'the run was cancelled',
  'keep-failed': 'keepFailed has deleted the failed run',
  'inbox-full': 'an earlier run had left them unread, and a send needed the room',
};

export class DropLog {
  readonly #clock: Clock;
  readonly #logger: Logger;
  /** By workflow and reason: when the latest line was logged, and the events dropped since. */
  readonly #subjects = new Map<string, { loggedMs: number; unlogged: number }>();

  constructor(clock: Clock, logger: Logger) {
    this.#clock = clock;
    this.#logger = logger;
  }

  add(drop: Drop): void {
    const { count, reason } = drop;
    const key = `${reason}/${drop.queue}`;
    const nowMs = this.#clock.monotonicMs();
    const known = this.#subjects.get(key);
    if (known !== undefined && nowMs - known.loggedMs < intervalMs) {
      known.unlogged += count;
      return;
    }
    if (this.#subjects.size >= subjectsMax) this.#subjects.clear();
    this.#subjects.set(key, { loggedMs: nowMs, unlogged: 0 });
    const [queue, id] = [toText(drop.queue), toText(drop.id)];
    this.#logger.warn(
      { queue, id, count, reason, unlogged: known?.unlogged ?? 0 },
      `dropped ${count} unread event(s) of run "${id}" of "${queue}", because ${causes[reason]}: use sendOrStart() to keep every event`,
    );
  }
}
