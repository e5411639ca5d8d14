/**
 * Compression: inflates what gRPC clients have compressed, off the event loop. The caller limits the
 * inflated size, because a few kilobytes can inflate to gigabytes.
 */
import type { Answer } from './callbacks.ts';

/** Decompresses data. */
export interface Compression {
  /**
   * Decompresses gzip data (RFC 1952). Fails with `message-too-large` if the output exceeds
   * `bytesMax`, or `malformed-message` if the input is invalid.
   */
  gunzip(bytes: Uint8Array, bytesMax: number, answer: Answer<Uint8Array>): void;
}
