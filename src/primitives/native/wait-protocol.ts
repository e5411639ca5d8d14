/**
 * The messages that multiplex a client's waits over one long poll. The member keeps the waits in a
 * session, so a message names only those that began or ended.
 *
 * Nothing is retransmitted. After any failure the client starts a new session and adds its waits again.
 */
import * as is from '../shape.ts';
import type { WireError } from './protocol.ts';

/** The most waits that one request adds, or removes. */
export const waitChangesMax = 500;

function changes<Value>(shape: is.Shape<Value>): is.Shape<readonly Value[]> {
  const isList = is.list(shape);
  return (value): value is Value[] => isList(value) && value.length <= waitChangesMax;
}

export const waitsShape = is.object({
  session: is.name,
  /** 0 opens the session. A request with a higher number makes the member respond to the previous one. */
  sequence: is.count,
  waitMs: is.duration,
  /** The id of each new wait, and what it waits for. */
  added: changes(is.tuple(is.count, (_value): _value is unknown => true)),
  removed: changes(is.count),
});

export type WaitsRequest = is.Infer<typeof waitsShape>;

export interface WaitsResponse<Position> {
  /**
   * The ids of the waits that ended. Each has one blob: its result, or an empty one if the client
   * must add the wait again.
   */
  readonly ended: readonly number[];
  readonly failed: readonly (readonly [id: number, error: WireError])[];
  /**
   * The revision or cluster time up to which the open waits had no result. It covers the waits
   * added by this request and earlier ones.
   */
  readonly position?: Position | undefined;
  /** The member does not have the session any more. */
  readonly isLost?: true | undefined;
}
