/**
 * Timers that share a wake-up. An idle process pays mostly for waking, not for the work that follows,
 * so periodic work runs at whole multiples of its period on the monotonic clock.
 */
import { CancelController, type CancelSignal } from '../base/cancel-signal.ts';
import { ChurnMap } from '../base/churn-map.ts';
import type { Cancel } from './callbacks.ts';
import type { Clock } from './clock.ts';
import { sleep } from './sleep.ts';

type BeatClock = Pick<Clock, 'after' | 'monotonicMs'>;

interface Slot {
  readonly due: CancelController;
  /** Later callbacks for its time get a new slot. */
  close(): void;
}

const slotsByClock = new WeakMap<BeatClock, ChurnMap<number, Slot>>();

/** Calls `callback` at the next multiple of the period: within `periodMs`, and never within this call. */
export function onBeat(clock: BeatClock, periodMs: number, callback: () => void): Cancel {
  return sharedTimer(clock, beatAfter(clock.monotonicMs(), periodMs), callback);
}

/** The next multiple of the period. */
export function beatAfter(time: number, period: number): number {
  return (Math.floor(time / period) + 1) * period;
}

/** Resolves at the next multiple of the period, or as soon as one of the signals fires. */
export function nextBeat(
  clock: BeatClock,
  periodMs: number,
  signals: readonly (CancelSignal | undefined)[],
): Promise<void> {
  return sleep({ after: (ms, callback) => onBeat(clock, ms, callback) }, periodMs, signals);
}

/** Calls `callback` no earlier than `dueMs`. Callbacks with the same time share one timer. */
export function sharedTimer(clock: BeatClock, dueMs: number, callback: () => void): Cancel {
  const slots = slotsByClock.getOrInsertComputed(clock, () => new ChurnMap());
  const slot = slots.get(dueMs) ?? openSlot(clock, slots, dueMs);
  const subscription = slot.due.subscribe(callback);
  return () => {
    subscription.cancel();
    if (!slot.due.hasListeners) slot.close();
  };
}

function openSlot(clock: BeatClock, slots: ChurnMap<number, Slot>, dueMs: number): Slot {
  const cancel = clock.after(Math.max(0, dueMs - clock.monotonicMs()), () => {
    slot.close();
    slot.due.fire(undefined);
  });
  const slot: Slot = {
    due: new CancelController(),
    close: () => {
      cancel();
      if (slots.get(dueMs) === slot) slots.take(dueMs);
    },
  };
  slots.set(dueMs, slot);
  return slot;
}
