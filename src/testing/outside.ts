/**
 * `outside()`: a proxy through which instances call a fake of another system. The fake runs in the outside
 * world's context, so its timers survive the caller's crash.
 */
import { whenFired } from '../base/cancel-signal.ts';
import { wrongValue } from '../base/known-options.ts';
import { isPlainObject } from '../base/type-checks.ts';
import { brief, sourceLine } from '../platform/virtual/source-line.ts';
import { virtualProcess } from '../platform/virtual/virtual-process.ts';
import { never } from '../store/backends/memory/instance-backend.ts';
import { type Call, cutMs } from './plans.ts';
import type { Caller } from './roles.ts';
import { CallerDied } from './simulated-process.ts';

type Callable = (...args: unknown[]) => unknown;

/** What a caller gets when the call has had its effect, but the reply is lost. */
export class LostReply extends Error {
  readonly code = 'ECONNRESET';
}

/** The fake behind each proxy, and the other way round. */
const fakes = new WeakMap<object, object>();
const proxies = new WeakMap<object, object>();
/** An instance's callbacks as a fake gets them. They keep their identity, so that `off()` works. */
const callbacks = new WeakMap<Caller, WeakMap<Callable, Callable>>();
const callsWhileDead = new WeakMap<Caller, number>();
const callsWhileDeadMax = 10_000;
/** The paths of the calls of fakes that are on the stack. */
const running: string[] = [];

const tagOf = (value: unknown): string => Object.prototype.toString.call(value).slice(8, -1);
const isObject = (value: unknown): value is object => Object(value) === value;
const unwrapped = (value: unknown): unknown => (isObject(value) && fakes.get(value)) || value;

export function outside<Fake extends object>(fake: Fake): Fake {
  if (Object(fake) !== fake)
    throw wrongValue('the argument of outside()', fake, 'an object or function');
  const given: unknown = fake;
  return proxyOf(fake, typeof given === 'function' ? given.name || 'function' : '') as Fake;
}

function proxyOf(given: object, path: string): object {
  const fake = unwrapped(given) as object;
  return proxies.getOrInsertComputed(fake, () => {
    // A proxy must return the very properties of a frozen target.
    const isFrozen = Object.isFrozen(fake) && typeof fake !== 'function' && !Array.isArray(fake);
    const target = isFrozen
      ? Object.setPrototypeOf({ ...fake }, Object.getPrototypeOf(fake))
      : fake;
    const proxy = new Proxy(target, {
      get(_, key) {
        const value: unknown = Reflect.get(fake, key);
        const isFixed = Object.getOwnPropertyDescriptor(target, key)?.writable === false;
        if (!isObject(value) || isFixed || key === 'constructor' || tagOf(value) === 'Promise')
          return value;
        if (typeof key !== 'symbol') return proxyOf(value, path ? `${path}.${key}` : key);
        return typeof value === 'function' ? value.bind(fake) : value;
      },
      set: (_, key, value) => callerOf()?.killed.aborted || Reflect.set(fake, key, value),
      apply: (_, self, args) => callFake(fake as Callable, unwrapped(self), args, path),
    });
    fakes.set(proxy, fake);
    return proxy;
  });
}

function callerOf(): Caller | undefined {
  const current = virtualProcess.getStore();
  return current && 'stage' in current ? (current as Caller) : undefined;
}

function callFake(fake: Callable, self: unknown, args: unknown[], path: string): unknown {
  const caller = callerOf();
  if (caller === undefined) return Reflect.apply(fake, self, args);
  if (caller.killed.aborted) return noReply(caller);
  const { stage } = caller;
  const line = stage.trace && `(${args.map(brief).join(', ')}) ${sourceLine() ?? ''}`;
  const call = stage.begin(caller, 'outside', `outside: ${path}`, line, statementOf(args));
  if (caller.killed.aborted) return noReply(caller);
  const given = args.map((arg) => argumentOf(caller, arg, path));
  let result: unknown;
  running.push(path);
  try {
    result = stage.world.enter(() => Reflect.apply(fake, self, given));
  } catch (error) {
    if (caller.killed.aborted) return noReply(caller);
    throw error;
  } finally {
    running.pop();
  }
  if (tagOf(result) === 'Promise')
    return replyLater(caller, call, result as Promise<unknown>, path);
  if (stage.reach(caller, call, 'after') === 'lost-reply') throw lostReply(path);
  return caller.killed.aborted ? noReply(caller) : resultOf(result, path);
}

async function replyLater(caller: Caller, call: Call, result: Promise<unknown>, path: string) {
  const [settled] = await Promise.allSettled([result]);
  const fault = caller.stage.reach(caller, call, 'after');
  // Meanwhile the caller loses its session, and may then act on what it has read.
  if (fault === 'partition') await caller.sleep(cutMs);
  await caller.travel();
  if (caller.killed.aborted) return never();
  if (fault === 'lost-reply') throw lostReply(path);
  if (settled.status === 'rejected') throw settled.reason;
  return resultOf(settled.value, path);
}

/** Tells the calls of one method apart, as those of `query(sql)` or `query({ text })`. */
function statementOf([first]: unknown[]): string | undefined {
  const text: unknown = isObject(first) && isPlainObject(first) ? Object(first).text : first;
  return typeof text === 'string' ? text : undefined;
}

const lostReply = (path: string) => new LostReply(`the reply of ${path}() was lost`);

/** Synchronous code cannot be stopped. It goes on until it awaits this, and has no effect meanwhile. */
function noReply(caller: Caller): Promise<never> {
  const count = (callsWhileDead.get(caller) ?? 0) + 1;
  callsWhileDead.set(caller, count);
  if (count > callsWhileDeadMax) throw new Error(`${caller.name} has crashed`);
  return never();
}

/** A handle, such as a connection, belongs to the outside world too. Data is returned as it is. */
function resultOf(value: unknown, path: string): unknown {
  if (!isObject(value)) return value;
  const isMethod = (each: unknown) => typeof each === 'function';
  const isHandle = isPlainObject(value)
    ? Object.values(value).some(isMethod)
    : isMethod(value) || tagOf(value) === 'Object';
  return isHandle ? proxyOf(value, `${path}()`) : value;
}

function argumentOf(caller: Caller, given: unknown, path: string): unknown {
  if (typeof given !== 'function' || fakes.has(given)) return unwrapped(given);
  const apply = (callback: Callable, self: unknown, args: unknown[]): unknown => {
    if (caller.killed.aborted) return whileAlive(caller, never());
    // A transaction's `tx` is a handle too. Otherwise a crashed instance could go on using it.
    const handles = args.map((arg) => resultOf(arg, path));
    const result = caller.enter(() => Reflect.apply(callback, self, handles));
    if (tagOf(result) === 'Promise') return whileAlive(caller, result as Promise<unknown>);
    if (!caller.killed.aborted) return result;
    // It has returned with half of its calls made, so the fake must not commit.
    if (isRunning(path)) throw new CallerDied(`${caller.name} has crashed`);
    return whileAlive(caller, never());
  };
  return callbacks
    .getOrInsertComputed(caller, () => new WeakMap())
    .getOrInsertComputed(given as Callable, (callback) => new Proxy(callback, { apply }));
}

/** Whether the call that took a callback is on the stack, or a function that it returned. An `emit()` is neither. */
const isRunning = (path: string): boolean =>
  running.some((each) => each === path || each.startsWith(`${path}()`));

/** Settles like an instance's callback, or rejects when the instance dies, so that the fake can roll back. */
function whileAlive(caller: Caller, pending: Promise<unknown>): Promise<unknown> {
  // If the fake ignores the promise, its rejection is the instance's own.
  const { promise, resolve, reject } = caller.enter(() => Promise.withResolvers());
  const unlisten = whenFired([caller.killed], () => {
    promise.catch(() => {});
    reject(new CallerDied(`${caller.name} has crashed`));
  });
  void pending.then(resolve, reject).then(unlisten);
  return promise;
}
