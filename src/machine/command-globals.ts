/**
 * Makes `Date` and `Math.random()` deterministic while a command runs, for the helpers and libraries that
 * it calls. Commands are synchronous, so no other code sees the replacements. Code that keeps one, such as
 * a module that a command loads, gets the real values from it afterwards.
 */
import type { CommandScope } from './context.ts';

/** Set while a command runs. */
let running: CommandScope | undefined;

/** False with `--frozen-intrinsics`. */
export const canReplaceGlobals = (): boolean => !Object.isFrozen(Math);

/** Fake timers and the simulator replace the globals too, so each original has its own replacement. */
function replacing<Original extends object>(make: (original: Original) => Original) {
  const made = new WeakMap<Original, Original>();
  return (original: Original): Original => made.getOrInsertComputed(original, make);
}

const nowOf = replacing<() => number>((now) => () => running?.timeMs ?? now());
const randomOf = replacing<() => number>((random) => () => running?.mathRandom() ?? random());
const dateOf = replacing<DateConstructor>(
  (date) =>
    new Proxy(date, {
      construct: (target, input, newTarget) =>
        Reflect.construct(
          target,
          running && input.length === 0 ? [running.timeMs] : input,
          newTarget,
        ),
      apply: (target) => (running ? new target(running.timeMs).toString() : target()),
      get: (target, name) => (name === 'now' ? nowOf(target.now) : Reflect.get(target, name)),
    }),
);

export function withCommandGlobals<Result>(scope: CommandScope, run: () => Result): Result {
  if (!canReplaceGlobals()) return run();
  const [outer, date, { random }] = [running, Date, Math];
  // `date` may be a proxy, whose `now` must not end up in the class itself.
  const { prototype } = date;
  const dateClass = prototype.constructor as DateConstructor;
  const { now } = dateClass;
  running = scope;
  globalThis.Date = dateOf(date);
  // For code that has kept `Date`, and for tests like `value.constructor === Date`.
  dateClass.now = nowOf(now);
  prototype.constructor = Date;
  Math.random = randomOf(random);
  try {
    return run();
  } finally {
    running = outer;
    globalThis.Date = date;
    dateClass.now = now;
    prototype.constructor = dateClass;
    Math.random = random;
  }
}
