/**
 * Replaces time, timers and randomness for the code of virtual processes. All other code, such as the test
 * runner or a concurrent test, still gets the originals.
 */
import nodeCrypto from 'node:crypto';
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import timers from 'node:timers';
import timerPromises from 'node:timers/promises';
import { runInThisContext } from 'node:vm';
import { QuorateError } from '../../base/errors.ts';
import type { Cancel } from '../../ports/callbacks.ts';
import { watchRealIo } from './real-io.ts';
import { real, type Virtual, type VirtualProcess, virtualProcess } from './virtual-process.ts';
import { nodeRandom, webRandom } from './virtual-random.ts';
import { type DelayOptions, delay, timeoutSignal, VirtualTimer } from './virtual-timers.ts';

type Callback = (...args: unknown[]) => unknown;

const timer =
  (repeats: boolean) =>
  (owner: VirtualProcess, callback: Callback, delayMs: unknown, ...args: unknown[]) =>
    typeof callback === 'function'
      ? new VirtualTimer(owner, () => callback(...args), delayMs, repeats)
      : real;
const clear = (_: VirtualProcess, given: unknown) =>
  VirtualTimer.of(given)?.close() ? undefined : real;

const timerFunctions: Record<string, Virtual> = {
  setTimeout: timer(false),
  setInterval: timer(true),
  setImmediate: (owner, callback: Callback, ...args) => timer(false)(owner, callback, 0, ...args),
  clearTimeout: clear,
  clearInterval: clear,
  clearImmediate: clear,
};

const promisedTimers: Record<string, Virtual> = {
  setTimeout: delay,
  setImmediate: (owner, value, options?: DelayOptions) => delay(owner, 0, value, options),
  async *setInterval(owner, delayMs: number, value, options?: DelayOptions) {
    for (;;) yield await delay(owner, delayMs, value, options);
  },
};

const nowMs = ({ clock }: VirtualProcess): number => Math.floor(clock.wallMs());

function hrtime({ clock }: VirtualProcess, [seconds, nanoseconds] = [0, 0]): number[] {
  const elapsedMs = clock.monotonicMs() - seconds * 1e3 - nanoseconds / 1e6;
  return [Math.floor(elapsedMs / 1e3), Math.round((elapsedMs % 1e3) * 1e6)];
}

function temporalNow(): Record<string, Virtual> {
  const instant = (owner: VirtualProcess) => Temporal.Instant.fromEpochMilliseconds(nowMs(owner));
  const zoned = (owner: VirtualProcess, zone = Temporal.Now.timeZoneId()) =>
    instant(owner).toZonedDateTimeISO(zone);
  return {
    instant,
    zonedDateTimeISO: zoned,
    plainDateTimeISO: (owner, zone) => zoned(owner, zone).toPlainDateTime(),
    plainDateISO: (owner, zone) => zoned(owner, zone).toPlainDate(),
    plainTimeISO: (owner, zone) => zoned(owner, zone).toPlainTime(),
  };
}

function uncaught(owner: VirtualProcess, event: string, error: unknown) {
  if (event === 'uncaughtException' || event === 'unhandledRejection') owner.onUncaught(error);
  else if (event !== 'rejectionHandled') return real;
  return true;
}

function replacements(): [object, Record<string, Virtual>][] {
  return [
    [globalThis, timerFunctions],
    [timers, timerFunctions],
    [timerPromises, promisedTimers],
    [
      timerPromises.scheduler,
      { wait: (owner, ms, options) => delay(owner, ms, undefined, options) },
    ],
    [AbortSignal, { timeout: timeoutSignal }],
    [Date, { now: nowMs }],
    [performance, { now: ({ clock }) => clock.monotonicMs() }],
    [globalThis.Temporal?.Now ?? {}, temporalNow()],
    [process.hrtime, { bigint: ({ clock }) => BigInt(Math.round(clock.monotonicMs() * 1e6)) }],
    [Math, { random: ({ random }) => random.fraction() }],
    [crypto, webRandom],
    [nodeCrypto, nodeRandom],
    [process, { hrtime, uptime: ({ clock }) => clock.monotonicMs() / 1e3 }],
    // Jest gives a test a copy of `process`, on which Node emits nothing.
    [runInThisContext('process'), { emit: uncaught }],
  ];
}

const virtualDate: ProxyHandler<DateConstructor> = {
  construct(original, args, target) {
    const owner = args.length === 0 ? virtualProcess.getStore() : undefined;
    return Reflect.construct(original, owner ? [nowMs(owner)] : args, target);
  },
  apply: () => String(new Date()),
};

/** Web Crypto has no synchronous calls, so each takes one virtual millisecond, however long it really takes. */
const computed: ProxyHandler<Callback> = {
  apply(original, self, args) {
    const owner = virtualProcess.getStore();
    const result = virtualProcess.exit(() => Reflect.apply(original, self, args));
    if (owner === undefined) return result;
    owner.computations.push(Promise.allSettled([result]));
    return delay(owner, 1, result);
  },
};

/** Opening a file is real I/O, so one that is open is a logger's, as pino's standard output is. */
const logged: ProxyHandler<Callback> = {
  apply: (original, self, args) => virtualProcess.exit(() => Reflect.apply(original, self, args)),
};

function dispatching(virtual: Virtual): ProxyHandler<Callback> {
  return {
    apply(original, self, args) {
      const owner = virtualProcess.getStore();
      const result = owner ? virtual(owner, ...(args as never[])) : real;
      return result === real ? Reflect.apply(original, self, args) : result;
    },
  };
}

function replace(object: object, name: string, handler: ProxyHandler<object>): Cancel {
  return define(object, name, new Proxy(Reflect.get(object, name), handler));
}

function define(object: object, name: string, value: unknown): Cancel {
  const before = Object.getOwnPropertyDescriptor(object, name);
  const enumerable = before?.enumerable === true;
  Object.defineProperty(object, name, { value, enumerable, configurable: true, writable: true });
  return () => {
    if (before === undefined) Reflect.deleteProperty(object, name);
    else Object.defineProperty(object, name, before);
  };
}

let users = 0;
let undo: Cancel[] = [];

/**
 * The globals are replaced until the last user has called the result.
 * @throws QuorateError `unsupported-platform`
 */
export function virtualGlobals(): Cancel {
  // They report neither real I/O nor unhandled errors in the context of a virtual process.
  const runtime = ['Bun', 'Deno'].find((name) => name.toLowerCase() in process.versions);
  if (runtime !== undefined) {
    const text = `cannot run simulateStore() on ${runtime}, which hides real I/O and unhandled errors from it: run this test with Node`;
    throw new QuorateError('unsupported-platform', text);
  }
  if (users++ === 0) {
    undo = replacements().flatMap(([object, functions]) =>
      Object.entries(functions)
        // Jest's jsdom environment has no `setImmediate`.
        .filter(([name]) => name in object)
        .map(([name, virtual]) => replace(object, name, dispatching(virtual))),
    );
    const { subtle = {} } = crypto;
    for (const name in subtle) undo.push(replace(subtle, name, computed));
    for (const name of ['write', 'writev', 'fsync']) undo.push(replace(fs, name, logged));
    undo.push(replace(globalThis, 'Date', virtualDate), watchRealIo());
    undo.push(define(Date.prototype, 'constructor', Date));
    syncBuiltinESMExports();
  }
  return () => {
    if (--users > 0) return;
    for (const step of undo.splice(0)) step();
    syncBuiltinESMExports();
  };
}
