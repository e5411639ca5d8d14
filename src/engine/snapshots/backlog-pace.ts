/**
 * Slows a busy leader while it sends the log that accumulated during a member's snapshot. That is
 * minutes of entries, which would otherwise fill the leader's event loop for a second or more.
 *
 * It delays only disk reads of applied entries, so the leader never waits for one itself. If commits
 * need the member, the group stops writing, and that ends the pauses; see snapshot-pace.ts.
 */
import type { Context } from '../context.ts';
import type { Replica } from '../group/replica.ts';
import type { CatchingUp } from './catching-up.ts';
import { afterPause, type SnapshotPace } from './snapshot-pace.ts';

/** A read is at most 256 KiB, so this allows 2.5 MiB/s. */
const readPauseMs = 100;

type NewPace = (replica: Replica) => SnapshotPace | undefined;

export class BacklogPace {
  readonly #context: Context;
  readonly #catchingUp: CatchingUp;
  readonly #newPace: NewPace;
  /** A pace starts with the first read, so that the member's install does not use up its limit. */
  readonly #paces = new Map<Replica, SnapshotPace | undefined>();

  constructor(context: Context, catchingUp: CatchingUp, newPace: NewPace) {
    this.#context = context;
    this.#catchingUp = catchingUp;
    this.#newPace = newPace;
  }

  /** Call it when a member has received a snapshot. */
  begin(replica: Replica): void {
    const log = this.#context.log.group(replica.id);
    if (log === undefined || this.#paces.has(replica)) return;
    this.#paces.set(replica, undefined);
    log.delayRead = (from, proceed) => {
      const pace = this.#paces.get(replica) ?? this.#startPace(replica);
      const mayPause = pace?.isSlow && from <= replica.appliedIndex && this.#context.mayPause();
      if (mayPause) afterPause(this.#context, proceed, readPauseMs);
      else proceed();
    };
  }

  #startPace(replica: Replica): SnapshotPace | undefined {
    const pace = this.#newPace(replica);
    // Without pauses, the group would be too slow from the start to count as busy.
    if (pace !== undefined) pace.isSlow = true;
    this.#paces.set(replica, pace);
    return pace;
  }

  tick(): void {
    const { log, replicas } = this.#context;
    for (const [replica, pace] of this.#paces) {
      pace?.tick();
      const isOpen = replicas.get(replica.id) === replica;
      if (isOpen && this.#catchingUp.lowestIndex(replica) !== Infinity) continue;
      this.#paces.delete(replica);
      const group = log.group(replica.id);
      if (group !== undefined) group.delayRead = undefined;
    }
  }
}
