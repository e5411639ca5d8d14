/**
 * Crypto: secrets, and the primitives that must come from a reviewed library. Passwords are hashed
 * off the event loop, secrets are compared in constant time, and gossip is encrypted with AES-GCM. A
 * simulation's secrets come from its seed, so that a run can be repeated; its ciphers only need to
 * behave like the real ones.
 *
 * Checksums against accidents (CRC32C) are a pure function, in base/crc32c.ts.
 */
import { assert } from '../base/assert.ts';
import type { Answer } from './callbacks.ts';

export const aesGcmNonceBytes = 12;
export const aesGcmTagBytes = 16;
export const sha256Bytes = 32;
/** The maximum size of one {@link Crypto.randomBytes} call. */
export const randomBytesMax = 65_536;
/** The memory limit of one scrypt call. */
export const scryptMemoryBytesMax = 2 ** 30;

/** An incremental hash, for data that is too large to hold in memory. */
export interface Sha256 {
  update(bytes: Uint8Array): void;
  /** Returns the 32-byte digest. No call may follow. */
  finish(): Uint8Array;
}

/** The parameters common to `seal` and `open`. */
export interface AesGcmInput {
  /** 16, 24 or 32 bytes. */
  readonly key: Uint8Array;
  /** {@link aesGcmNonceBytes}, never used twice with one key. */
  readonly nonce: Uint8Array;
  /** Authenticated but not encrypted. Empty by default. */
  readonly associatedData?: Uint8Array;
}

/** The cost of hashing a password (RFC 7914). */
export interface ScryptInput {
  readonly password: Uint8Array;
  readonly salt: Uint8Array;
  /** N: a power of two, 2 … 2^20. It takes 128 · N · r bytes of memory. */
  readonly cost: number;
  /** r: 1 … 32. */
  readonly blockSize: number;
  /** p: 1 … 16. */
  readonly parallelization: number;
  /** The length of the hash: 16 … 64. */
  readonly hashBytes: number;
}

/** Cryptographic primitives. */
export interface Crypto {
  /** Returns 0 … {@link randomBytesMax} cryptographically secure random bytes. */
  randomBytes(size: number): Uint8Array;
  sha256(bytes: Uint8Array): Uint8Array;
  createSha256(): Sha256;
  /** HMAC (RFC 2104) with SHA-256: 32 bytes. */
  hmacSha256(key: Uint8Array, bytes: Uint8Array): Uint8Array;
  /** AES-GCM (NIST SP 800-38D): the ciphertext, as long as `plaintext`, with the tag after it. */
  seal(input: AesGcmInput, plaintext: Uint8Array): Uint8Array;
  /** Returns the plaintext, or `null` if authentication fails or the input is too short. */
  open(input: AesGcmInput, sealed: Uint8Array): Uint8Array | null;
  /** Compares bytes in a time that depends only on their lengths. */
  equal(a: Uint8Array, b: Uint8Array): boolean;
  /** scrypt, off the event loop. The caller bounds how many run at once. */
  scrypt(input: ScryptInput, answer: Answer<Uint8Array>): void;
}

/** Asserts the ranges documented in {@link ScryptInput}, for all implementations. */
export function checkScrypt(input: ScryptInput): void {
  const { cost, blockSize, parallelization, hashBytes } = input;
  const power = Math.log2(cost);
  assert(Number.isInteger(power) && power >= 1 && power <= 20, () => `invalid scrypt cost ${cost}`);
  const within = (value: number, min: number, max: number): boolean =>
    Number.isInteger(value) && value >= min && value <= max;
  assert(within(blockSize, 1, 32), () => `invalid scrypt block size ${blockSize}`);
  assert(within(parallelization, 1, 16), () => `invalid scrypt parallelization ${parallelization}`);
  assert(within(hashBytes, 16, 64), () => `invalid scrypt hash length of ${hashBytes} bytes`);
  assert(128 * cost * blockSize <= scryptMemoryBytesMax, 'scrypt would take too much memory');
}
