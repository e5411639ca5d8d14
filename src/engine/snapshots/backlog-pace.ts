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
import {
  afterPause,
  busyEntriesPerTick,
  quietTicksMin,
  type SnapshotPace,
} from './snapshot-pace.ts';

/** A read is at most 256 KiB, so this allows 2.5 MiB/s. */
const readPauseMs = 100;

/** The member is unusable meanwhile, so a very long log is not paced to its end. */
const pausesMax = 200;
const creditTicksMax = 20;

interface Sending {
  readonly pace: SnapshotPace;
  /** The index that the group would have applied by now if it were busy. */
  busyIndex: number;
  pauses: number;
}

type NewPace = (replica: Replica) => SnapshotPace | undefined;

export class BacklogPace {
  readonly #context: Context;
  readonly #catchingUp: CatchingUp;
  readonly #newPace: NewPace;
  /** A pace starts with the first read, so that the member's install does not use up its limit. */
  readonly #paces = new Map<Replica, Sending | undefined>();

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
      const sending = this.#paces.get(replica) ?? this.#start(replica);
      const { appliedIndex } = replica;
      const isBusy = sending?.pace.isSlow && appliedIndex >= sending.busyIndex;
      const mayPause = from <= appliedIndex && this.#context.mayPause();
      if (!isBusy || !mayPause || sending.pauses === pausesMax) return proceed();
      sending.pauses++;
      afterPause(this.#context, proceed, readPauseMs);
    };
  }

  #start(replica: Replica): Sending | undefined {
    const pace = this.#newPace(replica);
    if (pace === undefined) return undefined;
    // The first reads precede any measurement, so the group counts as busy for a few ticks.
    pace.isSlow = true;
    const busyIndex = replica.appliedIndex - quietTicksMin * busyEntriesPerTick;
    const sending = { pace, busyIndex, pauses: 0 };
    this.#paces.set(replica, sending);
    return sending;
  }

  tick(): void {
    const { log, replicas } = this.#context;
    for (const [replica, sending] of this.#paces) {
      if (sending !== undefined) {
        sending.pace.tick();
        // A burst must not make the group count as busy long after it.
        const lowest = replica.appliedIndex - creditTicksMax * busyEntriesPerTick;
        sending.busyIndex = Math.max(sending.busyIndex + busyEntriesPerTick, lowest);
      }
      const isOpen = replicas.get(replica.id) === replica;
      if (isOpen && this.#catchingUp.lowestIndex(replica) !== Infinity) continue;
      this.#paces.delete(replica);
      const group = log.group(replica.id);
      if (group !== undefined) group.delayRead = undefined;
    }
  }
}
