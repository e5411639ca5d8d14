/** The calls of a run that have not returned, by state. Nothing here costs more as they get more. */

import { MinHeap } from '../../base/min-heap.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Step } from '../../primitives/workflow/journal.ts';
import type { Call, CallState } from './branch.ts';

const isActive = (state: CallState): boolean => state === 'working' || state === 'queued';
const dueMsOf = (step: Step | undefined): number | undefined => step?.wakeMs ?? step?.retryAtMs;

export class OpenCalls {
  /** How many keep the run from suspending. */
  active = 0;
  /** How many an event or a child can end at any time, and how many wait for a step's next attempt. */
  listening = 0;
  backingOff = 0;
  readonly parked = new Set<Call>();
  readonly held = new Set<Call>();
  /** The parked calls inside a lock, or inside a step. */
  readonly enclosed = new Set<Call>();
  readonly #byKey = new Map<string, Call>();
  readonly #timers = new MinHeap<Call>();
  /** How many active calls are deciding, and the steps that wait for there to be none. */
  #deciding = 0;
  #isReleasing = false;
  readonly #clock: Clock;
  readonly #waiting = new Map<Call, () => void>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get(key: string): Call | undefined {
    return this.#byKey.get(key);
  }

  all(): Call[] {
    return [...this.#byKey.values()];
  }

  add(call: Call): void {
    this.#byKey.set(call.key, call);
    call.branch.open.add(call);
    this.#count(call, 1);
  }

  /** @param pending for a parked call, its record */
  move(call: Call, state: CallState, pending?: Step): void {
    this.#count(call, -1);
    call.state = state;
    call.pending = pending;
    this.#count(call, 1);
    this.#releaseSteps();
    if (state === 'ended') {
      this.#byKey.delete(call.key);
      call.branch.open.delete(call);
    }
    const dueMs = dueMsOf(pending);
    if (dueMs !== undefined) this.#timers.add(dueMs, call);
  }

  /** Resolves at the end of a turn in which no call is deciding. The steps keep their order. */
  whenDecided(step: Call): Promise<void> {
    return new Promise((resolve) => {
      this.#waiting.set(step, resolve);
      this.#releaseSteps();
    });
  }

  #releaseSteps(): void {
    if (this.#waiting.size === 0 || this.#deciding > 0 || this.#isReleasing) return;
    this.#isReleasing = true;
    this.#clock.endOfTurn(() => {
      this.#isReleasing = false;
      if (this.#deciding === 0) for (const step of this.#waiting.keys()) this.endWait(step);
    });
  }

  /** Also for a step that has lost, because its race waits for it. */
  endWait(step: Call): void {
    this.#waiting.get(step)?.();
    this.#waiting.delete(step);
  }

  /** When the first parked call is due, in cluster time. */
  get nextDueMs(): number | undefined {
    for (let first = this.#timers.first; first !== undefined; first = this.#timers.first) {
      const { rank, value: call } = first;
      if (dueMsOf(call.pending) === rank && !call.isSuperseded) return rank;
      this.#timers.take();
    }
    return undefined;
  }

  /** The caller must move the calls on. */
  takeDue(nowMs: number): Call[] {
    const due = new Set<Call>();
    while ((this.nextDueMs ?? Number.POSITIVE_INFINITY) <= nowMs) due.add(this.#timers.take()!);
    return [...due];
  }

  #count(call: Call, change: 1 | -1): void {
    const { state, pending } = call;
    const method = change > 0 ? 'add' : 'delete';
    if (isActive(state)) this.active += change;
    if (isActive(state) && call.isDeciding) this.#deciding += change;
    if (state === 'held') this.held[method](call);
    if (state !== 'parked') return;
    this.parked[method](call);
    if (call.locks.length > 0 || call.isNested) this.enclosed[method](call);
    if (pending?.kind === 'wait' || pending?.child !== undefined) this.listening += change;
    if (pending?.retryAtMs !== undefined) this.backingOff += change;
  }
}
