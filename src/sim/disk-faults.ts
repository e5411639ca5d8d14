/** The latency and fault settings of a simulated disk. */
import type { ErrorCode } from '../base/errors.ts';

/** A range that is sampled uniformly. */
export type RangeMs = readonly [fromMs: number, toMs: number];

/** Disk latencies and faults. Probabilities are per operation, from 0 to 1. */
export interface DiskFaults {
  /** The latency of operations other than syncs. */
  readonly operationMs: RangeMs;
  /** How long syncs and durable writes take. */
  readonly syncMs: RangeMs;
  /** The probability that an operation is delayed by `stallMs`. */
  readonly stallChance: number;
  readonly stallMs: RangeMs;
  readonly readErrorChance: number;
  readonly writeErrorChance: number;
  readonly syncErrorChance: number;
  /** The probability of a short write, which is reported as such. */
  readonly shortWriteChance: number;
  /** The probability that a write goes to the wrong offset and reports success. */
  readonly misdirectedWriteChance: number;
  /** The probability that a read finds a permanently flipped bit. */
  readonly rotChance: number;
}

/** A fast disk that never fails. */
export const healthyDisk: DiskFaults = {
  operationMs: [0.01, 0.1],
  syncMs: [0.1, 0.4],
  stallChance: 0,
  stallMs: [0, 0],
  readErrorChance: 0,
  writeErrorChance: 0,
  syncErrorChance: 0,
  shortWriteChance: 0,
  misdirectedWriteChance: 0,
  rotChance: 0,
};

/** The kinds of disk operations that faults distinguish. */
export type DiskOperation = 'read' | 'write' | 'sync' | 'names';

/** A scheduled error; see `SimVolume.failNext`. */
export interface PlannedFailure {
  readonly operation: DiskOperation;
  readonly code: Extract<
    ErrorCode,
    'disk-failed' | 'disk-full' | 'short-write' | 'disk-sync-failed' | 'permission-denied'
  >;
  /** Only for this path; any by default. */
  readonly path?: string;
  /** How many matching operations succeed first. */
  after?: number;
  /** How many fail; 1 by default. */
  times?: number;
}
