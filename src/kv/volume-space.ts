/** Tracks the space on a member's volume, and makes the log shrink before the volume is full. */
import type { MemberLog } from '../engine/log/member-log.ts';
import type { Space } from '../ports/disk.ts';

const MIB = 2 ** 20;
/** Puts are rejected below this much free space, which is left for deleting and compacting. */
const FREE_BYTES_MIN = 16 * MIB;
/** The same limit on a small volume, as a fraction of its size. */
const FREE_FRACTION_MIN = 1 / 32;
/**
 * The log saves space below this much free space. A new log segment and an unflushed store take 64
 * MiB each, and must not fill the volume first.
 */
const SAVE_BELOW_BYTES = 256 * MIB;
/** The log stops saving space above this, which is enough for it to grow back to its usual size. */
const SAVE_UNTIL_BYTES = 1024 * MIB;
/** The space gained by deleting the log's ballast file while the log is in space-saving mode. */
const RESERVE_BYTES = 12 * MIB;
/** The fraction of the free space that the log may write between two measurements. */
const UNMEASURED_FRACTION_MAX = 1 / 16;
/**
 * Changes take up to twice their size in the store's pages. On a nearly full disk, applying pauses
 * at two flushes of 4 MiB, so a larger backlog consists of deletions.
 */
const FLUSH = { factor: 2, bytesMax: 16 * MIB };

type Log = Pick<MemberLog, 'space' | 'savesSpace' | 'releaseReserve' | 'writtenBytes'>;

interface StoreUse {
  /** The free pages inside the store's file. */
  readonly unusedBytes: number;
  readonly unflushedBytes: number;
}

/** A volume with less free space is full. */
export function freeBytesMin({ totalBytes }: Pick<Space, 'totalBytes'>): number {
  return Math.min(FREE_BYTES_MIN, totalBytes * FREE_FRACTION_MIN);
}

/** The free space that a member needs besides its data, to count as having room. */
export function spareBytes({ totalBytes }: Pick<Space, 'totalBytes'>): number {
  return Math.max(32 * MIB, Math.min(128 * MIB, totalBytes / 4));
}

/** A joining member holds the snapshot beside the store that it builds from it. */
export function bytesToJoin(space: Pick<Space, 'totalBytes'>, storeBytes: number): number {
  return spareBytes(space) + 2 * storeBytes;
}

export class VolumeSpace {
  /** Infinity until the first measurement. */
  totalBytes = Number.POSITIVE_INFINITY;
  /** Infinity until the first measurement. */
  freeBytes = Number.POSITIVE_INFINITY;
  /** The space that applied changes still needed at the last measurement. */
  flushBytes = 0;
  readonly #log: Log;
  #reusableBytes = 0;
  #bytesMin = 0;
  #writtenAtMeasurement = 0;
  #unmeasuredBytesMax = MIB;

  constructor(log: Log) {
    this.#log = log;
  }

  /**
   * Whether the log has written too much to wait for the next poll. A burst would otherwise fill the
   * volume, and the store's file would keep the space that is meant for recovering.
   */
  get needsMeasurement(): boolean {
    return this.#log.writtenBytes - this.#writtenAtMeasurement >= this.#unmeasuredBytesMax;
  }

  measurementStarted(): void {
    this.#writtenAtMeasurement = this.#log.writtenBytes;
  }

  update({ freeBytes, totalBytes, flushingBytes = 0 }: Space, store: StoreUse): void {
    const neededBytes = Math.min(FLUSH.factor * store.unflushedBytes, FLUSH.bytesMax);
    this.flushBytes = Math.max(0, neededBytes - flushingBytes);
    this.freeBytes = freeBytes;
    this.totalBytes = totalBytes;
    this.#bytesMin = freeBytesMin({ totalBytes });
    this.#unmeasuredBytesMax = Math.max(MIB, freeBytes * UNMEASURED_FRACTION_MAX);
    // Count only half of the free pages: they may be fragmented, and copy-on-write always needs
    // some.
    this.#reusableBytes = Math.max(0, store.unusedBytes - this.#bytesMin) / 2;
    this.#log.savesSpace = freeBytes < (this.#log.savesSpace ? SAVE_UNTIL_BYTES : SAVE_BELOW_BYTES);
  }

  /**
   * Deletes the log's ballast file if that makes a copy of this size fit; returns whether it did.
   */
  releaseReserveFor(copyBytes: number): boolean {
    if (copyBytes > this.freeBytes + RESERVE_BYTES) return false;
    this.#log.releaseReserve();
    return true;
  }

  /** Whether the log lacks space that a mostly empty store holds, and a copy of that store fits. */
  needsShrinking(usedBytes: number): boolean {
    if (this.#log.space === 'enough') return false;
    return usedBytes < Math.min(this.#reusableBytes, this.freeBytes);
  }

  get isFull(): boolean {
    return this.#availableBytes() < this.#bytesMin;
  }

  /** Whether more writes may follow the pending ones, which need space that no measurement shows. */
  hasRoomAfter(pendingBytes: number): boolean {
    return this.#availableBytes() - this.flushBytes - pendingBytes >= this.#bytesMin;
  }

  /** Whether enough space is free that nothing more must be deleted. */
  get hasRecovered(): boolean {
    return this.#availableBytes() >= 2 * this.#bytesMin;
  }

  /** Whether the next write would not raise the alarm again, as it does while a flush waits for space. */
  get mayClearAlarm(): boolean {
    return this.hasRecovered && this.hasRoomAfter(0);
  }

  /** Free pages in the store do not help once the log has run out of space. */
  #availableBytes(): number {
    return this.freeBytes + (this.#log.space === 'enough' ? this.#reusableBytes : 0);
  }
}
