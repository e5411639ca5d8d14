/** Reads small, externally managed text files: certificates, keys and configuration. */
import type { Answer, Cancel } from './callbacks.ts';

/** The maximum size of such a file. */
export const textFileBytesMax = 4 * 1024 * 1024;

/** Reads and watches text files. */
export interface TextFiles {
  /**
   * Reads a file. Errors: `file-not-found`, `file-too-large`, `permission-denied`, `disk-failed`.
   */
  read(path: string, answer: Answer<string>): void;
  /** Reads a binary file, with the same errors as `read`. */
  readBytes(path: string, answer: Answer<Uint8Array>): void;
  /** Calls `changed` within a few seconds whenever one of the files changes. */
  watch(paths: readonly string[], changed: () => void): Cancel;
}
