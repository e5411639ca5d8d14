/** The signals and the exit of the application's process. */
import { constants } from 'node:os';
import { isMainThread } from 'node:worker_threads';
import type { Cancel } from '../../ports/callbacks.ts';
import { packageRequire } from '../package-require.ts';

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
const threadHalts = new Set<() => boolean>();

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
  const haveHalted = [...threadHalts].every((halt) => halt());
  if (!haveHalted && isMainThread) exitPastThreads(code);
}

/** Node waits for every thread before it exits, even for one in a system call that never returns. */
function exitPastThreads(code: number): void {
  try {
    const listeners = process.listeners('exit');
    for (const later of listeners.slice(listeners.indexOf(notifyExit) + 1)) later(code);
    process.stderr.write('quorate: exiting although a file operation has not returned\n');
    const koffi = packageRequire()('koffi') as typeof import('koffi');
    koffi.load(null).func('void _exit(int code)')(Number(process.exitCode ?? code));
  } finally {
    // The optional package is missing, or a listener has thrown.
    process.kill(process.pid, 'SIGKILL');
  }
}

function listenForExit<Listener>(listeners: Set<Listener>, listener: Listener): Cancel {
  if (!process.listeners('exit').includes(notifyExit)) process.on('exit', notifyExit);
  listeners.add(listener);
  return () => {
    listeners.delete(listener);
    if (exitListeners.size + threadHalts.size === 0) process.off('exit', notifyExit);
  };
}

/** Calls `halt` after the listeners of {@link onProcessExit}. It returns false if a thread hangs. */
export function haltAtExit(halt: () => boolean): Cancel {
  return listenForExit(threadHalts, halt);
}

/** Calls `listener` inside `process.exit()`, where only synchronous code runs. */
export function onProcessExit(listener: (code: number) => void): Cancel {
  return listenForExit(exitListeners, listener);
}

/** Whether a signal has a listener besides the caller's `own`. */
export function isHandledElsewhere(signal: StopSignal, own: number): boolean {
  // The listeners of the package signal-exit, versions 4 and 3, act only if there is no other.
  const observers = [
    Reflect.get(globalThis, Symbol.for('signal-exit emitter')),
    Reflect.get(process, '__signal_exit_emitter__'),
  ].reduce((sum: number, emitter) => sum + (Number(Object(emitter).count) || 0), 0);
  return process.listenerCount(signal) - observers > own;
}

/** Ends the process as the signal would have. The caller must have removed its listener. */
export function endBySignal(signal: StopSignal): void {
  process.kill(process.pid, signal);
  // The first process of a container ignores a signal that it has no listener for.
  setTimeout(() => hostProcess.exit(128 + constants.signals[signal]), 100);
}
