/**
 * The format of the dialer's `hello` and the listener's `welcome`. Both sides then authenticate,
 * the dialer first; see handshake.ts.
 *
 * The magic, the frame header and the first two numbers of a hello are fixed across protocol
 * versions, so a version mismatch can always be reported.
 */
import { ByteReader, ByteWriter } from '../../base/binary.ts';
import { QuorateError } from '../../base/errors.ts';
import type { MemberId } from '../../raft/entry.ts';

/** The first bytes of a peer link, which distinguish it from other protocols. */
export const magic: Uint8Array = new Uint8Array([0x51, 0x52, 0x54, 0x0a]);

/** The range of protocol versions that this release supports. */
export const protocol = { oldest: 1, newest: 1 } as const;

/** Identifies the sender and the intended recipient. */
export interface Hello {
  readonly oldest: number;
  readonly newest: number;
  /** 0 for a process that has not joined. */
  readonly clusterId: number;
  /** 0 for a process that is not a member yet: it may only ask to join. */
  readonly member: MemberId;
  readonly incarnation: number;
  /** Chosen at random at startup. Two links with the same session lead to the same process. */
  readonly session: number;
  /** The intended recipient, or 0 for any member. */
  readonly to: MemberId;
  /** Whether the sender has a join secret, and so expects the recipient to have one. */
  readonly secret: boolean;
  /** Whether the sender goes on over TLS if the recipient says the same. Never before release 0.9. */
  readonly encrypts: boolean;
  /** The link carries only calls. Raft messages, if any, use another link. */
  readonly callsOnly: boolean;
  /** The features that the sender supports in addition to the protocol version. */
  readonly features: readonly string[];
  /** Fresh for each link, and covered by both proofs. */
  readonly nonce: Uint8Array;
}

export const NONCE_BYTES = 16;
const FEATURES_MAX = 64;

const SECRET = 1;
const CALLS_ONLY = 2;
const ENCRYPTS = 4;

/** The maximum frame size until the handshake completes. */
export const GREETING_BYTES_MAX = 8 * 1024;

export function encodeHello(hello: Hello): Uint8Array {
  const writer = new ByteWriter()
    .number(hello.oldest)
    .number(hello.newest)
    .number(hello.clusterId)
    .number(hello.member)
    .number(hello.incarnation)
    .number(hello.session)
    .number(hello.to)
    .byte(
      (hello.secret ? SECRET : 0) |
        (hello.callsOnly ? CALLS_ONLY : 0) |
        (hello.encrypts ? ENCRYPTS : 0),
    )
    .bytes(hello.nonce)
    .number(hello.features.length);
  for (const feature of hello.features) writer.bytes(new TextEncoder().encode(feature));
  return writer.finish();
}

/**
 * Ignores trailing fields, which a later version may add.
 * @throws QuorateError `malformed-message`, `version-mismatch`
 */
export function decodeHello(bytes: Uint8Array): Hello {
  const reader = new ByteReader(bytes);
  const oldest = reader.number();
  const newest = reader.number();
  // The remaining fields may have a different layout in another version.
  if (oldest > protocol.newest || newest < protocol.oldest) {
    const message = `incompatible peer protocol versions: ${oldest} to ${newest} versus ${protocol.oldest} to ${protocol.newest}`;
    throw new QuorateError('version-mismatch', message, { details: { oldest, newest } });
  }
  const clusterId = reader.number();
  const member = reader.number();
  const incarnation = reader.number();
  const session = reader.number();
  const to = reader.number();
  const flags = reader.byte();
  const secret = (flags & SECRET) !== 0;
  const callsOnly = (flags & CALLS_ONLY) !== 0;
  const nonce = reader.bytes();
  if (nonce.length !== NONCE_BYTES)
    throw malformed(`unexpected nonce length of ${nonce.length} bytes`);
  const count = reader.count(1);
  if (count > FEATURES_MAX) throw malformed(`too many features (${count})`);
  const features = Array.from({ length: count }, () => new TextDecoder().decode(reader.bytes()));
  return {
    oldest,
    newest,
    clusterId,
    member,
    incarnation,
    session,
    to,
    secret,
    encrypts: (flags & ENCRYPTS) !== 0,
    callsOnly,
    features,
    nonce,
  };
}

function malformed(what: string): QuorateError {
  return new QuorateError('malformed-message', `invalid peer handshake: ${what}`);
}
