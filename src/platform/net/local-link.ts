/**
 * Structured clones over a Unix socket or named pipe. Its path may be reachable by other users, or
 * reused, so each side proves that it has the key before the other decodes anything. Releases detect
 * each other only after this handshake, so it must not change.
 */
import { createHmac, randomBytes, timingSafeEqual } from 'node:crypto';
import type net from 'node:net';
import v8 from 'node:v8';
import type { LocalLink } from '../../ports/shared-directory.ts';

const nonceBytes = 32;
const proofBytes = 32;
const lengthBytes = 4;
const handshakeMsMax = 5_000;

type Role = 'dialer' | 'listener';

/** Closes the socket and rejects if the other side lacks the key. */
export async function openLocalLink(
  socket: net.Socket,
  key: Uint8Array,
  role: Role,
): Promise<LocalLink> {
  const reader = new Reader(socket);
  const timer = setTimeout(() => socket.destroy(new Error('no response')), handshakeMsMax);
  try {
    await authenticate(socket, reader, key, role);
  } catch (error) {
    socket.destroy();
    throw error;
  } finally {
    clearTimeout(timer);
  }
  return {
    closed: reader.closed,
    close: () => void socket.destroy(),
    post(message) {
      if (!socket.writable) return;
      const body = v8.serialize(message);
      const length = Buffer.allocUnsafe(lengthBytes);
      length.writeUInt32LE(body.length);
      socket.cork();
      socket.write(length);
      socket.write(body);
      process.nextTick(() => socket.uncork());
    },
    onMessage(listener) {
      const receive = async (): Promise<never> => {
        for (;;) {
          const length = (await reader.read(lengthBytes)).readUInt32LE();
          listener(v8.deserialize(await reader.read(length)));
        }
      };
      receive().catch((error: Error) => socket.destroy(error));
    },
  };
}

async function authenticate(socket: net.Socket, reader: Reader, key: Uint8Array, role: Role) {
  const own = randomBytes(nonceBytes);
  socket.write(own);
  const other = await reader.read(nonceBytes);
  const proofOf = (prover: Role, first: Buffer, second: Buffer): Buffer =>
    createHmac('sha256', key).update(prover).update(first).update(second).digest();
  socket.write(proofOf(role, own, other));
  const expected = proofOf(role === 'dialer' ? 'listener' : 'dialer', other, own);
  if (!timingSafeEqual(await reader.read(proofBytes), expected))
    throw new Error('the other side does not have the key');
}

/** Reads exact lengths. The socket is paused while nothing is asked for, which bounds the buffer. */
class Reader {
  readonly closed: Promise<Error>;
  readonly #socket: net.Socket;
  #chunks: Buffer[] = [];
  #bytes = 0;
  #failure: Error | undefined;
  #wake: (() => void) | undefined;

  constructor(socket: net.Socket) {
    this.#socket = socket;
    socket.on('data', (chunk: Buffer) => {
      this.#chunks.push(chunk);
      this.#bytes += chunk.length;
      if (this.#wake === undefined) socket.pause();
      else this.#wake();
    });
    socket.on('error', (error) => {
      this.#failure ??= error;
    });
    this.closed = new Promise((resolve) => {
      socket.on('close', () => {
        this.#failure ??= new Error('the connection was closed');
        this.#wake?.();
        resolve(this.#failure);
      });
    });
  }

  async read(length: number): Promise<Buffer> {
    while (this.#bytes < length) {
      if (this.#failure !== undefined) throw this.#failure;
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
        this.#socket.resume();
      });
      this.#wake = undefined;
    }
    const all = this.#chunks.length === 1 ? this.#chunks[0]! : Buffer.concat(this.#chunks);
    this.#chunks = all.length > length ? [all.subarray(length)] : [];
    this.#bytes -= length;
    return all.subarray(0, length);
  }
}
