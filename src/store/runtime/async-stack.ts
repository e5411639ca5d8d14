/** Finds a caller on the stack. Async context for every handler would slow all promises down before Node 24. */

/**
 * Whether a method of this name has called the running code, or awaits it. It misses callbacks of timers and events.
 * @param method a name that no application would give a function
 */
export function isCalledBy(method: string): boolean {
  const { stackTraceLimit } = Error;
  Reflect.set(Error, 'stackTraceLimit', 50);
  const { stack } = new Error();
  Reflect.set(Error, 'stackTraceLimit', stackTraceLimit);
  return String(stack).includes(method);
}
