/**
 * The peer transport for Raft messages and RPCs. See links.ts for connection management.
 *
 * One link per peer multiplexes all groups. Nothing is buffered for a disconnected peer, because
 * Raft retransmits. A slow peer's queue is bounded and does not affect other peers.
 */
import { QuorateError } from '../../base/errors.ts';
import type { Features, Release } from '../../base/features.ts';
import type { MemberId } from '../../raft/entry.ts';
import type { Message } from '../../raft/message.ts';
import type { GroupId } from '../ids.ts';
import {
  CALL_BYTES,
  type CallResult,
  Calls,
  decodeCall,
  decodeResponse,
  encodeResponse,
  type OutgoingCall,
} from './calls.ts';
import type { Frame } from './frame.ts';
import type { PeerRecord } from './handshake.ts';
import type { Link, LinkId } from './link.ts';
import { type LinkOwner, Links, type LinksInit } from './links.ts';
import { MessageBatch, readMessages } from './message-batch.ts';
import { EntryBlocks } from './message-codec.ts';
import type { PeerEffect, PeerEvent } from './peer-event.ts';
import type { MessageHandler, PeerHandler, PeerStatus, RejectionOrigin } from './peer-handler.ts';
import { type PeerSettings, peerDefaults } from './peer-settings.ts';

export { type PeerHandler, type PeerSettings, type PeerStatus, peerDefaults };

/** The options of {@link Peers}. */
export interface PeersInit extends LinksInit {
  readonly handler: PeerHandler;
  /** Omitted by a non-member, which receives no Raft messages. */
  readonly messages?: MessageHandler;
}

export class Peers implements LinkOwner {
  readonly #settings: PeerSettings;
  readonly #handler: PeerHandler;
  readonly #taker: MessageHandler | undefined;
  readonly #links: Links;
  readonly #batches = new Map<MemberId, MessageBatch>();
  readonly #blocks = new EntryBlocks();
  readonly #calls = new Calls();
  /** Groups whose messages to a peer were dropped since the last tick. */
  #dropped = new Map<MemberId, Set<GroupId>>();
  /** Messages that exceeded the frame size limit since the last tick. */
  #tooLarge: { readonly peer: MemberId; readonly error: QuorateError }[] = [];

  constructor(init: PeersInit) {
    this.#settings = init.settings;
    this.#handler = init.handler;
    this.#taker = init.messages;
    this.#links = new Links(init, this);
    this.#links.handshake.acceptsUnknownMembers = init.handler.unknownMember !== undefined;
  }

  /** Updates the membership, and closes links to members that are no longer in it. */
  setPeers(records: ReadonlyMap<MemberId, PeerRecord>): void {
    this.#links.setPeers(records);
  }

  /** Makes a non-member reject all other clusters from now on; 0 accepts any. */
  expectCluster(clusterId: number): void {
    const { handshake } = this.#links;
    handshake.self = { ...handshake.self, clusterId };
  }

  /** Sets the features that a peer must support from now on to be accepted. */
  require(features: Features): void {
    this.#links.handshake.required = features;
  }

  /** Whether all of these members announced the release in their last handshake. */
  allKnow(members: readonly MemberId[], release: Release): boolean {
    return members.every((member) => this.#links.handshake.knows(member, release));
  }

  /** Whether one of these members did not announce the release in its last handshake. */
  anyLacks(members: readonly MemberId[], release: Release): boolean {
    return members.some((member) => this.#links.handshake.lacks(member, release));
  }

  /** Handles an event from the stream driver. */
  handle(event: PeerEvent): void {
    this.#links.handle(event);
  }

  /** Advances the clock. Call it several times per `pingAfterMs`. */
  tick(nowMs: number): void {
    this.#report();
    this.#calls.expire(nowMs);
    this.#links.tick(nowMs);
  }

  /**
   * Opens a calls-only link to any member at an address. Used by a process that wants to join.
   * @param name the expected member name, if known, because a certificate may carry that name
   */
  dialAddress(address: string, name?: string): LinkId {
    return this.#links.dial(0, address, name);
  }

  /** Dials a disconnected peer without waiting for the backoff. */
  redial(peer: MemberId): void {
    this.#links.redial(peer);
  }

  /** Closes a link that was dialed by its address. */
  closeLink(id: LinkId): void {
    const link = this.#links.get(id);
    if (link !== undefined)
      this.#links.end(
        link,
        new QuorateError('connection-lost', 'the connection was closed locally'),
      );
  }

  isLinkUp(id: LinkId): boolean {
    return this.#links.get(id)?.state === 'up';
  }

  /** Whether the peer has responded and agreed on TLS, but the handshake is not complete. */
  isLinkEncrypting(id: LinkId): boolean {
    const link = this.#links.get(id);
    return link?.state === 'greeting' && link.encryption !== 'off';
  }

  /** The member at the other end of a link dialed by address; undefined unless one is connected. */
  answering(id: LinkId): MemberId | undefined {
    const link = this.#links.get(id);
    return link?.state === 'up' && link.peer !== 0 ? link.peer : undefined;
  }

  /** How long since data was last received from a member, counted from startup at the earliest. */
  silentMs(peer: MemberId): number {
    if (peer === this.#links.self.member) return 0;
    const receivedMs = this.#links.of(peer)?.receivedMs ?? this.#links.reach(peer)?.receivedMs;
    return this.#links.nowMs - Math.max(receivedMs ?? 0, this.#links.sinceMs);
  }

  /** Identifies the process that is connected as this member; undefined if none is. */
  sessionOf(member: MemberId): number | undefined {
    const { self, handshake } = this.#links;
    return member === self.member ? handshake.session : this.#links.of(member)?.hello?.session;
  }

  get areAllUp(): boolean {
    return this.#links.areAllUp;
  }

  /** Whether a call in flight times out by that time. */
  hasDeadlineBy(timeMs: number): boolean {
    return this.#calls.hasDeadlineBy(timeMs);
  }

  isUp(peer: MemberId): boolean {
    return this.#links.of(peer) !== undefined;
  }

  /**
   * Queues a message for the end of the turn. It is dropped without a link or if the queue is full.
   */
  send(to: MemberId, group: GroupId, message: Message): void {
    const link = this.#links.of(to);
    const batch = this.#batches.get(to);
    if (link === undefined || batch === undefined) return;
    if (this.#isFull(link, batch)) {
      const expendable = message.type === 'heartbeat' || message.type === 'heartbeat-reply';
      if (!expendable) batch.dropHeartbeats();
      if (expendable || this.#isFull(link, batch)) {
        this.#drop(to, group);
        return;
      }
    }
    batch.add(group, message);
  }

  /**
   * Calls a peer. `done` is called once: synchronously if the request cannot be sent
   * (`unreachable`, `too-many-calls`, `message-too-large`), and otherwise with the response, the
   * peer's error, or `connection-lost` or `timeout` with `maybeApplied`.
   */
  call(to: MemberId, call: OutgoingCall, done: (result: CallResult) => void): void {
    const link = this.#links.of(to);
    if (link === undefined) {
      fail(done, new QuorateError('unreachable', `not connected to member ${to}`));
      return;
    }
    if (!this.#mayCall(link, call, done)) return;
    this.#sendCall(link, this.#calls.open(link.id, call, done));
  }

  /**
   * Sends a call on a link that was dialed by address, as soon as the link is up. If it never comes
   * up, the call fails with the cause, such as the peer's rejection.
   */
  callLink(linkId: LinkId, call: OutgoingCall, done: (result: CallResult) => void): void {
    const link = this.#links.get(linkId);
    if (link === undefined || link.state === 'closed') {
      fail(done, new QuorateError('unreachable', 'the peer connection is closed'));
      return;
    }
    if (!this.#mayCall(link, call, done)) return;
    if (link.state !== 'up') this.#calls.wait(link.id, call, done);
    else this.#sendCall(link, this.#calls.open(link.id, call, done));
  }

  /** Closes all links after sending their queued data, and stops dialing. */
  close(): void {
    this.#links.close();
  }

  /** Whether data will be sent to the peer at the end of this turn. */
  isSpokenTo(peer: MemberId): boolean {
    const link = this.#links.of(peer);
    if (link === undefined) return false;
    return link.outbox.bytes > 0 || (this.#batches.get(peer)?.size ?? 0) > 0;
  }

  /** Returns this turn's effects, with one write per link. */
  flush(): readonly PeerEffect[] {
    for (const [peer, batch] of this.#batches) {
      if (batch.size === 0) continue;
      const link = this.#links.of(peer);
      if (link !== undefined && !link.blocked) this.#flushBatch(link);
    }
    this.#blocks.forget();
    return this.#links.flush();
  }

  /** The members to which there is a link. */
  connected(): readonly MemberId[] {
    return this.#links.peers.filter((peer) => this.#links.of(peer) !== undefined);
  }

  /** The connection status of each peer. */
  status(): readonly PeerStatus[] {
    return this.#links.peers.map((peer) => this.#of(peer));
  }

  #of(peer: MemberId): PeerStatus {
    const link = this.#links.of(peer);
    const reach = this.#links.reach(peer);
    return {
      peer,
      connected: link !== undefined,
      sinceMs: link?.upMs,
      receivedMs: link?.receivedMs,
      roundTripMs: link?.roundTripMs,
      bytesIn: (link?.bytesIn ?? 0) + (reach?.bytesIn ?? 0),
      bytesOut: (link?.bytesOut ?? 0) + (reach?.bytesOut ?? 0),
      queueBytes: (link?.outbox.bytes ?? 0) + (this.#batches.get(peer)?.bytes ?? 0),
      lastError: reach?.lastError,
    };
  }

  // The LinkOwner callbacks, called only by Links.

  linkUp(link: Link): void {
    for (const call of this.#calls.linkUp(link.id)) this.#sendCall(link, call);
  }

  linkEnded(link: Link, fault: QuorateError): void {
    this.#calls.linkClosed(link.id, fault);
  }

  isDrained(link: Link): boolean {
    return link.callsIn === 0 && !this.#calls.waitOn(link.id);
  }

  peerUp(peer: MemberId): void {
    this.#batches.set(peer, new MessageBatch());
    this.#handler.peerUp(peer);
  }

  peerDown(peer: MemberId): void {
    this.#batches.delete(peer);
    this.#handler.peerDown(peer);
  }

  linkBroke(peer: MemberId, error: QuorateError): void {
    this.#handler.linkBroke?.(peer, error);
  }

  unknownMember(link: Link): void {
    this.#handler.unknownMember?.(link.id, () => this.#links.rejectUnverified(link));
  }

  refused(peer: MemberId, error: QuorateError, origin: RejectionOrigin): void {
    this.#handler.refused(peer, error, origin);
  }

  frame(link: Link, frame: Frame): void {
    if (frame.type === 'messages') this.#messages(link, frame);
    else if (frame.type === 'call') this.#called(link, frame);
    else if (frame.type === 'answer') this.#calls.answered(link.id, decodeResponse(frame));
    else throw new QuorateError('malformed-message', `unexpected ${frame.type} frame from a peer`);
  }

  #isUnverified(link: Link): boolean {
    return !link.carriesMessages && (link.isUnverified || this.#links.claims.has(link));
  }

  #messages(link: Link, frame: Frame): void {
    // Drop Raft messages from a peer not yet confirmed as a member. Raft retransmits them.
    if (this.#isUnverified(link)) return;
    if (!link.carriesMessages) {
      throw new QuorateError('malformed-message', 'received Raft messages on a client connection');
    }
    const { peer } = link;
    readMessages(frame, { from: peer, to: this.#links.self.member }, (group, message) => {
      // An earlier message may have revealed that the sender is no longer a member.
      if (link.state === 'up') this.#taker?.message(peer, group, message);
    });
  }

  #called(link: Link, frame: Frame): void {
    const { id, kind, payload } = decodeCall(frame);
    const { callsInMax, guestCallsInMax } = this.#settings;
    link.calledMs = this.#links.nowMs;
    link.callsIn++;
    let answered = false;
    const answer = (result: CallResult): void => {
      if (answered) return;
      answered = true;
      link.callsIn--;
      if (link.state === 'up') this.#links.attempt(link, () => this.#respond(link, id, result));
    };
    if (link.callsIn > (link.callsOnly ? guestCallsInMax : callsInMax)) {
      fail(
        answer,
        new QuorateError('too-many-calls', 'too many concurrent requests from this peer'),
      );
      return;
    }
    if (this.#isUnverified(link)) {
      fail(
        answer,
        new QuorateError('unreachable', "this member is still verifying the peer's identity"),
      );
      return;
    }
    const { peer: from, certifiedNames } = link;
    this.#handler.call({ from, kind, payload, reader: link.reader, certifiedNames }, answer);
  }

  #respond(link: Link, id: number, result: CallResult): void {
    const { frameBytesMax, queueBytesMax } = this.#settings;
    if (result.ok && result.value.length + CALL_BYTES > frameBytesMax) {
      // Only the response is too large: the request itself has been carried out.
      this.#respond(link, id, { ok: false, error: tooLarge(result.value.length, true) });
      return;
    }
    this.#keepOrder(link);
    const { meta, bulk } = encodeResponse(id, result);
    link.outbox.frame('answer', meta, [bulk]);
    if (link.outbox.bytes <= queueBytesMax) return;
    throw new QuorateError('send-buffer-full', 'the peer is not reading its responses');
  }

  #mayCall(link: Link, { payload }: OutgoingCall, done: (result: CallResult) => void): boolean {
    const { callsMax, frameBytesMax, queueBytesMax } = this.#settings;
    const { length } = payload;
    if (length + CALL_BYTES > frameBytesMax) {
      fail(done, tooLarge(length));
      return false;
    }
    const isFull = link.outbox.bytes > 0 && link.outbox.bytes + length > queueBytesMax;
    if (!isFull && this.#calls.size < callsMax) return true;
    fail(done, new QuorateError('too-many-calls', 'too many peer requests are pending'));
    return false;
  }

  #sendCall(link: Link, { meta, bulk }: { meta: Uint8Array; bulk: Uint8Array }): void {
    this.#keepOrder(link);
    link.outbox.frame('call', meta, [bulk]);
  }

  /** Flushes queued Raft messages, so that they arrive before a later request or response. */
  #keepOrder(link: Link): void {
    if (this.#links.of(link.peer) === link) this.#flushBatch(link);
  }

  #flushBatch(link: Link): void {
    const { peer } = link;
    const batch = this.#batches.get(peer);
    if (batch === undefined || batch.size === 0) return;
    const left = batch.flush(link.outbox, this.#blocks, this.#settings.frameBytesMax);
    for (const { group, bytes } of left) {
      this.#drop(peer, group);
      this.#tooLarge.push({ peer, error: tooLarge(bytes) });
    }
  }

  #isFull(link: Link, batch: MessageBatch): boolean {
    const { queueBytesMax, queueMessagesMax } = this.#settings;
    return batch.bytes + link.outbox.bytes >= queueBytesMax || batch.size >= queueMessagesMax;
  }

  #drop(peer: MemberId, group: GroupId): void {
    const groups = this.#dropped.get(peer);
    if (groups === undefined) this.#dropped.set(peer, new Set([group]));
    else groups.add(group);
  }

  /** Reports dropped messages on the next tick, to avoid re-entering the engine during a send. */
  #report(): void {
    const dropped = this.#dropped;
    const tooLarge = this.#tooLarge;
    if (dropped.size > 0) this.#dropped = new Map();
    if (tooLarge.length > 0) this.#tooLarge = [];
    for (const { peer, error } of tooLarge) {
      const origin = { by: 'self', proven: true, dialed: false, address: '' } as const;
      this.#handler.refused(peer, error, origin);
    }
    for (const [peer, groups] of dropped) this.#handler.dropped(peer, groups);
  }
}

function tooLarge(bytes: number, maybeApplied = false): QuorateError {
  const message = `a message of ${bytes} bytes exceeds the peer frame size limit`;
  return new QuorateError('message-too-large', message, { maybeApplied, details: { bytes } });
}

function fail(done: (result: CallResult) => void, error: QuorateError): void {
  done({ ok: false, error });
}
