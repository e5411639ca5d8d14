/**
 * Bounds the work of one log entry. A small call can touch much data, and a batch can repeat it a
 * thousand times, so the machine stops at the budget and the client sends the remaining calls again.
 *
 * Every replica must stop at the same call. Costs therefore depend only on the entry and the state,
 * never on caches, and changing a number here needs a new cluster feature.
 */
import { definedValues } from '../../base/prototypes.ts';
import type { Records } from '../records/records.ts';

/** The work allowed per log entry, in bytes. Other work counts as the bytes that take as long. */
export const budgetBytes = 8 * 2 ** 20;
const recordChangeBytes = 200;
/** What {@link sizeOf} counts for a value, apart from its text or contents. */
const valueBytes = 8;
export const keyChangeBytes = 400;
/** The flat charge for a range scan, which may have to skip any number of deleted keys. */
export const rangeScanBytes = 256 * 1024;

export class EntryBudget {
  readonly #records: Records;
  #bytes = 0;
  #changesBefore = 0;

  constructor(records: Records) {
    this.#records = records;
  }

  get isSpent(): boolean {
    const changes = this.#records.changes - this.#changesBefore;
    return this.#bytes + changes * recordChangeBytes > budgetBytes;
  }

  renew(): void {
    this.#bytes = 0;
    this.#changesBefore = this.#records.changes;
  }

  charge(bytes: number): void {
    this.#bytes += bytes;
  }
}

/** The approximate length of a value as JSON. Not recursive, because a client chooses the depth. */
export function sizeOf(value: unknown): number {
  if (typeof value !== 'object' || value === null) return sizeOfScalar(value);
  let size = 0;
  // Objects still to visit. Allocated lazily, because most results are flat.
  let open: object[] | undefined;
  for (let next: object | undefined = value; next !== undefined; next = open?.pop()) {
    const values: readonly unknown[] = Array.isArray(next) ? next : definedValues(next);
    for (let at = 0; at < values.length; at++) {
      const inner = values[at];
      if (typeof inner === 'string') size += inner.length;
      if (inner !== undefined) size += valueBytes;
      if (typeof inner !== 'object' || inner === null) continue;
      open ??= [];
      open.push(inner);
    }
  }
  return size;
}

function sizeOfScalar(value: unknown): number {
  // Undefined counts as 0, because a replica that read the record back from JSON lacks such fields.
  return value === undefined ? 0 : valueBytes + (typeof value === 'string' ? value.length : 0);
}
