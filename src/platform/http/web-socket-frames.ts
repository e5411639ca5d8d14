/**
 * The frames of a WebSocket, as a server reads and writes them (RFC 6455, section 5). What a message
 * holds is passed on as it comes, so that nothing is gathered here but the few bytes of a frame's head or
 * of a control frame.
 */

/** What the other side has sent. */
export interface FrameEvents {
  /** A part of a message; the receiver's own from now on. */
  received(bytes: Uint8Array): void;
  messageEnded(): void;
  /** To be answered with the same bytes. */
  pinged(bytes: Uint8Array): void;
  /** It wants no more, or has broken the rules, for which `code` stands. Nothing comes behind it. */
  closed(code: number): void;
}

export const opcodes = {
  continuation: 0,
  text: 1,
  binary: 2,
  close: 8,
  ping: 9,
  pong: 10,
} as const;
export const closeCodes = { normal: 1000, protocolError: 1002, tryAgainLater: 1013 } as const;

const controlBytesMax = 125;
const maskBytes = 4;

/** Reads the frames of a client. */
export class FrameReader {
  readonly #events: FrameEvents;
  /** What has come of a head, or of a control frame, that is not whole. */
  #gathered: number[] = [];
  #frame: { readonly opcode: number; readonly final: boolean; readonly mask: number[] } | undefined;
  /** Bytes of the frame that are still to come, and that have come. */
  #left = 0;
  #taken = 0;
  #inMessage = false;
  #over = false;

  constructor(events: FrameEvents) {
    this.#events = events;
  }

  read(bytes: Uint8Array): void {
    let at = 0;
    while (at < bytes.length && !this.#over) {
      if (this.#frame === undefined) {
        this.#gathered.push(bytes[at++]!);
        this.#readHead();
        continue;
      }
      const part = bytes.subarray(at, at + this.#left);
      at += part.length;
      this.#take(part);
    }
  }

  #readHead(): void {
    const head = this.#gathered;
    if (head.length < 2) return;
    const [first, second] = head as [number, number];
    const opcode = first & 15;
    const isFinal = first >= 128;
    const short = second & 127;
    const isControl = opcode >= opcodes.close;
    const isAllowed = isControl
      ? opcode <= opcodes.pong && isFinal && short <= controlBytesMax
      : opcode <= opcodes.binary && (opcode === opcodes.continuation) === this.#inMessage;
    // Clients mask what they send, and nobody has agreed on extensions, which the other bits are for.
    if (!isAllowed || second < 128 || (first & 0x70) !== 0) return this.#fail();
    const lengthBytes = short === 127 ? 8 : short === 126 ? 2 : 0;
    if (head.length < 2 + lengthBytes + maskBytes) return;
    const length = head.slice(2, 2 + lengthBytes).reduce((sum, byte) => sum * 256 + byte, 0);
    this.#frame = { opcode, final: isFinal, mask: head.slice(2 + lengthBytes) };
    this.#left = lengthBytes === 0 ? short : length;
    this.#taken = 0;
    this.#gathered = [];
    if (!isControl) this.#inMessage = true;
    if (this.#left === 0) this.#end();
  }

  #take(part: Uint8Array): void {
    const { opcode, mask } = this.#frame!;
    const plain = new Uint8Array(part.length);
    for (let i = 0; i < part.length; i++) plain[i] = part[i]! ^ mask[(this.#taken + i) & 3]!;
    this.#taken += part.length;
    this.#left -= part.length;
    if (opcode >= opcodes.close) this.#gathered.push(...plain);
    else this.#events.received(plain);
    if (this.#left === 0) this.#end();
  }

  #end(): void {
    const { opcode, final } = this.#frame!;
    const control = this.#gathered;
    this.#frame = undefined;
    this.#gathered = [];
    if (opcode === opcodes.ping) this.#events.pinged(Uint8Array.from(control));
    else if (opcode === opcodes.close) this.#close(closeCodes.normal);
    else if (opcode < opcodes.close && final) {
      this.#inMessage = false;
      this.#events.messageEnded();
    }
  }

  #fail(): void {
    this.#close(closeCodes.protocolError);
  }

  #close(code: number): void {
    this.#over = true;
    this.#events.closed(code);
  }
}

/** What goes before the bytes of a frame that a server sends. */
export function frameHead(opcode: number, bytes: number, final = true): Uint8Array {
  const first = opcode | (final ? 128 : 0);
  if (bytes <= controlBytesMax) return Uint8Array.of(first, bytes);
  if (bytes < 65_536) return Uint8Array.of(first, 126, bytes >> 8, bytes & 255);
  const head = new Uint8Array(10);
  head.set([first, 127]);
  new DataView(head.buffer).setBigUint64(2, BigInt(bytes));
  return head;
}
