/** The times of a cron pattern or a single date in a time zone, in milliseconds since the epoch. */
import { Cron, CronPattern } from 'croner';
import { QuorateError } from '../../base/errors.ts';
import { stringifyJson } from '../../base/json.ts';
import { shortened } from '../../base/quoting.ts';

const dayMs = 86_400_000;
const explicitOffset = /(Z|[+-]\d\d:?\d\d)$/i;
const leadingDay = /^(\s*)((?:[+-]\d{6}|\d{4})-\d\d-\d\d)/;
const messageCharactersMax = 500;
const wildcardHour = /^([*?]|0?0-23)(\/\d+)?$/;

/**
 * A local time is due at the first instant at which the zone's clock has reached it. So skipped
 * times are due right after the gap, and repeated times are due once. As in cron, a pattern with a
 * wildcard hour instead follows the clock: it is due whenever the clock shows a matching time.
 * Croner's own handling depends on the form of the pattern, so it only matches local times here.
 */
export class Timetable {
  /** The pattern with nicknames expanded, or the date. */
  readonly pattern: string;
  readonly timeZone: string;
  readonly #cron: Cron;
  readonly #zone: Intl.DateTimeFormat | undefined;
  readonly #dateMs: number | undefined;
  readonly #followsClock: boolean;

  /** @throws QuorateError `invalid-config` */
  constructor(pattern: string | Date, timeZone: string) {
    this.timeZone = timeZone;
    try {
      const text = pattern instanceof Date ? pattern.toISOString() : pattern;
      this.#cron = new Cron(withDayRolledOver(text), { utcOffset: 0, paused: true });
      this.pattern = this.#cron.getPattern() ?? text;
      this.#zone = timeZone === 'UTC' ? undefined : offsetFormatOf(timeZone);
      const dateMs = this.#cron.getOnce()?.getTime();
      this.#dateMs =
        dateMs === undefined || explicitOffset.test(text) ? dateMs : this.#instantOf(dateMs);
      const fields = this.pattern.trim().split(/\s+/);
      const hour = fields[fields.length > 5 ? 2 : 1] ?? '';
      this.#followsClock = wildcardHour.test(hour) || /^@hourly$/i.test(fields[0]!);
      this.next(0);
    } catch (cause) {
      const reason = cause instanceof Error ? cause.message : String(cause);
      const text = shortened(`"${pattern}" in ${timeZone}: ${reason}`, messageCharactersMax);
      throw new QuorateError('invalid-config', text, { cause });
    }
  }

  get isSingleDate(): boolean {
    return this.#dateMs !== undefined;
  }

  /** Whether both have the same times, however they are spelled. */
  equals(other: Timetable): boolean {
    if (this.isSingleDate || other.isSingleDate) return this.#dateMs === other.#dateMs;
    return isSameZone(this.timeZone, other.timeZone) && matchesOf(this) === matchesOf(other);
  }

  /** The first time later than `afterMs`, if there is one. */
  next(afterMs: number): number | undefined {
    if (this.#dateMs !== undefined) return this.#dateMs > afterMs ? this.#dateMs : undefined;
    if (this.#followsClock) return this.#nextShown(Math.floor(afterMs));
    const localMs = this.#nextLocal(this.#reachedAt(Math.floor(afterMs)));
    return localMs === undefined ? undefined : this.#instantOf(localMs);
  }

  /** The last time up to `untilMs`, given that `firstMs` is such a time. */
  latest(firstMs: number, untilMs: number): number {
    return bisect(firstMs - 1, Math.floor(untilMs), (ms) => (this.next(ms) ?? Infinity) > untilMs);
  }

  #nextLocal(afterLocalMs: number): number | undefined {
    return this.#cron.nextRun(new Date(afterLocalMs))?.getTime();
  }

  /** The first instant after `afterMs` at which the zone's clock shows a matching time. */
  #nextShown(afterMs: number): number | undefined {
    for (let fromMs = afterMs; ;) {
      const offset = this.#offsetAt(fromMs + 1);
      const localMs = this.#nextLocal(fromMs + offset);
      const dueMs = (localMs ?? Infinity) - offset;
      const horizonMs = Math.min(dueMs, fromMs + dayMs);
      if (this.#offsetAt(horizonMs) !== offset)
        fromMs = bisect(fromMs + 1, horizonMs, (at) => this.#offsetAt(at) !== offset) - 1;
      else if (localMs === undefined) return undefined;
      else if (dueMs === horizonMs) return dueMs;
      // Skip ahead: nothing matches before `dueMs`, and no change of the clock is as long as half a
      // day.
      else fromMs = Math.max(fromMs + dayMs / 2, dueMs - dayMs / 2);
    }
  }

  /** The highest local time that the zone's clock has shown up to an instant. */
  #reachedAt(ms: number): number {
    const before = this.#offsetAt(ms - dayMs);
    const offset = this.#offsetAt(ms);
    if (offset >= before) return ms + offset;
    const changeMs = bisect(ms - dayMs, ms, (at) => this.#offsetAt(at) !== before);
    return Math.max(ms + offset, changeMs - 1 + before);
  }

  #instantOf(localMs: number): number {
    const before = this.#offsetAt(localMs - dayMs);
    if (this.#offsetAt(localMs - before) === before) return localMs - before;
    const after = this.#offsetAt(localMs + dayMs);
    if (this.#offsetAt(localMs - after) === after) return localMs - after;
    return bisect(localMs - after, localMs - before, (at) => this.#offsetAt(at) !== before);
  }

  #offsetAt(ms: number): number {
    const match = this.#zone?.format(ms).match(/GMT(.)(\d+):(\d+)/);
    if (!match) return 0;
    return (match[1] === '+' ? 1 : -1) * (Number(match[2]) * 60 + Number(match[3])) * 60_000;
  }
}

/** Croner rejects a date such as February 30. Stored schedules may have one, which means March 2. */
function withDayRolledOver(text: string): string {
  return text.replace(leadingDay, (whole, spaces: string, day: string) => {
    const ms = Date.parse(`${day}T00:00Z`);
    return Number.isNaN(ms) ? whole : spaces + new Date(ms).toISOString().split('T')[0]!;
  });
}

/** Parsing a pattern costs more than finding its next time, and loading a time zone costs still more. */
const timetables = new Map<string, Timetable>();
const offsetFormats = new Map<string, Intl.DateTimeFormat>();
const keptMax = 1_024;

function kept<Value>(values: Map<string, Value>, key: string, create: () => Value): Value {
  const known = values.get(key);
  if (known !== undefined) return known;
  const value = create();
  if (values.size === keptMax) values.clear();
  values.set(key, value);
  return value;
}

/** The values that each field of a pattern matches. */
function matchesOf({ pattern }: Timetable): string {
  return stringifyJson({ ...new CronPattern(pattern), pattern: undefined });
}

/** An empty name means the system's time zone, which can change. */
function offsetFormatOf(timeZone: string): Intl.DateTimeFormat {
  const format = { timeZone: timeZone || undefined, timeZoneName: 'longOffset' } as const;
  const create = () => new Intl.DateTimeFormat('en-US', format);
  return timeZone ? kept(offsetFormats, timeZone, create) : create();
}

/** Whether two names, such as `Asia/Calcutta` and `Asia/Kolkata`, are those of one zone. */
export function isSameZone(first: string | undefined, second: string | undefined): boolean {
  if (first === second || !first || !second) return first === second;
  const idOf = (name: string) => offsetFormatOf(name).resolvedOptions().timeZone;
  try {
    return idOf(first) === idOf(second);
  } catch (error) {
    // A stored zone that this process's Node lacks.
    if (error instanceof RangeError) return false;
    throw error;
  }
}

/** For patterns that are read from records. @throws QuorateError `invalid-config` */
export function timetableOf(pattern: string, timeZone: string): Timetable {
  const create = () => new Timetable(pattern, timeZone);
  return timeZone ? kept(timetables, `${timeZone}\n${pattern}`, create) : create();
}

/** The next time of a stored job; undefined if there is none or its pattern is empty or invalid. */
export function nextTimeOf(pattern: string, timeZone: string, after: string): string | undefined {
  try {
    const nextMs = timetableOf(pattern, timeZone).next(Date.parse(after));
    return nextMs === undefined ? undefined : new Date(nextMs).toISOString();
  } catch (error) {
    // Any client can store a time at the end of `Date`'s range.
    if (error instanceof QuorateError || error instanceof RangeError) return undefined;
    throw error;
  }
}

/** The smallest integer in (`from`, `to`] for which the monotonic predicate `holds` is true. */
function bisect(from: number, to: number, holds: (value: number) => boolean): number {
  let low = from;
  let high = to;
  while (high - low > 1) {
    const middle = Math.floor((low + high) / 2);
    if (holds(middle)) high = middle;
    else low = middle;
  }
  return high;
}
