/** Remembers a process's session for the next process that locks the same data directory. */

export interface SessionFile {
  /** The previous process's session lease, only if that process has certainly stopped using it. */
  read(): bigint | undefined;
  write(lease: bigint): void;
}
