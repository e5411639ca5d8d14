/** Cuts lists into pages, and never without their total. */
import { partitionPoint } from '../base/partition-point.ts';
import type { Fields } from './fields.ts';
import { type Listed, type Paged, rowsMax } from './protocol.ts';

/** The rows of the names after the request's `cursor`, in order. A name without a row is left out. */
export async function pageOf<Item>(
  names: Iterable<string>,
  fields: Fields,
  rowOf: (name: string) => Promise<Item | undefined>,
): Promise<Paged<Item>> {
  const cursor = fields.optionalText('cursor');
  // Sorting all names would block the event loop, so only the first ones are kept.
  const rest: string[] = [];
  let total = 0;
  for (const name of names) {
    total++;
    if (
      (cursor !== undefined && name <= cursor) ||
      (rest.length > rowsMax && name > rest[rowsMax]!)
    )
      continue;
    rest.splice(
      partitionPoint(0, rest.length, (at) => rest[at]! < name),
      0,
      name,
    );
    rest.length = Math.min(rest.length, rowsMax + 1);
  }
  const rows = await Promise.all(rest.slice(0, rowsMax).map(rowOf));
  return {
    items: rows.filter((row) => row !== undefined),
    next: rest.length > rowsMax ? rest[rowsMax - 1] : undefined,
    total,
  };
}

/** The start of a list that is part of a row. */
export function firstOf<Item>(items: readonly Item[], count = 20): Listed<Item> {
  return { items: items.slice(0, count), total: items.length };
}
