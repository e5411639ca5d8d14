/**
 * The store operation behind the rate-limit adapters: a hit count that expires. Their libraries
 * decide what is allowed, and can prolong the window of a client that exceeds its limit.
 */
import { durationMsMax } from '../base/check-number.ts';
import { openWindows, saveWindows } from './limit.ts';
import { limitPrefix } from './record-keys.ts';
import * as is from './shape.ts';
import { rule } from './view.ts';

/**
 * Blocks a client that exceeds `points` by restarting its window with the length `blockMs`. `on`
 * says when: at the first excess hit, at each one, or at each one with a doubling length.
 */
const penaltyShape = is.object({
  points: is.finite,
  blockMs: is.duration,
  on: is.oneOf(['first', 'each', 'doubling']),
});

const hitShape = is.object({
  key: is.keyUnder(limitPrefix),
  /** `refund` opens no window and stops at zero. `set` replaces the count and restarts the window. */
  action: is.oneOf(['read', 'add', 'refund', 'set', 'delete']),
  hits: is.finite,
  windowMs: is.duration,
  penalty: is.optional(penaltyShape),
});

export type Hit = is.Infer<typeof hitShape>;
export type HitCount = readonly [hits: number, leftMs: number];

export const countHits = rule({
  name: 'limit-hit',
  since: 'hit-counts',
  args: hitShape,
  /** @returns null if no window is open. For `delete`, the count before it. */
  run(view, hit): HitCount | null {
    const { key, action } = hit;
    const { nowMs } = view;
    view.authorize('read', key);
    if (action !== 'read') view.authorize('write', key);
    const [open] = openWindows(view.record(key), nowMs);
    const before = open === undefined ? null : ([open.used, open.endsMs - nowMs] as const);
    if (action === 'read' || (before === null && action !== 'add' && action !== 'set'))
      return before;
    const [used, leftMs] = action === 'delete' ? [0, 0] : countAfter(before, hit);
    if (action !== 'delete') view.requireSpace();
    // A native store saves even an ended window: the record's timer will delete it later.
    saveWindows(view, key, leftMs > 0 || view.native ? [{ used, endsMs: nowMs + leftMs }] : []);
    return action === 'delete' ? before : [used, leftMs];
  },
});

function countAfter(before: HitCount | null, { action, hits, windowMs, penalty }: Hit): HitCount {
  if (action === 'set') return [hits, windowMs];
  const [earlier, leftMs] = before ?? [0, windowMs];
  if (action === 'refund') return [Math.max(0, bounded(earlier - hits)), leftMs];
  const total = bounded(earlier + hits);
  if (penalty === undefined || total <= penalty.points) return [total, leftMs];
  const { points, blockMs, on } = penalty;
  if (on === 'first' && earlier > points) return [total, leftMs];
  const doublings = on === 'doubling' ? Math.min(Math.ceil(total - points) - 1, 53) : 0;
  return [total, Math.min(blockMs * 2 ** doublings, durationMsMax)];
}

/** Clamps a count to a finite number, because JSON has no Infinity. */
function bounded(count: number): number {
  return Math.min(Math.max(count, -Number.MAX_VALUE), Number.MAX_VALUE);
}
