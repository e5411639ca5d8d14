/**
 * Limits that hold for all processes together: so many points in so much time. A window begins with
 * the first point that is taken, and has its end written down, by the clock of whoever took that.
 */
import { QuorateError } from '../../base/errors.ts';
import { checkOptions, type NamesOf } from '../../base/known-options.ts';
import { strictText } from '../key-layout.ts';
import { jsonBytes } from '../keys/formats.ts';
import { type CallOptions, callOptionNames } from '../runtime/asking.ts';
import type { Core } from '../runtime/core.ts';
import { Cells } from './cells.ts';

/** How much is allowed. */
export interface LimitOptions extends CallOptions {
  /** So many points … */
  readonly points: number;
  /** … in so much time. */
  readonly perMs: number;
  /** How many this takes. Default 1; negative: gives back; 0: only looks. */
  readonly cost?: number;
}

const limitOptionNames: NamesOf<LimitOptions> = {
  ...callOptionNames,
  points: 'number',
  perMs: 'number',
  cost: 'number',
};

/** What a limit says. */
export interface LimitAnswer {
  readonly allowed: boolean;
  /** Points that are taken, and that are left. */
  readonly used: number;
  readonly remaining: number;
  /** When all points are there again. */
  readonly resetAt: Date;
  /** How long that is from now; 0 where this was allowed. */
  readonly retryAfterMs: number;
}

interface Window {
  readonly used: number;
  readonly endsMs: number;
}

export class Limits {
  readonly #core: Core;
  readonly #cells: Cells<Window>;

  constructor(core: Core) {
    this.#core = core;
    this.#cells = new Cells<Window>(core, 'limit', {
      encode: jsonBytes,
      decode: (bytes) => JSON.parse(strictText(bytes)) as Window,
      keptMs: ({ endsMs }) => Math.max(0, endsMs - core.asking.clock.wallMs()),
    });
  }

  /** Takes points, if there are enough. @throws QuorateError `out-of-range`, `invalid-name` */
  async take(key: string, options: LimitOptions): Promise<LimitAnswer> {
    checkOptions(options, limitOptionNames);
    const { points, perMs, cost = 1, ...call } = options;
    if (!(points >= 0) || !(perMs > 0) || !Number.isFinite(cost)) {
      throw new QuorateError('out-of-range', `${points} points in ${perMs} ms, for ${cost}`);
    }
    const { clock } = this.#core.asking;
    return this.#cells.of(key).change((before) => {
      const nowMs = clock.wallMs();
      const isOpen = before !== undefined && nowMs < before.endsMs;
      // A clock that ran ahead must not keep a window open for longer than any lasts.
      const endsMs = isOpen ? Math.min(before.endsMs, nowMs + perMs) : nowMs + perMs;
      const taken = isOpen ? before.used : 0;
      const allowed = cost <= 0 || taken + cost <= points;
      const used = allowed ? Math.max(0, taken + cost) : taken;
      const result = {
        allowed,
        used,
        remaining: Math.max(0, points - used),
        resetAt: new Date(endsMs),
        retryAfterMs: allowed ? 0 : endsMs - nowMs,
      };
      return { state: used === taken ? before : { used, endsMs }, result };
    }, call);
  }

  /** Gives all points back. */
  async reset(key: string, options: CallOptions = {}): Promise<void> {
    await this.#cells.of(key).change(() => ({ state: undefined, result: undefined }), options);
  }
}
