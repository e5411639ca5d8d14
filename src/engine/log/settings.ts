/** Settings of the log, each with its range, its default and the reason for it. */
import { QuorateError } from '../../base/errors.ts';
import { maxEntryDataBytes, recordBytesMax } from './batch-format.ts';
import { segmentHeaderBytes } from './segment-format.ts';

const KIB = 2 ** 10;
const MIB = 2 ** 20;

/**
 * The size used while the disk is nearly full: for new segments, for retained entries, and for the
 * data between flushes.
 */
export const lowSpaceBytes = 2 * MIB;
/** What it keeps even then for a backup, which must start again from a snapshot if it misses an entry. */
export const lowSpaceBackupBytes = 16 * MIB;

/** Options of the write-ahead log. @inline */
export interface LogOptions {
  /**
   * The segment size, a multiple of 4 KiB, fixed when the directory is created. Larger segments are
   * preallocated less often; smaller ones free space sooner. Default 64 MiB.
   */
  readonly segmentBytes?: number;
  /**
   * The size of the first segment. Each later one is four times larger, up to `segmentBytes`, so a
   * small log uses little space. Default 1 MiB.
   */
  readonly firstSegmentBytes?: number;
  /**
   * The maximum size of a write batch. It must hold the largest entry and be at most half a
   * segment. Default 16 MiB, or half a segment if that is less.
   */
  readonly batchBytesMax?: number;
  /** The size of the entry cache for all groups, including object overhead. Default 64 MiB. */
  readonly cacheBytesMax?: number;
  /** The size of the cache of entries read from disk, for all groups. Default 16 MiB. */
  readonly readBackBytesMax?: number;
  /**
   * Reserved space that is released when the disk is full. Less is reserved while segments are
   * small, and 0 disables it. Default 32 MiB.
   */
  readonly reserveBytes?: number;
  /**
   * The maximum number of groups in this directory. Their votes must fit in one slot, and their
   * header records in a quarter of a segment. Default 16,384, or as many as fit.
   */
  readonly groupsMax?: number;
  /** How many obsolete segments are retained for reuse. Default 2. */
  readonly spareSegmentsMax?: number;
  /**
   * Starts even if durable data is corrupt, by truncating the log there and barring its groups from
   * voting until they have caught up. Use it only if peers can supply the lost entries. Default
   * false.
   */
  readonly repair?: boolean;
}

export type LogSettings = Required<LogOptions>;

function sizesOf(options: LogOptions) {
  const segmentBytes = options.segmentBytes ?? 64 * MIB;
  const half = Math.floor((segmentBytes - segmentHeaderBytes) / 2);
  return { segmentBytes, half, batchBytesMax: options.batchBytesMax ?? Math.min(16 * MIB, half) };
}

/** An entry must fit into one batch, with its headers. */
export function largestEntryBytes(options: LogOptions): number {
  return sizesOf(options).batchBytesMax - KIB;
}

/** @throws QuorateError `invalid-config` naming the setting. */
export function logSettings(options: LogOptions = {}): LogSettings {
  const { segmentBytes, half, batchBytesMax } = sizesOf(options);
  const groupsFit = Math.floor((segmentBytes - segmentHeaderBytes) / 4 / recordBytesMax);
  const settings: LogSettings = {
    segmentBytes,
    firstSegmentBytes: options.firstSegmentBytes ?? Math.min(MIB, segmentBytes),
    batchBytesMax,
    cacheBytesMax: options.cacheBytesMax ?? 64 * MIB,
    readBackBytesMax: options.readBackBytesMax ?? 16 * MIB,
    reserveBytes: options.reserveBytes ?? 32 * MIB,
    groupsMax: options.groupsMax ?? Math.min(16_384, groupsFit),
    spareSegmentsMax: options.spareSegmentsMax ?? 2,
    repair: options.repair ?? false,
  };
  check('segmentBytes', settings.segmentBytes, 8 * KIB, 2 ** 31);
  check('firstSegmentBytes', settings.firstSegmentBytes, 8 * KIB, segmentBytes);
  for (const name of ['segmentBytes', 'firstSegmentBytes'] as const) {
    if (settings[name] % (4 * KIB) !== 0)
      throw wrong(name, settings[name], 'a multiple of the page size');
  }
  check('batchBytesMax', settings.batchBytesMax, KIB, Math.min(half, maxEntryDataBytes));
  check('cacheBytesMax', settings.cacheBytesMax, 0, 2 ** 40);
  check('readBackBytesMax', settings.readBackBytesMax, 0, 2 ** 40);
  check('reserveBytes', settings.reserveBytes, 0, 2 ** 40);
  check('groupsMax', settings.groupsMax, 1, Math.min(20_000, groupsFit));
  check('spareSegmentsMax', settings.spareSegmentsMax, 0, 1024);
  return settings;
}

function check(name: string, value: number, least: number, most: number): void {
  if (!Number.isSafeInteger(value) || value < least || value > most) {
    throw wrong(name, value, `an integer in ${least} … ${most}`);
  }
}

function wrong(name: string, value: number, must: string): QuorateError {
  return new QuorateError('invalid-config', `the log's ${name} must be ${must}, not ${value}`, {
    details: { setting: name, value },
  });
}
