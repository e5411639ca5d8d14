/**
 * Makes `Date`, `Temporal.Now` and `Math.random()` deterministic while a command runs, for the helpers and libraries
 * that it calls. Commands are synchronous, so no other code sees the replacements. Code that keeps one, such as
 * a module that a command loads, gets the real values from it afterwards.
 *
 * The same replacement of the clocks shows whether a live query reads the clock.
 */
import type { CommandScope } from './context.ts';

/** Set while a command runs. */
let running: CommandScope | undefined;

let clockReads = 0;

export function noteClockRead(): void {
  clockReads++;
}

/** Counts a read of the clock. Undefined unless a command runs. */
function commandTimeMs(): number | undefined {
  noteClockRead();
  return running?.timeMs;
}

/** False with `--frozen-intrinsics`. */
export const canReplaceGlobals = (): boolean => !Object.isFrozen(Math);

/** Fake timers and the simulator replace the globals too, so each original has its own replacement. */
function replacing<Original extends object>(make: (original: Original) => Original) {
  const made = new WeakMap<Original, Original>();
  return (original: Original): Original => made.getOrInsertComputed(original, make);
}

const nowOf = replacing<() => number>((now) => () => commandTimeMs() ?? now());
const randomOf = replacing<() => number>((random) => () => running?.mathRandom() ?? random());
const dateOf = replacing<DateConstructor>(
  (date) =>
    new Proxy(date, {
      construct(target, input, newTarget) {
        const timeMs = input.length === 0 ? commandTimeMs() : undefined;
        return Reflect.construct(target, timeMs === undefined ? input : [timeMs], newTarget);
      },
      apply(target) {
        const timeMs = commandTimeMs();
        return timeMs === undefined ? target() : new target(timeMs).toString();
      },
      get: (target, name) => (name === 'now' ? nowOf(target.now) : Reflect.get(target, name)),
    }),
);

const temporalNowOf = replacing<typeof Temporal.Now>((now) => {
  const instant = (): Temporal.Instant => {
    const timeMs = commandTimeMs();
    return timeMs === undefined ? now.instant() : Temporal.Instant.fromEpochMilliseconds(timeMs);
  };
  const zoned = (zone: Temporal.TimeZoneLike = now.timeZoneId()) =>
    instant().toZonedDateTimeISO(zone);
  return {
    timeZoneId: () => now.timeZoneId(),
    instant,
    zonedDateTimeISO: zoned,
    plainDateTimeISO: (zone) => zoned(zone).toPlainDateTime(),
    plainDateISO: (zone) => zoned(zone).toPlainDate(),
    plainTimeISO: (zone) => zoned(zone).toPlainTime(),
  };
});

export function withCommandGlobals<Result>(scope: CommandScope, run: () => Result): Result {
  if (!canReplaceGlobals()) return run();
  const [outer, { random }] = [running, Math];
  running = scope;
  Math.random = randomOf(random);
  try {
    return withReplacedClocks(run);
  } finally {
    running = outer;
    Math.random = random;
  }
}

/** Calls `run`, which gets the real time. If reads cannot be seen, it counts as having read the clock. */
export function watchingClock<Result>(run: () => Result): {
  result: Result;
  hasReadClock: boolean;
} {
  if (!canReplaceGlobals()) return { result: run(), hasReadClock: true };
  const before = clockReads;
  const result = withReplacedClocks(run);
  return { result, hasReadClock: clockReads !== before };
}

function withReplacedClocks<Result>(run: () => Result): Result {
  const date = Date;
  // `date` may be a proxy, whose `now` must not end up in the class itself.
  const { prototype } = date;
  const dateClass = prototype.constructor as DateConstructor;
  const { now } = dateClass;
  // Some runtimes lack it.
  const temporal: { Now?: typeof Temporal.Now } = globalThis.Temporal ?? {};
  const { Now } = temporal;
  if (Now) temporal.Now = temporalNowOf(Now);
  globalThis.Date = dateOf(date);
  // For code that has kept `Date`, and for tests like `value.constructor === Date`.
  dateClass.now = nowOf(now);
  prototype.constructor = Date;
  try {
    return run();
  } finally {
    if (Now) temporal.Now = Now;
    globalThis.Date = date;
    dateClass.now = now;
    prototype.constructor = dateClass;
  }
}
