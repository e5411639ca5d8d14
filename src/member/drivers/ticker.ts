/**
 * Sends the engine its clock ticks, and lets an idle member wake up less often than once per tick.
 *
 * An alert member (see engine/pace.ts) has a plain timer, `tickMs` after each tick. A working or idle one
 * follows a grid: tick n is due at n × `tickMs` on the monotonic clock, and only every `beatTicks`-th tick,
 * a *beat*, sends heartbeats. An idle member sleeps from beat to beat. It gets the ticks that it slept
 * through before any other event, so the engine's timeouts are neither early nor late.
 *
 * For example, with a `tickMs` of 50 and a `beatTicks` of 5:
 *
 * | Time | What happens                          | Ticks delivered    | Timer set for |
 * |------|---------------------------------------|--------------------|---------------|
 * | 1000 | the timer fires; the member is idle   | 20, a beat         | 25            |
 * | 1120 | a request arrives: `catchUp()`        | 21 and 22          | 25            |
 * | 1120 | it is still pending: `review()`       |                    | 23            |
 * | 1150 | the timer fires; the member is idle   | 23                 | 25            |
 * | 1250 | the timer fires                       | 24, and 25, a beat | 30            |
 */
import type { Pace } from '../../engine/pace.ts';
import { beatAfter, sharedTimer } from '../../ports/beats.ts';
import type { Cancel } from '../../ports/callbacks.ts';
import type { Clock } from '../../ports/clock.ts';

export interface TickerInit {
  readonly clock: Clock;
  readonly tickMs: number;
  /** The ticks between heartbeats, unless the member is alert. */
  readonly beatTicks: number;
  pace(): Pace;
  deliver(nowMs: number, holdsHeartbeats: boolean): void;
}

/** A delivery calls back into `catchUp()` and `review()`, which act only in the state `on-grid`. */
type State = 'off-grid' | 'on-grid' | 'delivering' | 'stopped';

export class Ticker {
  readonly #init: TickerInit;
  #state: State = 'off-grid';
  /** On the grid, the number of the latest tick that the engine has had. */
  #deliveredTick = 0;
  /** On the grid, the number of the tick that the timer is set for. It is above `#deliveredTick`. */
  #timerTick = 0;
  #cancelTimer: Cancel = () => {};

  constructor(init: TickerInit) {
    this.#init = init;
  }

  start(): void {
    this.#tick({ holdsHeartbeats: false });
  }

  stop(): void {
    this.#state = 'stopped';
    this.#cancelTimer();
  }

  /** Call before any event. Delivers the ticks that are due by now, except the timer's own. */
  catchUp(nowMs: number): void {
    if (this.#state !== 'on-grid') return;
    const { tickMs } = this.#init;
    const dueTick = Math.min(Math.floor(nowMs / tickMs), this.#timerTick - 1);
    // None of these is a beat, because the timer is never set beyond the next one.
    const holdsHeartbeats = true;
    this.#enter('delivering');
    while (this.#deliveredTick < dueTick)
      this.#init.deliver(++this.#deliveredTick * tickMs, holdsHeartbeats);
    this.#enter('on-grid');
  }

  /** Call after a turn. If the member is no longer idle, moves the timer up to the next tick. */
  review(): void {
    const nextTick = this.#deliveredTick + 1;
    const skipsTicks = this.#state === 'on-grid' && this.#timerTick > nextTick;
    if (!skipsTicks || this.#init.pace() === 'idle') return;
    this.#cancelTimer();
    this.#setGridTimer(nextTick);
  }

  /** Delivers one tick and sets the timer. Replaying those missed in a stall would expire timeouts early. */
  #tick({ holdsHeartbeats }: { readonly holdsHeartbeats: boolean }): void {
    const { clock, tickMs, beatTicks } = this.#init;
    const nowMs = clock.monotonicMs();
    const isOnTime = this.#state === 'on-grid' && !this.#isTimerLate(nowMs);
    this.#enter('delivering');
    this.#init.deliver(nowMs, holdsHeartbeats);
    if (this.#state === 'stopped') return;

    const pace = this.#init.pace();
    if (pace === 'alert') {
      this.#enter('off-grid');
      this.#cancelTimer = clock.after(tickMs, () => this.#tick({ holdsHeartbeats: false }));
      return;
    }
    // A late or off-grid tick is rounded up, so that the next one comes at least `tickMs` later.
    const tick = isOnTime ? this.#timerTick : Math.ceil(nowMs / tickMs);
    this.#deliveredTick = tick;
    this.#setGridTimer(pace === 'idle' ? beatAfter(tick, beatTicks) : tick + 1);
  }

  #setGridTimer(tick: number): void {
    const { clock, tickMs, beatTicks } = this.#init;
    this.#enter('on-grid');
    this.#timerTick = tick;
    this.#cancelTimer = sharedTimer(clock, tick * tickMs, () => {
      const nowMs = clock.monotonicMs();
      this.catchUp(nowMs);
      const isBeat = tick % beatTicks === 0;
      // A late timer may have missed a beat.
      this.#tick({ holdsHeartbeats: !isBeat && !this.#isTimerLate(nowMs) });
    });
  }

  /** Whether the tick after the timer's is due already. */
  #isTimerLate(nowMs: number): boolean {
    return nowMs >= (this.#timerTick + 1) * this.#init.tickMs;
  }

  /** A delivery can stop the ticker, which is final. */
  #enter(state: State): void {
    if (this.#state !== 'stopped') this.#state = state;
  }
}
