/** One watch: which events it wants, and how far it has got. */
import { assert } from '../../base/assert.ts';
import { type KeyInterval, keyInterval } from '../../mvcc/key-intervals.ts';
import type { KeyEvent } from '../../mvcc/request.ts';
import type { Caller, WatchCreateRequest } from '../api.ts';

const nothing = new Uint8Array();

export class Watch {
  readonly id: bigint;
  readonly request: WatchCreateRequest;
  readonly interval: KeyInterval;
  /** Whether it watches one key. */
  readonly single: boolean;
  /**
   * The first revision not yet delivered. All matching events below it were sent. It only grows.
   */
  nextRevision: number;
  /** Whether it is catching up from history, instead of receiving events as they are applied. */
  behind = false;
  /** Whether it has received events since the last periodic progress notification. */
  active = false;
  /** Whose read permission keeps it alive. */
  caller: Caller | undefined;

  private constructor(
    id: bigint,
    request: WatchCreateRequest,
    { interval, nextRevision }: { readonly interval: KeyInterval; readonly nextRevision: number },
  ) {
    this.id = id;
    this.request = request;
    this.interval = interval;
    this.single = request.rangeEnd.length === 0;
    this.nextRevision = nextRevision;
  }

  /** The range must not be empty. */
  static from(id: bigint, request: WatchCreateRequest, currentRevision: number): Watch {
    const key = request.key.length === 0 ? Uint8Array.of(0) : request.key;
    const interval = keyInterval(key, request.rangeEnd);
    assert(interval !== undefined, 'a watch must have a non-empty key range');
    const { startRevision } = request;
    const nextRevision = startRevision === 0 ? currentRevision + 1 : startRevision;
    return new Watch(id, { ...request, key }, { interval, nextRevision });
  }

  /** Whether the event passes this watch's type filters and is at or after its next revision. */
  wants({ type, kv }: KeyEvent): boolean {
    if (kv.modRevision < this.nextRevision) return false;
    return type === 'put' ? !this.request.noPut : !this.request.noDelete;
  }

  /** The event as it is sent to this watch. */
  view(event: KeyEvent): KeyEvent {
    return viewOf(event, this.request.prevKv);
  }
}

/** Copies an event, with `prevKv` only if requested, because reading it costs a store lookup. */
export function viewOf(event: KeyEvent, prevKv: boolean): KeyEvent {
  const { type, kv } = event;
  return { type, kv, prevKv: prevKv ? event.prevKv : undefined };
}

/** Estimates an event's encoded size, for splitting responses. */
export function eventBytes({ kv, prevKv }: KeyEvent): number {
  const previous = prevKv === undefined ? 0 : prevKv.key.length + prevKv.value.length + 40;
  return kv.key.length + (kv.value ?? nothing).length + previous + 48;
}
