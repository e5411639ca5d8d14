/**
 * The responses to `fetchSockets()`. They hold cookies and tokens, and the topic is logged and backed
 * up, so they are encrypted for a key that the requester never stores. A long list is sent in parts.
 */
import { QuorateError } from '../../base/errors.ts';
import type { Recipient, SealedBoxes } from '../../ports/sealed-box.ts';
import { type Encoded, encode, pack, unpack } from './codec.ts';

export interface ListedSocket {
  readonly id: string;
  readonly handshake: object;
  readonly rooms: Iterable<string>;
  readonly data: unknown;
}

export interface ListPart {
  readonly index: number;
  readonly isLast: boolean;
  readonly sealed: Uint8Array;
}

const partBytes = 128 * 1024;

/** Encodes each part on demand, so that a long list does not block the event loop. */
export function* partsOf(
  sockets: readonly ListedSocket[],
  seal: (bytes: Uint8Array) => Uint8Array,
): Generator<ListPart> {
  let encoded: Encoded[] = [];
  let bytes = 0;
  let index = 0;
  for (const { id, handshake, rooms, data } of sockets) {
    if (bytes >= partBytes) {
      yield { index: index++, isLast: false, sealed: seal(pack(encoded)) };
      encoded = [];
      bytes = 0;
    }
    // express-session adds its store, which has cycles. Socket.IO's adapters omit it too.
    const listed = { ...handshake, sessionStore: undefined };
    const socket = encodeSocket({ id, handshake: listed, rooms: [...rooms], data });
    encoded.push(socket);
    bytes += socket.size;
  }
  yield { index, isLast: true, sealed: seal(pack(encoded)) };
}

function encodeSocket(socket: ListedSocket): Encoded {
  try {
    return encode(socket);
  } catch (cause) {
    const text = `fetchSockets() cannot send socket ${socket.id}: keep cycles and bigints out of its data and handshake`;
    throw new QuorateError('unsupported-value', text, { cause });
  }
}

/** Collects the parts that each server sends for one request. */
export class ListCollector {
  /** Whether the caller has set a timeout. */
  readonly hasDeadline: boolean;
  readonly #recipient: Recipient;
  readonly #partsByServer = new Map<string, unknown[][]>();

  constructor(boxes: SealedBoxes, hasDeadline: boolean) {
    this.hasDeadline = hasDeadline;
    this.#recipient = boxes.recipient();
  }

  get publicKey(): Uint8Array {
    return this.#recipient.publicKey;
  }

  /** @returns the server's sockets once they are complete, and never if a part was lost */
  add(uid: string, { index, isLast, sealed }: ListPart): unknown[] | undefined {
    const parts = this.#partsByServer.get(uid) ?? [];
    if (index !== parts.length) return undefined;
    parts.push(unpack(this.#recipient.open(sealed)));
    this.#partsByServer.set(uid, parts);
    return isLast ? parts.flat() : undefined;
  }
}
