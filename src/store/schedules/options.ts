/** The options of a scheduled job, and what its handler receives. */

import type { NamesOf } from '../../base/known-options.ts';
import { pushIdChoices } from '../items/options.ts';
import type { Run } from '../locks/once.ts';
import type { Timetable } from './timetable.ts';

/** Options of `schedule()`. */
export interface ScheduleOptions {
  /** The time zone of the pattern, such as `Europe/Berlin`. Default UTC. */
  readonly timeZone?: string;
  /**
   * Which times to make up for when no instance could run the job: the `latest`, `each` or `none`.
   * A time that is less than a minute late is never missed. Default `latest`.
   */
  readonly missed?: 'latest' | 'each' | 'none';
  /**
   * How often a run may start before it is recorded as failed. A crash uses an attempt; a graceful
   * shutdown does not. Default 3.
   */
  readonly attempts?: number;
  /**
   * How long one attempt may take. Its signal then fires, its `writes` are dropped, and the next attempt
   * starts without waiting for it. Default: a day, or until the job's next time if that is later.
   */
  readonly timeoutMs?: number;
  /**
   * What the ids derive from when a run pushes items without one: each item's `payload`, or its `position`
   * among the pushes. Default `position`.
   */
  readonly pushIds?: 'payload' | 'position';
  /** Stops scheduling the job on this instance. Default: none. */
  readonly signal?: AbortSignal;
}

export const scheduleOptionNames: NamesOf<ScheduleOptions> = {
  timeZone: 'text',
  missed: ['latest', 'each', 'none'],
  attempts: 'number',
  timeoutMs: 'number',
  pushIds: pushIdChoices,
  signal: 'signal',
};

/** What a job's handler receives. */
export interface ScheduledRun extends Run {
  /** The scheduled time, or the start of a manual run. It is the same on every attempt. */
  readonly time: Date;
  /** 1 for the first try. */
  readonly attempt: number;
}

/** A job with its options checked and the defaults applied. */
export interface JobDefinition extends Required<Pick<ScheduleOptions, 'missed' | 'attempts'>> {
  readonly name: string;
  readonly times: Timetable;
  readonly timeoutMs: number | undefined;
  readonly pushIds: ScheduleOptions['pushIds'];
  readonly work: (run: ScheduledRun) => unknown;
}
