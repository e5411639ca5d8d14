/**
 * Manages peer links: dialing, accepting, handshakes, keepalives and closing. The owner handles the
 * payloads.
 *
 * Length: the lifecycle of a link, which is easier to follow in one piece.
 */

import { QuorateError } from '../../base/errors.ts';
import type { Random } from '../../ports/random.ts';
import type { MemberId } from '../../raft/entry.ts';
import type { Frame } from './frame.ts';
import { Handshake, type PeerRecord, type Self } from './handshake.ts';
import { type Hello, magic } from './hello.ts';
import { IdentityClaims } from './identity-claims.ts';
import { Link, type LinkId } from './link.ts';
import type {
  LinkAccepted,
  LinkConnected,
  LinkReceived,
  PeerEffect,
  PeerEvent,
} from './peer-event.ts';
import type { RejectionOrigin } from './peer-handler.ts';
import { PeerLinks } from './peer-links.ts';
import type { PeerSettings } from './peer-settings.ts';
import { Reach } from './reach.ts';

/** The callbacks from {@link Links} to its owner. */
export interface LinkOwner {
  /** A link to a member or a client completed its handshake. */
  linkUp(link: Link): void;
  /** A frame other than a ping, pong or rejection arrived on an established link. */
  frame(link: Link, frame: Frame): void;
  /** A link was closed. */
  linkEnded(link: Link, fault: QuorateError): void;
  /** Whether a link has no pending calls. */
  isDrained(link: Link): boolean;
  peerUp(peer: MemberId): void;
  peerDown(peer: MemberId): void;
  /** See `PeerHandler.linkBroke`. */
  linkBroke(peer: MemberId, error: QuorateError): void;
  /** A member that joined while this one was offline has connected. */
  unknownMember(link: Link): void;
  refused(peer: MemberId, error: QuorateError, origin: RejectionOrigin): void;
}

export interface LinksInit {
  readonly self: Self;
  readonly settings: PeerSettings;
  readonly random: Random;
  /** The current time, on the same clock as the ticks. */
  readonly nowMs?: number | undefined;
}

export class Links {
  nowMs: number;
  /** When this object was created. */
  readonly sinceMs: number;
  readonly self: Self;
  readonly #owner: LinkOwner;
  readonly #settings: PeerSettings;
  readonly #random: Random;
  readonly handshake: Handshake;
  readonly claims = new IdentityClaims();
  readonly #links = new Map<LinkId, Link>();
  /** Links that were restarted, by their current stream. */
  readonly #restarted = new Map<LinkId, Link>();
  readonly #peerLinks = new PeerLinks();
  readonly #reach = new Map<MemberId, Reach>();
  #records: ReadonlyMap<MemberId, PeerRecord> = new Map();
  #peers: readonly MemberId[] = [];
  #effects: PeerEffect[] = [];
  #nextLink: LinkId;
  #closing = false;

  constructor(init: LinksInit, owner: LinkOwner) {
    this.nowMs = init.nowMs ?? 0;
    this.sinceMs = this.nowMs;
    this.self = init.self;
    this.#owner = owner;
    this.#settings = init.settings;
    this.#random = init.random;
    this.handshake = new Handshake(init.self, init.random);
    // Dialed links get odd ids, from a random start: an earlier instance's may still be closing.
    this.#nextLink = 2 * init.random.uint32() + 1;
  }

  /** The link in use for a peer. */
  of(peer: MemberId): Link | undefined {
    return this.#peerLinks.pairs.get(peer)?.inUse;
  }

  get(id: LinkId): Link | undefined {
    return this.#links.get(id);
  }

  /** A peer's reconnect state. It exists from the first tick that considers dialing the peer. */
  reach(peer: MemberId): Reach | undefined {
    return this.#reach.get(peer);
  }

  /** The other members. Removed ones stay in the records permanently, only to be rejected. */
  get peers(): readonly MemberId[] {
    return this.#peers;
  }

  get areAllUp(): boolean {
    return this.peers.every((peer) => this.of(peer) !== undefined);
  }

  /** Updates the membership, and closes links to members that are no longer in it. */
  setPeers(records: ReadonlyMap<MemberId, PeerRecord>): void {
    const before = this.#records;
    this.#records = records;
    this.#peers = [...records]
      .filter(([peer, { removed }]) => !removed && peer !== this.self.member)
      .map(([peer]) => peer);
    this.handshake.setPeers(records);
    for (const link of this.#links.values()) {
      if (link.state === 'closed' || link.peer === 0 || link.byAddress) continue;
      if (!link.isUnverified) this.attempt(link, () => this.#checkStill(link));
      else if (records.has(link.peer)) this.attempt(link, () => this.#promote(link));
    }
    for (const [peer, reach] of this.#reach) {
      const record = records.get(peer);
      const known = before.get(peer);
      const hasMoved = record?.address !== known?.address || record?.hint !== known?.hint;
      if (record === undefined) this.#reach.delete(peer);
      // The error's stack trace keeps the closed link and its buffers in memory.
      else if (record.removed) reach.lastError = undefined;
      else if (hasMoved) reach.hopeful(this.nowMs);
    }
  }

  /** Handles an event from the stream driver. */
  handle(event: PeerEvent): void {
    if (event.type === 'link-accepted') {
      this.#accepted(event);
      return;
    }
    const link = this.#links.get(event.link) ?? this.#restarted.get(event.link);
    if (link?.stream !== event.link) return;
    if (link.state === 'closed' && event.type !== 'link-closed') return;
    if (event.type === 'link-connected') this.#connected(link, event);
    else if (event.type === 'link-encrypted') this.#encrypted(link, event.fingerprint);
    else if (event.type === 'link-received') this.#received(link, event);
    else if (event.type === 'link-blocked') link.blocked = event.blocked;
    else this.#closed(link, event.error);
    this.#decideClaims();
  }

  /** Advances the clock: runs keepalives and timeouts, and dials peers that are due. */
  tick(nowMs: number): void {
    const passedMs = nowMs - this.nowMs;
    this.nowMs = nowMs;
    // This process could not receive while it was stalled, so do not count that as peer silence.
    if (passedMs > this.#settings.pingAfterMs) {
      for (const link of this.#links.values()) {
        link.receivedMs += passedMs;
        link.openedMs += passedMs;
      }
    }
    for (const link of this.#links.values()) this.#keepAlive(link);
    this.#closeSpares();
    this.#decideClaims();
    if (this.#closing) return;
    for (const peer of this.#peers) this.#dialIfDue(peer, this.#records.get(peer)!);
  }

  /** Closes all links after sending their queued data, and rejects new ones. */
  close(): void {
    this.#closing = true;
    for (const link of this.#links.values()) this.end(link, lost('this member is closing'));
  }

  /** Returns the accumulated effects, with one write per link. */
  flush(): readonly PeerEffect[] {
    for (const link of this.#links.values()) {
      const isClosed = link.state === 'closed';
      const waits = link.state === 'dialing' || (link.blocked && !isClosed);
      if (link.outbox.bytes > 0 && !waits) {
        link.bytesOut += link.outbox.bytes;
        const buffers = link.outbox.take();
        this.#effects.push({ type: 'write', link: link.stream, buffers });
      }
      if (link.encryption === 'due' && !isClosed) {
        link.encryption = 'starting';
        const side = link.dialed ? 'client' : 'server';
        this.#effects.push({ type: 'encrypt', link: link.stream, side });
      }
      if (!isClosed) continue;
      this.#effects.push({ type: 'close', link: link.stream });
      this.#restarted.delete(link.stream);
      this.#links.delete(link.id);
    }
    const effects = this.#effects;
    this.#effects = [];
    return effects;
  }

  #accepted({
    link: id,
    certifiedNames,
    canEncrypt = false,
    host: address = '',
  }: LinkAccepted): void {
    const link = new Link({ id, dialed: false, peer: 0, address, nowMs: this.nowMs });
    link.certifiedNames = certifiedNames;
    link.canEncrypt = canEncrypt;
    const unidentified = this.#count(({ dialed, state }) => !dialed && state === 'greeting');
    this.#links.set(id, link);
    if (this.#closing) this.end(link, lost('this member is closing'));
    else if (unidentified >= this.#settings.strangersMax) {
      this.end(
        link,
        new QuorateError(
          'too-many-connections',
          `too many connections are waiting for a handshake (${unidentified})`,
        ),
      );
    }
  }

  #count(which: (link: Link) => boolean): number {
    let count = 0;
    for (const link of this.#links.values()) if (which(link)) count++;
    return count;
  }

  #dialIfDue(peer: MemberId, { address, hint }: PeerRecord): void {
    const reach = this.#reachOf(peer);
    if (this.nowMs < reach.nextDialMs || this.#hasLink(peer)) return;
    this.dial(peer, reach.choose(address, hint));
  }

  /** Dials a peer without waiting for the backoff, unless a link is open or opening. */
  redial(peer: MemberId): void {
    const record = this.#records.get(peer);
    if (record === undefined || record.removed || this.#closing || this.#hasLink(peer)) return;
    this.dial(peer, record.address);
  }

  #hasLink(peer: MemberId): boolean {
    for (const link of this.#links.values()) {
      const other = link.hello?.member ?? link.peer;
      if (other === peer && link.state !== 'closed' && !link.callsOnly) return true;
    }
    return false;
  }

  #reachOf(peer: MemberId): Reach {
    const known = this.#reach.get(peer);
    if (known !== undefined) return known;
    // If both sides dial, the lower member id's link is kept, so the higher id waits to dial.
    const patient = this.self.member > peer;
    const made = new Reach(this.nowMs, patient, this.#settings);
    this.#reach.set(peer, made);
    return made;
  }

  /** @param peer 0 for any member. */
  dial(peer: MemberId, address: string, name = this.#records.get(peer)?.name): LinkId {
    const { nowMs } = this;
    const link = new Link({ id: this.#nextLink, dialed: true, peer, address, nowMs });
    this.#nextLink += 2;
    link.dialedName = name;
    this.#links.set(link.id, link);
    this.#dial(link);
    return link.id;
  }

  #dial({ stream, address, peer, dialedName: name }: Link): void {
    const hasSecret = this.self.mac !== undefined;
    this.#effects.push({ type: 'dial', link: stream, address, peer, name, hasSecret });
  }

  #connected(link: Link, { certifiedNames, canEncrypt = false }: LinkConnected): void {
    if (link.state !== 'dialing') return;
    link.state = 'greeting';
    link.certifiedNames = certifiedNames;
    link.canEncrypt = canEncrypt;
    link.receivedMs = this.nowMs;
    link.outbox.raw(magic);
    link.outbox.frame('hello', this.handshake.greet(link));
  }

  #encrypted(link: Link, fingerprint: string): void {
    const welcome = link.heldWelcome;
    link.heldWelcome = undefined;
    link.encryption = 'on';
    link.fingerprint = fingerprint;
    if (welcome !== undefined) this.attempt(link, () => this.#greeting(link, welcome));
  }

  #received(link: Link, { bytes, isBorrowed }: LinkReceived): void {
    link.receivedMs = this.nowMs;
    link.bytesIn += bytes.length;
    this.attempt(link, () => {
      if (link.isSwitching) throw plainAfterHello();
      const own = link.preamble === magic ? bytes : this.handshake.strip(link, bytes);
      if (own === 'foreign') {
        this.#links.delete(link.id);
        this.#effects.push({ type: 'hand-over', link: link.id, bytes: link.preamble });
        return;
      }
      link.reader.push(own, isBorrowed);
      for (let next = link.reader.next(); next !== undefined; next = link.reader.next()) {
        if (link.state === 'greeting') this.#greeting(link, next);
        else this.#frame(link, next);
        if (isClosed(link)) return;
        if (link.isSwitching && link.reader.pendingBytes > 0) throw plainAfterHello();
      }
    });
  }

  /** Runs `action`. If it throws a QuorateError, rejects the link with that error. */
  attempt(link: Link, action: () => void): void {
    try {
      action();
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
      this.#reject(link, error);
    }
  }

  #greeting(link: Link, frame: Frame): void {
    if (frame.type === 'refusal') {
      this.#onRejection(link, frame);
      return;
    }
    const encrypts = this.handshake.startsEncryption(link, frame);
    if (encrypts && link.dialed) {
      // The listener has switched, so it could read neither a proof nor a rejection before this side has.
      link.heldWelcome = { ...frame, meta: frame.meta.slice() };
      link.encryption = 'due';
      return;
    }
    const { reply, bytes, met } = this.handshake.receive(link, frame);
    if (encrypts) link.encryption = 'due';
    if (reply !== undefined) link.outbox.frame(reply, bytes);
    if (met !== undefined) this.#up(link, met);
  }

  #up(link: Link, { member }: Hello): void {
    const { frameBytesMax, guestsMax } = this.#settings;
    const clients = this.#count((each) => !each.dialed && each.state === 'up' && each.callsOnly);
    link.peer = member;
    link.state = 'up';
    link.upMs = this.nowMs;
    link.calledMs = this.nowMs;
    link.reader.bytesMax = frameBytesMax;
    if (link.callsOnly && !link.dialed && clients >= guestsMax) {
      throw new QuorateError('too-many-connections', `too many client connections (${clients})`);
    }
    if (!link.callsOnly) this.#use(link);
    this.#noteFeatures(member);
    this.#owner.linkUp(link);
    if (link.isUnverified && !link.dialed) this.#owner.unknownMember(link);
  }

  /** Promotes the link of a previously unknown member that is now in the membership. */
  #promote(link: Link): void {
    this.handshake.meet(link, link.hello!);
    this.#use(link);
  }

  /** Rejects the link if its peer has still not been confirmed as a member. */
  rejectUnverified(link: Link): void {
    if (link.isUnverified) this.#reject(link, unknown(link.peer));
  }

  /**
   * Take a member's features from its established link, not from the handshake of a possible copy.
   */
  #noteFeatures(peer: MemberId): void {
    const hello = this.of(peer)?.hello;
    if (hello !== undefined) this.handshake.noteFeatures(hello);
  }

  #decideClaims(): void {
    if (this.claims.size === 0) return;
    for (const { link, isDuplicate } of this.claims.decided()) {
      if (isDuplicate) this.#reject(link, duplicate(link.peer, this.#records.get(link.peer)));
      else this.attempt(link, () => this.#use(link));
      this.#noteFeatures(link.peer);
    }
  }

  #use(link: Link): void {
    const established = this.of(link.peer);
    if (established !== undefined && established.hello!.session !== link.hello!.session) {
      if (this.claims.size >= this.#settings.strangersMax) {
        throw new QuorateError(
          'too-many-connections',
          'too many connections are waiting for an identity check',
        );
      }
      this.#ping(established);
      this.claims.add(link, established);
      return;
    }
    link.carriesMessages = true;
    const { nowMs, self } = this;
    for (const dead of this.#peerLinks.outlived(link))
      this.end(dead, lost('the connection was replaced by a newer one'));
    if (this.#peerLinks.add(link, { self: self.member, nowMs })) this.#owner.peerUp(link.peer);
    else this.#ping(this.of(link.peer)!);
  }

  #checkStill({ peer, hello }: Link): void {
    const known = this.#records.get(peer);
    if (known === undefined) throw unknown(peer);
    if (known.removed) {
      throw new QuorateError('removed-member', `member ${peer} is no longer part of the cluster`);
    }
    if (hello !== undefined) this.handshake.checkKnown(hello);
  }

  #frame(link: Link, frame: Frame): void {
    switch (frame.type) {
      case 'ping':
        link.outbox.frame('pong', nothing);
        return;
      case 'pong':
        link.pongsReceived++;
        if (link.pingedMs === undefined) return;
        link.roundTripMs = this.nowMs - link.pingedMs;
        link.pingedMs = undefined;
        return;
      case 'refusal':
        this.#onRejection(link, frame);
        return;
      default:
        this.#owner.frame(link, frame);
    }
  }

  #keepAlive(link: Link): void {
    const { pingAfterMs, silenceMsMax, handshakeMsMax, guestIdleMsMax } = this.#settings;
    if (link.state === 'closed') return;
    if (link.state !== 'up') {
      if (this.nowMs - link.openedMs < handshakeMsMax) return;
      this.#reject(link, new QuorateError('timeout', 'the peer handshake timed out'));
      return;
    }
    const silentMs = this.nowMs - link.receivedMs;
    if (silentMs >= silenceMsMax) this.#reject(link, lost('the peer stopped responding'));
    else if (silentMs >= pingAfterMs && link.pingedMs === undefined) this.#ping(link);
    if (link.dialed || !link.callsOnly || link.callsIn > 0) return;
    if (this.nowMs - link.calledMs >= guestIdleMsMax)
      this.end(link, lost('the connection was closed because it was idle'));
  }

  #ping(link: Link): void {
    link.pingedMs = this.nowMs;
    link.pingsSent++;
    link.outbox.frame('ping', nothing);
  }

  #closeSpares(): void {
    const { pingAfterMs, silenceMsMax, handshakeMsMax } = this.#settings;
    const timeouts = {
      trialMs: Math.min(2 * pingAfterMs, silenceMsMax),
      graceMs: pingAfterMs,
      spareMsMax: 2 * handshakeMsMax,
    };
    const isDrained = (link: Link): boolean => this.#owner.isDrained(link);
    for (const link of this.#peerLinks.toClose(this.nowMs, timeouts, isDrained)) {
      this.end(link, lost('another connection to this member is in use'));
    }
  }

  /** Closes a link with an error, which is sent to the peer if it is connected. */
  #reject(link: Link, error: QuorateError): void {
    if (link.state === 'closed') return;
    if (link.state !== 'dialing' && !link.isSwitching) {
      link.outbox.frame('refusal', this.handshake.encodeRefusal(link, error));
    }
    this.#onRejected(link, error, { by: 'self', proven: true });
  }

  /** Handles a rejection from the peer. */
  #onRejection(link: Link, { meta }: Frame): void {
    const { error, proven } = this.handshake.decodeRefusal(link, meta);
    if (this.handshake.hasAnotherSecret(link, error)) this.#restart(link);
    else this.#onRejected(link, error, { by: 'peer', proven });
  }

  /**
   * Redials with the next secret. The owner sees a single attempt, whose calls wait until a secret
   * is accepted or none is left.
   */
  #restart(link: Link): void {
    this.#effects.push({ type: 'close', link: link.stream });
    this.#restarted.delete(link.stream);
    link.restart(this.#nextLink, this.nowMs);
    this.#nextLink += 2;
    this.#restarted.set(link.stream, link);
    this.#dial(link);
  }

  #onRejected(link: Link, error: QuorateError, by: Pick<RejectionOrigin, 'by' | 'proven'>): void {
    const { dialed, address } = link;
    const peer = link.peer === 0 ? (link.hello?.member ?? 0) : link.peer;
    this.end(link, error);
    this.#owner.refused(peer, error, { ...by, dialed, address });
  }

  #closed(link: Link, error: QuorateError | null): void {
    const { peer, state, address } = link;
    this.end(link, error ?? lost('the peer closed the connection'));
    this.#links.delete(link.id);
    this.#restarted.delete(link.stream);
    if (state === 'closed' || link.callsOnly || this.of(peer) !== undefined) return;
    // An alternative address (hint) may be outdated, so a failure there says nothing about the
    // peer.
    if (state === 'dialing' && address !== this.#records.get(peer)?.address) return;
    this.#owner.linkBroke(peer, link.fault!);
  }

  /** Closes a link after sending its queued data. */
  end(link: Link, fault: QuorateError): void {
    if (link.state === 'closed') return;
    const { state } = link;
    link.state = 'closed';
    link.fault = fault;
    const isOfPeer = link.peer !== 0 && !link.callsOnly;
    const left = isOfPeer ? this.#peerLinks.remove(link) : 'unused';
    if (isOfPeer) this.#account(link, state === 'up' ? left === 'down' : true);
    this.#owner.linkEnded(link, fault);
    if (left === 'unused') return;
    this.#owner.peerDown(link.peer);
    if (left === 'replaced') this.#owner.peerUp(link.peer);
  }

  #account(link: Link, isLost: boolean): void {
    const reach = this.#reach.get(link.peer);
    if (reach === undefined) return;
    reach.bytesIn += link.bytesIn;
    reach.bytesOut += link.bytesOut;
    if (link.upMs !== undefined) reach.receivedMs = link.receivedMs;
    if (!isLost) return;
    const { dialBackoffMsMax } = this.#settings;
    if (link.upMs !== undefined && this.nowMs - link.upMs >= dialBackoffMsMax) reach.held();
    reach.lost(this.nowMs, link.fault!, this.#random);
  }
}

/** Rereads the state, which TypeScript has narrowed but a callback may have changed. */
function isClosed(link: Link): boolean {
  return link.state === 'closed';
}

/** Such bytes must not pass for encrypted ones. */
function plainAfterHello(): QuorateError {
  return new QuorateError(
    'malformed-message',
    'the peer sent plain text after it had agreed on TLS',
  );
}

function unknown(peer: MemberId): QuorateError {
  return new QuorateError('unknown-member', `member ${peer} not found`);
}

function duplicate(peer: MemberId, record: PeerRecord | undefined): QuorateError {
  const text =
    `member ${record?.name ?? peer} is already running in another process, so its data directory ` +
    'was copied: start the copy with an empty directory and its own name';
  return new QuorateError('duplicate-member', text);
}

function lost(why: string): QuorateError {
  return new QuorateError('connection-lost', why);
}

const nothing = new Uint8Array(0);
