/** A simulated process: the code in one async context, with its own time and randomness. */
import { AsyncLocalStorage } from 'node:async_hooks';
import type { Cancel } from '../../ports/callbacks.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Random } from '../../ports/random.ts';

export interface VirtualProcess {
  readonly clock: Pick<Clock, 'monotonicMs' | 'wallMs'>;
  readonly random: Random;
  /** The clock does not move before these have resolved. */
  readonly computations: Promise<unknown>[];
  setTimer(delayMs: number, callback: () => void): Cancel;
  /** Called when its run ends. Whatever still refers to the process then would keep the whole run in memory. */
  readonly cleanups: Cancel[];
  /** Gets an uncaught exception or unhandled rejection, which Node and the test runner then don't see. */
  onUncaught(error: unknown): void;
  /** @param line where the application has started it */
  onRealIo(what: string, line: string | undefined): void;
}

export const virtualProcess: AsyncLocalStorage<VirtualProcess> = new AsyncLocalStorage();

/** The number of the workload call that the code serves. */
export const currentRequest: AsyncLocalStorage<number> = new AsyncLocalStorage();

export const real: unique symbol = Symbol('real');

/** Stands in for a global function within a virtual process. It may return `real`, which calls the original. */
export type Virtual = (owner: VirtualProcess, ...args: never[]) => unknown;
