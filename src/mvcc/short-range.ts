/**
 * Reads a range in one turn, unless that turns out to be too much work. The number of keys in the
 * result says little: values can be large, and counting at an earlier revision can scan every key.
 */
import { type Readable, readRange } from './range.ts';
import { metered } from './read-cost.ts';
import type { RangeRequest, RangeResponse } from './request.ts';

/** Rows, and their `sizeCost`: about 8 MiB. */
export const shortRangeMax = { rows: 12_000, sizeCost: 2_048 };
const tooLong = new Error('the range must be read incrementally');

/**
 * Returns undefined if the range needs a `LongRange`.
 * @param count the number of keys in the range, if known
 */
export function readShortRange(
  state: Readable,
  request: RangeRequest,
  count: number | undefined,
): RangeResponse | undefined {
  if (request.rangeEnd.length === 0) return readRange(state, request);
  let { rows, sizeCost } = shortRangeMax;
  const onRow = (cost: number): void => {
    sizeCost -= cost;
    if (--rows < 0 || sizeCost < 0) throw tooLong;
  };
  const view = metered(state.view, (cost) => {
    sizeCost -= cost;
  });
  try {
    return readRange({ ...state, view }, request, { count, onRow });
  } catch (error) {
    if (error === tooLong) return undefined;
    throw error;
  }
}
