/** Digests of a store's state. A machine's `hash()` covers its keys, but only counts the changes to its records. */
import { createHash } from 'node:crypto';
import type { KvMachine } from '../../src/kv/machine.ts';
import { scanRows } from '../../src/primitives/records/record-table.ts';

/** A digest per record, ignoring the order of fields, which depends on when it was last parsed. */
export function recordsOf(machine: KvMachine): Map<string, string> {
  const snapshot = machine.recordSnapshot();
  const digests = new Map<string, string>();
  for (const [key, row] of scanRows(snapshot, '', '\xff', false)) {
    const end = row.includes(10) ? row.indexOf(10) : row.length;
    const line = canonical(JSON.parse(Buffer.from(row.subarray(0, end)).toString()));
    digests.set(key, createHash('sha1').update(line).update(row.subarray(end)).digest('hex'));
  }
  snapshot.close();
  return digests;
}

/** The machine's hash, a space, and a digest of its records. Release 0.2 has no records. */
export function digestOf(machine: KvMachine): string {
  const records = 'recordSnapshot' in Object(machine) ? [...recordsOf(machine)] : [];
  return `${machine.hash()} ${createHash('sha1').update(JSON.stringify(records)).digest('hex')}`;
}

export function canonical(value: unknown): string {
  return JSON.stringify(value, (_, inner: unknown) =>
    typeof inner === 'object' && inner !== null && !Array.isArray(inner)
      ? Object.fromEntries(Object.entries(inner).sort(([a], [b]) => (a < b ? -1 : 1)))
      : inner,
  );
}
