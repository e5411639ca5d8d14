/** Carries values through the asynchronous calls of a callback. */
import { AsyncResource } from 'node:async_hooks';

export { AsyncLocalStorage } from 'node:async_hooks';

/** Like `AsyncResource.bind`, which is many times slower. */
export function bindContext<Args extends unknown[], Result>(
  callback: (...args: Args) => Result,
): (...args: Args) => Result {
  const resource = new AsyncResource('quorate');
  return (...args) => resource.runInAsyncScope(callback, undefined, ...args);
}
