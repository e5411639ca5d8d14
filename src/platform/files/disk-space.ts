/** Converts a file system's block counts to bytes. */

interface BlockCounts {
  readonly bsize: number;
  /** Bun and Deno may not report it. */
  readonly frsize?: number;
  readonly blocks: number;
  readonly bfree: number;
  readonly bavail: number;
}

/** Blocks are counted in `frsize`. `bsize` is the preferred size of a transfer, which NFS and FUSE may set far higher. */
export function spaceOf({ bsize, frsize, blocks, bfree, bavail }: BlockCounts) {
  const blockBytes = frsize || bsize;
  return {
    totalBytes: blocks * blockBytes,
    freeBytes: bavail * blockBytes,
    /** With the blocks that only root may use. */
    rootFreeBytes: bfree * blockBytes,
  };
}
