/**
 * The peer handshake, and what each side verifies.
 *
 *     dialer                         listener
 *     magic, hello ──────────────▶   versions, cluster, addressee, use of a secret
 *     the same, and the member: known, not removed, same
 *     directory, named by its certificate  ◀───────── welcome
 *     with a secret: TLS ◀───────▶
 *     proof ─────────────────────▶   the proof, then the member
 *     the proof       ◀───────────── proof
 *
 * Every failure has an error code that both sides log. With a shared secret, a proof is a MAC over
 * the prover's role and both hellos as sent. Fresh nonces prevent replay, and the role prevents
 * reflection. Membership is not disclosed to unauthenticated peers, and a member may act on a
 * rejection that carries a proof. Without a secret, proofs are empty.
 *
 * With several secrets, the listener accepts a proof of any and responds with the same one. The dialer
 * tries them in order, one per connection, which also works with a listener that has only one.
 *
 * With a secret and without the user's `tls`, both hellos offer encryption, and the rest runs over TLS
 * with a generated certificate. Nobody verifies that, but the proofs cover it, so a relay that shows its
 * own fails them. A peer that makes no offer is rejected.
 */
import { ByteReader, ByteWriter } from '../../base/binary.ts';
import { type ErrorCode, QuorateError } from '../../base/errors.ts';
import {
  type Features,
  hasRelease,
  noFeatures,
  oldestPeerRelease,
  type Release,
} from '../../base/features.ts';
import { joinBytes } from '../../base/join-bytes.ts';
import { olderReleaseError } from '../../base/minimum-level.ts';
import type { Random } from '../../ports/random.ts';
import { type MemberId, NO_MEMBER } from '../../raft/entry.ts';
import { featureMissing } from '../group/feature-names.ts';
import { certifies } from './address.ts';
import { readError, writeError } from './coded-error.ts';
import type { Frame, FrameType } from './frame.ts';
import { decodeHello, encodeHello, type Hello, magic, NONCE_BYTES, protocol } from './hello.ts';
import type { Link } from './link.ts';

export type Mac = (bytes: Uint8Array) => Uint8Array;

/** The identity of this process. */
export interface Self {
  /** 0 while it has not joined. */
  readonly clusterId: number;
  /** 0 while it has not joined. */
  readonly member: MemberId;
  readonly incarnation: number;
  readonly features: readonly string[];
  /** A MAC keyed with the join secret, or one for each of several, if any is configured. */
  readonly mac: Mac | readonly Mac[] | undefined;
  /** Secure random bytes for nonces. Without a secret, the jitter generator is sufficient. */
  readonly randomBytes?: ((size: number) => Uint8Array) | undefined;
}

/** A member's entry in the cluster membership. */
export interface PeerRecord {
  readonly name: string;
  readonly address: string;
  /** An alternative address, dialed on every second attempt. */
  readonly hint?: string | undefined;
  /** The incarnation of its data directory; undefined until the member is first seen. */
  readonly incarnation: number | undefined;
  readonly removed: boolean;
}

/** The outcome of a handshake step, including the frame to send, if any. */
export interface Greeted {
  readonly reply: FrameType | undefined;
  readonly bytes: Uint8Array;
  /** The peer's hello, once the handshake is complete. */
  readonly met: Hello | undefined;
}

export class Handshake {
  self: Self;
  /** A random id of this process, which changes on restart; see {@link Hello.session}. */
  readonly session: number;
  readonly #random: Random;
  #records: ReadonlyMap<MemberId, PeerRecord> = new Map();
  /** The highest known member id. Ids increase, so a higher one joined after all known members. */
  #newest: MemberId = NO_MEMBER;
  /**
   * Whether members that joined while this one was offline may connect to report the membership.
   */
  acceptsUnknownMembers = false;
  /** Peers that lack any of these features are rejected. */
  required: Features = noFeatures;
  /** The features that each member announced in its last handshake. */
  readonly #known = new Map<MemberId, readonly string[]>();
  /** Incarnations seen in a handshake before the cluster registered them. */
  readonly #met = new Map<MemberId, number>();

  constructor(self: Self, random: Random) {
    this.self = self;
    this.#random = random;
    this.session = random.uint32() * 2 ** 20 + (random.uint32() >>> 12);
  }

  setPeers(records: ReadonlyMap<MemberId, PeerRecord>): void {
    this.#records = records;
    this.#newest = Math.max(NO_MEMBER, ...records.keys());
    for (const member of this.#met.keys()) {
      if (records.get(member)?.incarnation === undefined && records.has(member)) continue;
      this.#met.delete(member);
    }
  }

  /** Encodes the dialer's hello, which follows the magic. */
  greet(link: Link): Uint8Array {
    link.helloSent = encodeHello(this.#hello(link, link.peer, link.byAddress));
    return link.helloSent;
  }

  /** Strips the magic from an accepted link's first bytes; `foreign` means another protocol. */
  strip(link: Link, bytes: Uint8Array): Uint8Array | 'foreign' {
    const joined = joinBytes([link.preamble, bytes]);
    link.preamble = joined;
    const known = Math.min(joined.length, magic.length);
    for (let at = 0; at < known; at++) if (joined[at] !== magic[at]) return 'foreign';
    if (joined.length < magic.length) return nothing;
    link.preamble = magic;
    return joined.subarray(magic.length);
  }

  /**
   * Whether this is the peer's hello, and TLS follows it.
   * @throws QuorateError `malformed-message`, `version-mismatch`
   */
  startsEncryption(link: Link, { type, meta }: Frame): boolean {
    if (type !== (link.dialed ? 'welcome' : 'hello') || link.encryption !== 'off') return false;
    return this.#encrypts(link) && decodeHello(meta).encrypts;
  }

  /**
   * Processes a handshake frame.
   * @throws QuorateError with the reason for rejecting the link
   */
  receive(link: Link, { type, meta }: Frame): Greeted {
    const { helloReceived } = link;
    if (type === (link.dialed ? 'welcome' : 'hello') && helloReceived === undefined) {
      const hello = decodeHello(meta);
      this.#check(link, hello);
      link.hello = hello;
      link.helloReceived = meta.slice();
      if (link.dialed) {
        // Check before sending the proof, because the listener starts using the link on receipt.
        this.#checkMember(link, hello);
        return { reply: 'proof', bytes: this.#ownProof(link), met: undefined };
      }
      link.helloSent = encodeHello(this.#hello(link, hello.member, hello.callsOnly));
      return { reply: 'welcome', bytes: link.helloSent, met: undefined };
    }
    if (type !== 'proof' || helloReceived === undefined) {
      throw new QuorateError(
        'malformed-message',
        `unexpected ${type} frame during the peer handshake`,
      );
    }
    if (!this.#proves(link, meta)) refuse('wrong-secret', 'the join secrets differ');
    link.proven = true;
    const met = link.hello!;
    this.meet(link, met);
    return link.dialed
      ? { reply: undefined, bytes: nothing, met }
      : { reply: 'proof', bytes: this.#ownProof(link), met };
  }

  /**
   * Encodes a rejection. It includes a proof if the peer has authenticated, or if this side dialed
   * and received a welcome: the dialer authenticates first, so it would have sent that proof
   * anyway.
   */
  encodeRefusal(link: Link, error: QuorateError): Uint8Array {
    const isDue = link.proven || (link.dialed && link.helloReceived !== undefined);
    const proof = isDue ? this.#ownProof(link) : nothing;
    return writeError(new ByteWriter(), error).bytes(proof).finish();
  }

  /** Decodes a rejection, and checks that its sender knows the secret, if there is one. */
  decodeRefusal(link: Link, meta: Uint8Array): { error: QuorateError; proven: boolean } {
    const reader = new ByteReader(meta);
    const error = readError(reader);
    const proof = reader.bytes();
    return { error, proven: link.state === 'up' || link.proven || this.#proves(link, proof) };
  }

  /** Whether a dialer whose proof was rejected has another secret to try. */
  hasAnotherSecret(link: Link, { code }: QuorateError): boolean {
    const hasProved = link.dialed && link.state === 'greeting' && link.helloReceived !== undefined;
    return hasProved && code === 'wrong-secret' && link.secret + 1 < this.#macs.length;
  }

  /** Whether a member (or this one) supports a release, according to its last handshake. */
  knows(member: MemberId, release: Release): boolean {
    const known = member === this.self.member ? this.self.features : this.#known.get(member);
    return hasRelease(new Set(known), release);
  }

  /** Whether a member's last handshake lacked a release. False if there has been none. */
  lacks(member: MemberId, release: Release): boolean {
    return this.#known.has(member) && !this.knows(member, release);
  }

  /** @throws QuorateError `removed-member`, `wrong-incarnation`, `unknown-member`, `version-mismatch` */
  checkKnown(hello: Hello): void {
    const { member, incarnation } = hello;
    const record = this.#records.get(member);
    if (record === undefined) refuse('unknown-member', `member ${member} not found`);
    if (record.removed) refuse('removed-member', `member ${member} was removed`);
    const known = record.incarnation ?? this.#met.get(member) ?? incarnation;
    if (known !== incarnation) {
      refuse('wrong-incarnation', `member ${member} reconnected with a different data directory`);
    }
    checkRelease(hello);
    const missing = [...this.required].find((feature) => !hello.features.includes(feature));
    if (missing !== undefined) throw featureMissing(missing, `member ${member}`);
  }

  #hello(link: Link, to: MemberId, callsOnly: boolean): Hello {
    const { clusterId, member, incarnation, features, mac, randomBytes } = this.self;
    const nonce =
      randomBytes?.(NONCE_BYTES) ??
      Uint8Array.from({ length: NONCE_BYTES }, () => this.#random.below(256));
    const secret = mac !== undefined;
    const { session } = this;
    const identity = { clusterId, member, incarnation, session, to };
    const encrypts = this.#encrypts(link);
    return { ...protocol, ...identity, secret, encrypts, callsOnly, features, nonce };
  }

  #encrypts(link: Link): boolean {
    return link.canEncrypt && this.self.mac !== undefined;
  }

  /** The checks that are possible before the peer has authenticated. */
  #check(link: Link, hello: Hello): void {
    const { clusterId, member, mac } = this.self;
    if (hello.session === this.session) {
      refuse('wrong-member', `member ${member} has connected to itself`);
    }
    if (clusterId !== 0 && hello.clusterId !== clusterId) {
      const isJoining = hello.member === 0 && hello.clusterId === 0;
      if (!isJoining)
        refuse(
          'wrong-cluster',
          `cluster id mismatch: a peer of cluster ${hello.clusterId} contacted cluster ${clusterId}`,
        );
    }
    if (hello.to !== 0 && hello.to !== member) {
      if (member === 0) {
        refuse(
          'unknown-member',
          `the connection was meant for member ${hello.to}, but this process has not joined a cluster yet`,
        );
      }
      refuse(
        'wrong-member',
        `the connection was meant for member ${hello.to}, but reached member ${member}`,
      );
    }
    if (link.dialed && link.peer !== 0 && hello.member !== link.peer) {
      refuse('wrong-member', `dialed member ${link.peer}, but member ${hello.member} responded`);
    }
    if (member !== 0 && hello.member === member) {
      refuse('wrong-member', `${ownIdClaimed} ${member}`);
    }
    if (hello.secret === (mac !== undefined)) return;
    refuse('wrong-secret', 'one side has a join secret, and the other one has none');
  }

  #checkMember(link: Link, hello: Hello): void {
    if (this.#encrypts(link) && !hello.encrypts)
      throw olderReleaseError('a peer that offers no encryption');
    const names = link.certifiedNames;
    const isNonMember = hello.member === NO_MEMBER || this.self.member === NO_MEMBER;
    // An unknown member is acceptable on a link that we dialed, or on one for Raft. After being
    // offline, we may find only members that joined since at the addresses that we probe.
    const mayBeNew = link.dialed || !hello.callsOnly;
    link.isUnverified =
      this.acceptsUnknownMembers && !isNonMember && mayBeNew && hello.member > this.#newest;
    if (isNonMember || link.isUnverified) {
      if (names?.length !== 0) return checkRelease(hello);
      refuse('wrong-member', 'the certificate does not belong to a cluster member');
    }
    this.checkKnown(hello);
    const record = this.#records.get(hello.member)!;
    if (names !== undefined && !certifies(names, record)) {
      refuse(
        'wrong-member',
        `the certificate matches neither ${record.name} nor ${record.address}`,
      );
    }
  }

  /** Verifies and records the peer. Call it again when an unknown member enters the membership. */
  meet(link: Link, hello: Hello): void {
    this.#checkMember(link, hello);
    const { member, incarnation } = hello;
    const record = this.#records.get(member);
    if (record !== undefined) this.noteFeatures(hello);
    if (record !== undefined && record.incarnation === undefined)
      this.#met.set(member, incarnation);
  }

  noteFeatures({ member, features }: Hello): void {
    this.#known.set(member, features);
  }

  get #macs(): readonly Mac[] {
    return [this.self.mac ?? []].flat();
  }

  #ownProof(link: Link): Uint8Array {
    return this.#macs[link.secret]?.(proven(link, link.dialed)) ?? nothing;
  }

  /** Verifies the peer's proof. A listener adopts the secret that it was made with. */
  #proves(link: Link, proof: Uint8Array): boolean {
    if (this.self.mac === undefined) return true;
    if (link.helloReceived === undefined) return false;
    const input = proven(link, !link.dialed);
    const secret = this.#macs.map((mac) => isEqual(proof, mac(input))).indexOf(true);
    if (secret >= 0 && !link.dialed) link.secret = secret;
    return secret >= 0;
  }
}

/** A client announces no features, whatever its release. */
function checkRelease({ member, features }: Hello): void {
  const isClient = member === NO_MEMBER && features.length === 0;
  if (isClient || hasRelease(new Set(features), oldestPeerRelease)) return;
  throw olderReleaseError(member === NO_MEMBER ? 'a starting member' : `member ${member}`);
}

/** Compares in constant time, as far as JavaScript allows. */
function isEqual(proof: Uint8Array, expected: Uint8Array): boolean {
  let difference = proof.length ^ expected.length;
  for (let at = 0; at < expected.length; at++) difference |= (proof[at] ?? 0) ^ expected[at]!;
  return difference === 0;
}

/** The input to a proof's MAC: the prover's role, both hellos as sent, and any certificate. */
function proven(link: Link, byDialer: boolean): Uint8Array {
  const sent = link.helloSent ?? nothing;
  const received = link.helloReceived ?? nothing;
  const writer = new ByteWriter()
    .byte(byDialer ? 1 : 2)
    .bytes(link.dialed ? sent : received)
    .bytes(link.dialed ? received : sent);
  if (link.fingerprint !== undefined) writer.bytes(new TextEncoder().encode(link.fingerprint));
  return writer.finish();
}

const ownIdClaimed = 'another process claims to be member';

/**
 * Whether the two sides of a rejected connection have the same cluster id and member id. On the
 * wire, only the text distinguishes this from other `wrong-member` rejections.
 */
export function isOwnIdClaimed({ code, message }: QuorateError): boolean {
  return code === 'wrong-member' && message.includes(ownIdClaimed);
}

/** The cluster ids of a `wrong-cluster` rejection. Released members send them only in its text. */
export function clustersIn({ code, message }: QuorateError): number[] {
  if (code !== 'wrong-cluster') return [];
  return [...message.matchAll(/cluster (\d+)/g)].map(([, id]) => Number(id));
}

const nothing = new Uint8Array(0);

function refuse(code: ErrorCode, what: string): never {
  throw new QuorateError(code, what);
}
