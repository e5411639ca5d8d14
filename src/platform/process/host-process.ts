/** The signals and the exit of the application's process. */
import { constants } from 'node:os';
import type { Cancel } from '../../ports/callbacks.ts';

const stopSignals = ['SIGTERM', 'SIGINT'] as const;
export type StopSignal = (typeof stopSignals)[number];

/** What `runService()` needs of its process. */
export interface HostProcess {
  /** The listener runs before those of the application. */
  onStopSignal(listener: (signal: StopSignal) => void): Cancel;
  /** While it listens, such an error does not end the process. */
  onUncaught(listener: (error: unknown) => void): Cancel;
  /** Exits without waiting for any store. */
  exit(code: number): void;
}

const exitListeners = new Set<(code: number) => void>();

export const hostProcess: HostProcess = {
  onStopSignal(listener) {
    const listeners = stopSignals.map((signal) => [signal, () => listener(signal)] as const);
    for (const [signal, each] of listeners) process.prependListener(signal, each);
    return () => {
      for (const [signal, each] of listeners) process.off(signal, each);
    };
  },
  onUncaught(listener) {
    process.on('uncaughtException', listener);
    return () => void process.off('uncaughtException', listener);
  },
  exit(code) {
    exitListeners.clear();
    process.exit(code);
  },
};

function notifyExit(code: number): void {
  for (const listener of exitListeners) listener(Number(code));
}

/** Calls `listener` inside `process.exit()`, where only synchronous code runs. */
export function onProcessExit(listener: (code: number) => void): Cancel {
  if (exitListeners.size === 0) process.on('exit', notifyExit);
  exitListeners.add(listener);
  return () => {
    exitListeners.delete(listener);
    if (exitListeners.size === 0) process.off('exit', notifyExit);
  };
}

/** Whether a signal has a listener besides the caller's. */
export function isHandledElsewhere(signal: StopSignal): boolean {
  // The listeners of the package signal-exit, versions 4 and 3, act only if there is no other.
  const observers = [
    Reflect.get(globalThis, Symbol.for('signal-exit emitter')),
    Reflect.get(process, '__signal_exit_emitter__'),
  ].reduce((sum: number, emitter) => sum + (Number(Object(emitter).count) || 0), 0);
  return process.listenerCount(signal) - observers > 1;
}

/** Ends the process as the signal would have. The caller must have removed its listener. */
export function endBySignal(signal: StopSignal): void {
  process.kill(process.pid, signal);
  // The first process of a container ignores a signal that it has no listener for.
  setTimeout(() => hostProcess.exit(128 + constants.signals[signal]), 100);
}
