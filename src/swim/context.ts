/** State shared while handling an input: time, settings, randomness, timers and pending effects. */
import type { Random } from '../ports/random.ts';
import type { GossipEffect, LogLevel } from './api.ts';
import type { GossipSettings } from './settings.ts';
import { Timers } from './timers.ts';

export class Context {
  readonly settings: GossipSettings;
  readonly random: Random;
  readonly timers = new Timers();
  /** The time of the input that is being handled. Never decreases. */
  nowMs: number;
  readonly counters = new Map<string, number>();
  #effects: GossipEffect[] = [];

  constructor(settings: GossipSettings, random: Random, nowMs: number) {
    this.settings = settings;
    this.random = random;
    this.nowMs = nowMs;
  }

  emit(effect: GossipEffect): void {
    this.#effects.push(effect);
  }

  /** Returns and clears the accumulated effects. */
  takeEffects(): readonly GossipEffect[] {
    const effects = this.#effects;
    if (effects.length > 0) this.#effects = [];
    return effects;
  }

  count(name: string, by = 1): void {
    this.counters.set(name, (this.counters.get(name) ?? 0) + by);
  }

  log(level: LogLevel, message: string): void {
    this.emit({ type: 'log', level, message });
  }

  /** Schedules `action` to run in `delayMs`. */
  after(delayMs: number, action: () => void) {
    return this.timers.at(this.nowMs + delayMs, action);
  }

  /**
   * Runs `action` every `intervalMs()`. The first delay is a random fraction of the interval, so
   * that members started together do not run in lockstep.
   */
  every(intervalMs: () => number, action: () => void): void {
    const next = () => {
      // Schedule from now, not from the due time, or a paused member would catch up in a burst.
      this.after(intervalMs(), next);
      action();
    };
    this.after(intervalMs() * this.random.fraction(), next);
  }
}
