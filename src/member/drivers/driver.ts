/**
 * Runs an engine on real or simulated I/O: delivers events to it, executes the effects that it
 * returns, and schedules the turns in which it flushes batched work.
 */

import { AssertionError } from '../../base/assert.ts';
import { QuorateError } from '../../base/errors.ts';
import { withoutAdditions } from '../../base/prototypes.ts';
import type { Effect } from '../../engine/effect.ts';
import type { Event } from '../../engine/event.ts';
import type { Startup } from '../../engine/startup.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Logger } from '../../ports/logger.ts';
import type { DiskDriver } from './disk-driver.ts';
import type { LinkDriver } from './link-driver.ts';
import { Ticker } from './ticker.ts';

/** The effects that the member handles, rather than the driver. */
export type MemberEffect = Extract<
  Effect,
  {
    type:
      | 'answer'
      | 'waiting'
      | 'opened'
      | 'leadership'
      | 'membership'
      | 'group-deleted'
      | 'called'
      | 'member-called'
      | 'backup-called'
      | 'operator-called'
      | 'closed';
  }
>;

export interface DriverInit {
  readonly startup: Startup;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly disk: DiskDriver;
  readonly links: LinkDriver;
  readonly tickMs: number;
  /** The ticks that a calm member may sleep through. By default, it wakes for each one. */
  readonly beatTicks?: number | undefined;
  /**
   * Whether to hide additions to `Object.prototype` from the engine; see `Tuning.hidesAdditions`.
   */
  readonly hidesAdditions?: boolean;
  readonly handle: (effect: MemberEffect) => void;
}

export class Driver {
  readonly #init: DriverInit;
  /** The event handler: `Startup` at first, then the engine. */
  #taker: Pick<Startup, 'handle'>;
  #turnDue = false;
  /** The time of the slices in this turn of the event loop, which the metric reports as one block. */
  #slicesMs = 0;
  #stopped = false;
  readonly #ticker: Ticker;

  constructor(init: DriverInit) {
    this.#init = init;
    this.#taker = init.startup;
    const { clock, tickMs, beatTicks = 1, startup } = init;
    this.#ticker = new Ticker({
      clock,
      tickMs,
      beatTicks,
      pace: () => (beatTicks > 1 && startup.engine ? startup.engine.paces.pace : 'alert'),
      deliver: (nowMs, holdsHeartbeats) => this.#tick(nowMs, holdsHeartbeats),
    });
  }

  start(): void {
    this.#ticker.start();
  }

  /** Delivers an event to the engine and executes the resulting effects. */
  dispatch(event: Event): void {
    const { clock, startup } = this.#init;
    const beganMs = clock.monotonicMs();
    this.#ticker.catchUp(beganMs);
    if (this.#stopped) return;
    try {
      const effects = this.#init.hidesAdditions
        ? withoutAdditions(() => this.#taker.handle(event))
        : this.#taker.handle(event);
      for (const effect of effects) this.#perform(effect);
    } catch (error) {
      this.#fail(error);
      return;
    }
    startup.engine?.longestTurn.note({ beganMs, endedMs: clock.monotonicMs() });
    if (event.type === 'end-of-turn') this.#ticker.review();
    else if (event.type !== 'reminded') this.#scheduleTurn();
  }

  /** Schedules a turn, so that the engine acts on changes made to it outside of events. */
  wake(): void {
    if (!this.#stopped) this.#scheduleTurn();
  }

  /** Stops delivering events and executing effects. */
  stop(): void {
    this.#stopped = true;
    this.#ticker.stop();
  }

  #tick(nowMs: number, holdsHeartbeats: boolean): void {
    const wallMs = wholeMs(this.#init.clock.wallMs());
    this.dispatch({ type: 'tick', nowMs, wallMs, holdsHeartbeats });
  }

  #scheduleTurn(): void {
    if (this.#turnDue) return;
    this.#turnDue = true;
    this.#init.clock.endOfTurn(this.#endTurn);
  }

  #scheduleSlice(): void {
    if (this.#turnDue) return;
    this.#turnDue = true;
    this.#init.clock.nextSlice(this.#runSlice);
  }

  readonly #runSlice = (): void => {
    const { clock, startup } = this.#init;
    if (this.#slicesMs === 0) clock.endOfTurn(() => (this.#slicesMs = 0));
    const beganMs = clock.monotonicMs() - this.#slicesMs;
    this.#endTurn();
    const endedMs = clock.monotonicMs();
    this.#slicesMs = endedMs - beganMs;
    startup.engine?.longestTurn.note({ beganMs, endedMs });
  };

  readonly #endTurn = (): void => {
    this.#turnDue = false;
    this.dispatch({ type: 'end-of-turn' });
  };

  #perform(effect: Effect): void {
    switch (effect.type) {
      case 'disk': {
        const { operation } = effect;
        this.#init.disk.run(operation, (result) => {
          this.dispatch({ type: 'disk', operation: operation.id, result });
        });
        return;
      }
      case 'dial':
      case 'write':
      case 'encrypt':
      case 'close':
      case 'hand-over':
        this.#init.links.run(effect);
        return;
      case 'turn':
        this.#scheduleTurn();
        return;
      case 'slice':
        this.#scheduleSlice();
        return;
      case 'remind':
        this.#init.clock.after(effect.afterMs, () =>
          this.dispatch({ type: 'reminded', timer: effect.timer }),
        );
        return;
      case 'log':
        this.#init.logger[effect.level](effect.facts, effect.message);
        return;
      case 'opened':
        this.#taker = this.#init.startup.engine!;
        this.#init.handle(effect);
        return;
      default:
        this.#init.handle(effect);
    }
  }

  /** The engine threw: stop it, so that it persists and sends nothing more. */
  #fail(error: unknown): void {
    this.stop();
    const reason = reasonsByName.get(error instanceof QuorateError ? error.code : '');
    if (error instanceof QuorateError && reason !== undefined) {
      this.#init.logger.error({ err: error }, `stopping the member: ${reason}`);
      this.#init.handle({ type: 'closed', error });
      return;
    }
    this.#init.logger.error(
      { err: error },
      'stopping the member: an internal invariant was violated',
    );
    const message = error instanceof AssertionError ? error.message : String(error);
    const failed = new QuorateError('member-failed', message, { cause: error });
    this.#init.handle({ type: 'closed', error: failed });
  }
}

/** Fatal error codes that are not bugs, with the reason to log. */
const reasonsByName: ReadonlyMap<string, string> = new Map([
  ['machine-too-old', 'its state machine code does not match the replicated state'],
  ['machine-too-new', 'its state machine code does not match the replicated state'],
  ['wrong-machine', 'its state machine code does not match the replicated state'],
  ['version-mismatch', 'its state machine code does not match the replicated state'],
  ['replica-diverged', 'its state machine code does not match the replicated state'],
  ['store-damaged', 'a store is corrupt and will be repaired at the next start'],
  ['disk-failed', 'the disk has failed'],
  ['file-not-found', 'one of its files has been deleted'],
  ['permission-denied', 'it has lost access to one of its files'],
  ['too-many-files', 'it could not reopen one of its files'],
  ['machine-failed', 'an application state machine failed'],
]);

/** Rounds and clamps a wall-clock time to the integers that commands can carry, from 1970 on. */
export function wholeMs(wallMs: number): number {
  return Math.min(Math.max(0, Math.floor(wallMs)), 2 ** 48 - 1);
}
