/**
 * Counts requests by outcome, measures their duration, and logs slow ones. Every request passes
 * through here, so it costs only one clock read and two additions; labels and text are built when
 * the metrics are scraped.
 */

import { has } from '../base/prototypes.ts';
import type { Outcome } from '../engine/group/machine.ts';
import type { GroupId } from '../engine/ids.ts';
import type { Logger } from '../ports/logger.ts';

/** The kinds of request to a group. */
export const requestKinds = ['propose', 'read', 'call-leader', 'transfer-leadership'] as const;
export type RequestKind = (typeof requestKinds)[number];

/** Metadata of a pending request. */
export interface RequestInfo {
  readonly kind: RequestKind;
  readonly group: GroupId;
  readonly beganMs: number;
  /** Whether the request is a long poll, whose duration says nothing about the cluster. */
  readonly isLongPoll?: boolean;
}

/** The upper bound of the first bucket in ms; each one is twice that of the one before. */
const firstBoundMs = 0.25;
const bucketCount = 16;

/** The buckets' upper bounds in seconds, excluding +Inf. */
export const boundsSeconds: readonly number[] = Array.from(
  { length: bucketCount },
  (_, at) => (firstBoundMs * 2 ** at) / 1000,
);

/** The outcome counts and durations of one kind of request. */
export class RequestMetrics {
  /** The number of requests in each duration bucket; not cumulative. */
  readonly buckets: Float64Array = new Float64Array(bucketCount + 1);
  secondsSum = 0;
  answered = 0;
  /** Failures by error code. Errors without a code are the state machine's own rejections. */
  readonly failed = new Map<string, number>();

  took(ms: number): void {
    this.secondsSum += ms / 1000;
    const bounds = Math.ceil(Math.min(ms / firstBoundMs, 2 ** bucketCount));
    // Computes ceil(log2(bounds)), which rounds up because a bucket includes its upper bound.
    const bucket = bounds === 0 ? 0 : 32 - Math.clz32(bounds - 1);
    this.buckets[bucket]!++;
  }
}

export interface SlowRequestOptions {
  /** Requests that take longer are logged; Infinity disables this. */
  readonly slowRequestMs: number;
  /** The log rate limit. Suppressed lines are counted and reported with the next line. */
  readonly linesPerSecondMax: number;
}

export const slowRequestDefaults: SlowRequestOptions = {
  slowRequestMs: 1000,
  linesPerSecondMax: 10,
};

export class RequestWatch {
  readonly figures: Readonly<Record<RequestKind, RequestMetrics>> = {
    propose: new RequestMetrics(),
    read: new RequestMetrics(),
    'call-leader': new RequestMetrics(),
    'transfer-leadership': new RequestMetrics(),
  };
  slow = 0;
  readonly #nowMs: () => number;
  readonly #logger: Logger;
  readonly #options: SlowRequestOptions;
  readonly #isSlowExpected: () => boolean;
  /** The lines logged since `#sinceMs`, and the number suppressed. */
  #lines = 0;
  #leftOut = 0;
  #sinceMs = Number.NEGATIVE_INFINITY;

  constructor(init: {
    readonly nowMs: () => number;
    readonly logger: Logger;
    readonly options?: Partial<SlowRequestOptions>;
    /** While this is true, slow requests are not reported. */
    readonly isSlowExpected?: () => boolean;
  }) {
    this.#isSlowExpected = init.isSlowExpected ?? (() => false);
    this.#nowMs = init.nowMs;
    this.#logger = init.logger;
    this.#options = { ...slowRequestDefaults, ...init.options };
  }

  /** Records a finished request. */
  ended(info: RequestInfo, outcome: Outcome): void {
    if (info.isLongPoll) return;
    const tookMs = this.#nowMs() - info.beganMs;
    const figures = this.figures[info.kind];
    figures.took(tookMs);
    if (outcome.ok) {
      figures.answered++;
    } else {
      const code = codeOf(outcome.error);
      figures.failed.set(code, (figures.failed.get(code) ?? 0) + 1);
    }
    if (tookMs > this.#options.slowRequestMs && !this.#isSlowExpected())
      this.#wasSlow(info, outcome, tookMs);
  }

  #wasSlow({ kind, group, beganMs }: RequestInfo, outcome: Outcome, tookMs: number): void {
    this.slow++;
    const nowMs = beganMs + tookMs;
    if (nowMs - this.#sinceMs >= 1000) {
      this.#sinceMs = nowMs;
      this.#lines = 0;
    }
    if (this.#lines >= this.#options.linesPerSecondMax) {
      this.#leftOut++;
      return;
    }
    this.#lines++;
    const info = {
      kind,
      group,
      tookMs: Math.round(tookMs),
      outcome: outcome.ok ? 'answered' : codeOf(outcome.error),
      ...(this.#leftOut === 0 ? {} : { moreBefore: this.#leftOut }),
    };
    this.#leftOut = 0;
    this.#logger.warn(info, 'slow request');
  }
}

function codeOf(error: Error): string {
  return has(error, 'code') && typeof error.code === 'string' ? error.code : 'refused';
}
