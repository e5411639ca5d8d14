/** A simulated process: the code in one async context, with its own time and randomness. */
import { AsyncLocalStorage } from 'node:async_hooks';
import type { Cancel } from '../../ports/callbacks.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Random } from '../../ports/random.ts';

export interface VirtualProcess {
  readonly clock: Pick<Clock, 'monotonicMs' | 'wallMs'>;
  readonly random: Random;
  setTimer(delayMs: number, callback: () => void): Cancel;
  /** Called when its run ends. Whatever still refers to the process then would keep the whole run in memory. */
  readonly cleanups: Cancel[];
  /** Gets an uncaught exception or unhandled rejection, which Node and the test runner then don't see. */
  onUncaught(error: unknown): void;
  /** Called on the stack that starts the I/O. */
  onRealIo(what: string): void;
}

export const virtualProcess: AsyncLocalStorage<VirtualProcess> = new AsyncLocalStorage();
