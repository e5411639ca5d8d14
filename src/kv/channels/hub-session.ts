/** What the hub holds for one store, and the form in which a leader passes that to the next. */
import { ByteReader, ByteWriter } from '../../base/binary.ts';
import type { Cancel } from '../../ports/callbacks.ts';
import type { CallOptions } from '../api.ts';
import { EntryQueue } from './entry-queue.ts';
import {
  decodePacket,
  type Entry,
  encodePacket,
  entryKinds,
  marker,
  type Packet,
  sizeOf,
} from './protocol.ts';

export type Caller = CallOptions['caller'];

export class Session {
  readonly id: string;
  /** Only this user may use it. */
  readonly user: string | undefined;
  readonly channels = new Set<string>();
  readonly queue = new EntryQueue();
  /** The caller of its last request. */
  caller: Caller;
  sequence = 0;
  /** The indexes of the last batch's denied entries, for a repeated send. */
  denied: readonly number[] = [];
  pages = 0;
  /** Until the next poll acknowledges it. */
  lastPage: Pick<Packet, 'count' | 'entries'> | undefined;
  dropped = 0;
  respond: ((response: Uint8Array) => void) | undefined;
  /** Returns the last page's share of the bytes in flight. */
  acknowledge: (() => void) | undefined;
  cancelExpiry: Cancel | undefined;

  constructor(id: string, user: string | undefined) {
    this.id = id;
    this.user = user;
  }

  get lastPageBytes(): number {
    return this.lastPage?.entries.reduce((sum, entry) => sum + sizeOf(entry), 0) ?? 0;
  }

  get bytes(): number {
    return this.queue.bytes + this.lastPageBytes;
  }
}

/** A session is a `state` record, followed by packets of the other kinds. */
const recordKinds = { state: 0, channels: 1, lastPage: 2, queued: 3 } as const;

/** Splits a session into records of at most one page. This empties its queue. */
export function* recordsOf(session: Session): Generator<Uint8Array, void> {
  const { id, user, sequence, pages, dropped, denied, lastPage, queue } = session;
  const state = new ByteWriter(128)
    .byte(recordKinds.state)
    .text(id)
    .text(user ?? '');
  for (const number of [sequence, pages, dropped, denied.length, ...denied]) state.number(number);
  yield state.finish();
  const channels = new EntryQueue();
  for (const channel of session.channels) channels.push(marker(entryKinds.subscribe, channel));
  const packet = (type: number, entries: readonly Entry[], count = 0) =>
    encodePacket({ type, session: id, count, entries });
  while (!channels.isEmpty) yield packet(recordKinds.channels, channels.take());
  if (lastPage) yield packet(recordKinds.lastPage, lastPage.entries, lastPage.count);
  while (!queue.isEmpty) yield packet(recordKinds.queued, queue.take());
}

/** Adds one record to the sessions that are arriving. @throws QuorateError `malformed-message` */
export function addRecord(sessions: Map<string, Session>, record: Uint8Array): void {
  if (record[0] === recordKinds.state) {
    const reader = new ByteReader(record.subarray(1));
    const session = new Session(reader.text(), reader.text() || undefined);
    session.sequence = reader.number();
    session.pages = reader.number();
    session.dropped = reader.number();
    session.denied = reader.list(1, () => reader.number());
    sessions.set(session.id, session);
    return;
  }
  const { type, session: id, count, entries } = decodePacket(record);
  const session = sessions.get(id)!;
  if (type === recordKinds.lastPage) session.lastPage = { count, entries };
  else if (type === recordKinds.queued) for (const entry of entries) session.queue.push(entry);
  else for (const { channel } of entries) session.channels.add(channel);
}
