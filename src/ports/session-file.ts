/** Remembers a process's session for the next process that locks the same data directory. */

export interface SessionFile {
  /** The lease of the previous process, only if that process is certain to have stopped using it. */
  read(): bigint | undefined;
  write(lease: bigint): void;
}
