/** Logs the events and ids that the rules drop, which can happen with every command. */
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
    const fields = { queue, id, count, reason, unlogged: known?.unlogged ?? 0 };
    if (reason === 'ids-full')
      return this.#logger.error(
        fields,
        `freed the id "${id}" of queue "${queue}" before its keepCompleted.ageMs, because kept ids fill an eighth of the quota, so a repeated push would run again: lower that ageMs, or raise quotaBytes`,
      );
    this.#logger.warn(
      fields,
      `dropped ${count} unread event(s) of run "${id}" of "${queue}", because ${causes[reason]}: use sendOrStart() to keep every event`,
    );
  }
}
