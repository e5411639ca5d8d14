/**
 * The peer handshake, and what each side verifies.
 *
 *     dialer                         listener
 *     magic, hello ──────────────▶   versions, cluster, addressee, use of a secret
 *     the same, and the member: known, not removed, same
 *     directory, named by its certificate  ◀───────── welcome
 *     proof ─────────────────────▶   the proof, then the member
 *     the proof       ◀───────────── proof
 *
 * Every failure has an error code that both sides log. With a shared secret, a proof is a MAC over
 * the prover's role and both hellos as sent. Fresh nonces prevent replay, and the role prevents
 * reflection. Membership is not disclosed to unauthenticated peers, and a member may act on a
 * rejection that carries a proof. Without a secret, proofs are empty.
 *
 * The secret authenticates peers but does not protect later traffic from tampering. That requires
 * TLS.
 */
import { ByteReader, ByteWriter } from '../../base/binary.ts';
import { type ErrorCode, QuorateError } from '../../base/errors.ts';
import { type Feature, type Features, noFeatures } from '../../base/features.ts';
import type { Random } from '../../ports/random.ts';
import { type MemberId, NOBODY } from '../../raft/entry.ts';
import { featureMissing } from '../group/feature-names.ts';
import { certifies } from './address.ts';
import { readError, writeError } from './coded-error.ts';
import type { Frame, FrameType } from './frame.ts';
import { decodeHello, encodeHello, type Hello, magic, NONCE_BYTES, protocol } from './hello.ts';
import type { Link } from './link.ts';

/** Who this process is. */
export interface Self {
  /** 0 while it has not joined. */
  readonly clusterId: number;
  /** 0 while it has not joined. */
  readonly member: MemberId;
  readonly incarnation: number;
  readonly features: readonly string[];
  /** Keyed with the join secret, where one is shared. */
  readonly mac: ((bytes: Uint8Array) => Uint8Array) | undefined;
  /** Unpredictable bytes for nonces; the generator of jitter serves where there is no secret. */
  readonly randomBytes?: ((size: number) => Uint8Array) | undefined;
}

/** What the cluster knows of a member. */
export interface PeerRecord {
  readonly name: string;
  readonly address: string;
  /** Where it may be as well: dialed every other time. */
  readonly hint?: string | undefined;
  /** The life of its directory; undefined until it was first seen. */
  readonly incarnation: number | undefined;
  readonly removed: boolean;
}

/** What a step of the handshake leads to. */
export interface Greeted {
  readonly say: FrameType | undefined;
  readonly bytes: Uint8Array;
  /** The other side, once it is known. */
  readonly met: Hello | undefined;
}

export class Handshake {
  self: Self;
  /** Of this process; see {@link Hello.session}. */
  readonly session: number;
  readonly #random: Random;
  #records: ReadonlyMap<MemberId, PeerRecord> = new Map();
  /** Ids count up: whoever has a higher one came later than all that are known. */
  #newest: MemberId = NOBODY;
  /** Whether members that came while this one was away are asked who there is, or refused. */
  hearsNewcomers = false;
  /** Whoever lacks one of them is not talked to. */
  required: Features = noFeatures;
  /** What members have said that they know, when they were last met. */
  readonly #known = new Map<MemberId, readonly string[]>();
  /** Incarnations that were met before the cluster had registered them. */
  readonly #met = new Map<MemberId, number>();

  constructor(self: Self, random: Random) {
    this.self = self;
    this.#random = random;
    this.session = random.uint32() * 2 ** 20 + (random.uint32() >>> 12);
  }

  setPeers(records: ReadonlyMap<MemberId, PeerRecord>): void {
    this.#records = records;
    this.#newest = Math.max(NOBODY, ...records.keys());
    for (const member of this.#met.keys()) {
      if (records.get(member)?.incarnation === undefined && records.has(member)) continue;
      this.#met.delete(member);
    }
  }

  /** What the dialer says first, behind the magic. */
  greet(link: Link): Uint8Array {
    link.helloSent = encodeHello(this.#hello(link.peer, link.byAddress));
    return link.helloSent;
  }

  /** Takes the magic off what an accepted link brings first; `foreign` if it is not ours. */
  strip(link: Link, bytes: Uint8Array): Uint8Array | 'foreign' {
    const joined = new Uint8Array(link.preamble.length + bytes.length);
    joined.set(link.preamble);
    joined.set(bytes, link.preamble.length);
    link.preamble = joined;
    const known = Math.min(joined.length, magic.length);
    for (let at = 0; at < known; at++) if (joined[at] !== magic[at]) return 'foreign';
    if (joined.length < magic.length) return nothing;
    link.preamble = magic;
    return joined.subarray(magic.length);
  }

  /**
   * Hears a frame of the handshake.
   * @throws QuorateError naming what is wrong
   */
  hear(link: Link, { type, meta }: Frame): Greeted {
    const { helloHeard } = link;
    if (type === (link.dialed ? 'welcome' : 'hello') && helloHeard === undefined) {
      const hello = decodeHello(meta);
      this.#check(link, hello);
      link.hello = hello;
      link.helloHeard = meta.slice();
      if (link.dialed) {
        // Before the proof: the listener takes the link for good as soon as it has that.
        this.#checkMember(link, hello);
        return { say: 'proof', bytes: this.#ownProof(link), met: undefined };
      }
      link.helloSent = encodeHello(this.#hello(hello.member, hello.callsOnly));
      return { say: 'welcome', bytes: link.helloSent, met: undefined };
    }
    if (type !== 'proof' || helloHeard === undefined) {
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
      ? { say: undefined, bytes: nothing, met }
      : { say: 'proof', bytes: this.#ownProof(link), met };
  }

  /**
   * A refusal, with a proof for those who have proven themselves; and for a listener that was greeted:
   * the dialer proves itself first, so that it would have been given the same one.
   */
  encodeRefusal(link: Link, error: QuorateError): Uint8Array {
    const isDue = link.proven || (link.dialed && link.helloHeard !== undefined);
    const proof = isDue ? this.#ownProof(link) : nothing;
    return writeError(new ByteWriter(), error).bytes(proof).finish();
  }

  /** A refusal that came, and whether it comes from one who knows the secret, if there is one. */
  decodeRefusal(link: Link, meta: Uint8Array): { error: QuorateError; proven: boolean } {
    const reader = new ByteReader(meta);
    const error = readError(reader);
    const proof = reader.bytes();
    return { error, proven: link.state === 'up' || link.proven || this.#proves(link, proof) };
  }

  /** Whether a member, or this one, knows a feature, as far as was heard. */
  knows(member: MemberId, feature: Feature): boolean {
    const known = member === this.self.member ? this.self.features : this.#known.get(member);
    return known?.includes(feature) === true;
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
    const missing = [...this.required].find((feature) => !hello.features.includes(feature));
    if (missing !== undefined) throw featureMissing(missing, `member ${member}`);
  }

  #hello(to: MemberId, callsOnly: boolean): Hello {
    const { clusterId, member, incarnation, features, mac, randomBytes } = this.self;
    const nonce =
      randomBytes?.(NONCE_BYTES) ??
      Uint8Array.from({ length: NONCE_BYTES }, () => this.#random.below(256));
    const secret = mac !== undefined;
    const { session } = this;
    const whoIs = { clusterId, member, incarnation, session, to };
    return { ...protocol, ...whoIs, secret, callsOnly, features, nonce };
  }

  /** What can be said before the other side has proven itself. */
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
      refuse('wrong-member', `another process claims to be member ${member}`);
    }
    if (hello.secret === (mac !== undefined)) return;
    refuse('wrong-secret', 'one side has a join secret, and the other one has none');
  }

  #checkMember(link: Link, hello: Hello): void {
    const names = link.certifiedNames;
    const isGuest = hello.member === NOBODY || this.self.member === NOBODY;
    link.ofNewcomer =
      this.hearsNewcomers && !isGuest && !hello.callsOnly && hello.member > this.#newest;
    if (isGuest || link.ofNewcomer) {
      if (names?.length !== 0) return;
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

  /** To be done again for a newcomer, once it is known. */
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

  #ownProof(link: Link): Uint8Array {
    return this.self.mac?.(proven(link, link.dialed)) ?? nothing;
  }

  /** Compared in constant time, as far as JavaScript can. */
  #proves(link: Link, proof: Uint8Array): boolean {
    const { mac } = this.self;
    if (mac === undefined) return true;
    if (link.helloHeard === undefined) return false;
    const expected = mac(proven(link, !link.dialed));
    let difference = proof.length ^ expected.length;
    for (let at = 0; at < expected.length; at++) difference |= (proof[at] ?? 0) ^ expected[at]!;
    return difference === 0;
  }
}

/** What a proof is over: whose it is, and both hellos as they were sent. */
function proven(link: Link, byDialer: boolean): Uint8Array {
  const sent = link.helloSent ?? nothing;
  const heard = link.helloHeard ?? nothing;
  return new ByteWriter()
    .byte(byDialer ? 1 : 2)
    .bytes(link.dialed ? sent : heard)
    .bytes(link.dialed ? heard : sent)
    .finish();
}

const nothing = new Uint8Array(0);

function refuse(code: ErrorCode, what: string): never {
  throw new QuorateError(code, what);
}
