/**
 * Encodes watch responses. Watchers of one key receive the same events and header, so both are
 * encoded only once.
 */
import type { Kv, WatchResponse } from '../../kv/api.ts';
import type { KeyEvent } from '../../mvcc/request.ts';
import { cancelReason } from '../errors.ts';
import type * as pb from '../proto/gen/etcdserverpb/rpc_pb.ts';
import type * as mvccpb from '../proto/gen/mvccpb/kv_pb.ts';
import { type EncodableWatchResponse, encodeEvents } from './encode.ts';
import { eventOf, headerOf } from './responses.ts';

const none: readonly KeyEvent[] = [];

/** A watch response whose event objects are created lazily. */
class WatchAnswer implements EncodableWatchResponse {
  readonly $typeName = 'etcdserverpb.WatchResponse';
  readonly header: pb.ResponseHeader;
  readonly watchId: bigint;
  readonly created: boolean;
  readonly canceled: boolean;
  readonly compactRevision: bigint;
  readonly cancelReason: string;
  readonly fragment: boolean;
  readonly encodedEvents: Uint8Array;
  readonly #events: readonly KeyEvent[];

  constructor(response: WatchResponse, header: pb.ResponseHeader, encodedEvents: Uint8Array) {
    this.header = header;
    this.watchId = response.watchId;
    this.created = response.created;
    this.canceled = response.canceled;
    this.compactRevision = response.compactRevision === 0 ? 0n : BigInt(response.compactRevision);
    const { cancelReason: reason } = response;
    this.cancelReason = reason === undefined ? '' : cancelReason(reason);
    this.fragment = response.fragment;
    this.encodedEvents = encodedEvents;
    this.#events = response.events;
  }

  get events(): mvccpb.Event[] {
    return this.#events.map(eventOf);
  }
}

/** Builds watch responses, caching what consecutive ones share. */
export class WatchAnswers {
  readonly #kv: Pick<Kv, 'header'>;
  #header: pb.ResponseHeader | undefined;
  #revision = 0;
  #term = 0;
  #events = none;
  #encoded = encodeEvents([]);

  constructor(kv: Pick<Kv, 'header'>) {
    this.#kv = kv;
  }

  /** Converts one response to its protobuf message. */
  of(response: WatchResponse): pb.WatchResponse {
    return new WatchAnswer(response, this.#headerOf(response), this.#eventsOf(response));
  }

  #headerOf({ revision }: WatchResponse): pb.ResponseHeader {
    const fields = this.#kv.header();
    if (
      this.#header === undefined ||
      this.#revision !== revision ||
      this.#term !== fields.raftTerm ||
      this.#header.memberId !== fields.memberId ||
      this.#header.clusterId !== fields.clusterId
    ) {
      this.#revision = revision;
      this.#term = fields.raftTerm;
      // Report the revision that the watch has reached, even if it is 0, not the member's current
      // one.
      this.#header = { ...headerOf(fields), revision: BigInt(revision) };
    }
    return this.#header;
  }

  #eventsOf({ events }: WatchResponse): Uint8Array {
    if (events !== this.#events) {
      this.#events = events;
      this.#encoded = encodeEvents(events.map(eventOf));
    }
    return this.#encoded;
  }
}
