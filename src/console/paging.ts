/** Cuts lists into pages, and never without their total. */
import type { Fields } from './fields.ts';
import { type Listed, type Paged, rowsMax } from './protocol.ts';

/** The rows of the names after the request's `cursor`, in order. A name without a row is left out. */
export async function pageOf<Item>(
  names: Iterable<string>,
  fields: Fields,
  rowOf: (name: string) => Promise<Item | undefined>,
): Promise<Paged<Item>> {
  const all = [...names];
  const cursor = fields.optionalText('cursor');
  const rest = all.filter((name) => cursor === undefined || name > cursor).sort();
  const rows = await Promise.all(rest.slice(0, rowsMax).map(rowOf));
  return {
    items: rows.filter((row) => row !== undefined),
    next: rest.length > rowsMax ? rest[rowsMax - 1] : undefined,
    total: all.length,
  };
}

/** The start of a list that is part of a row. */
export function firstOf<Item>(items: readonly Item[], count = 20): Listed<Item> {
  return { items: items.slice(0, count), total: items.length };
}
