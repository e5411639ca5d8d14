import { expect, it } from 'vitest';
import { EntryCache } from './entry-metadata.ts';

const bytesMax = 2 ** 20;
const entryBytes = 100;

/** A group's cached entries. Each has its index as its ticket. */
function groupIn(cache: EntryCache) {
  const group = {
    first: 1,
    last: 0,
    cacheFirst: () => group.first,
    uncacheDurable(index: number) {
      cache.dropped(entryBytes * (index + 1 - group.first));
      group.first = index + 1;
    },
    append: () => cache.added(group, ++group.last, group.last, entryBytes),
  };
  return group;
}

it("a busy group's small appends do not use up the tracked appends, which would evict an idle group's entries", () => {
  const cache = new EntryCache(bytesMax);
  const [idle, busy] = [groupIn(cache), groupIn(cache)];
  idle.append();
  while (busy.last < 100_000) {
    busy.append();
    cache.trim(busy.last);
    busy.uncacheDurable(busy.last);
  }
  expect([idle.first, cache.bytes]).toEqual([1, entryBytes]);
});

it('a full cache evicts only durable entries, and little more than it must', () => {
  const cache = new EntryCache(bytesMax);
  const group = groupIn(cache);
  while (group.last < 20_000) group.append();
  cache.trim(15);
  expect(group.first).toBe(11);
  cache.trim(group.last);
  expect(cache.bytes).toBeLessThanOrEqual(bytesMax);
  expect(cache.bytes).toBeGreaterThan(0.999 * bytesMax);
});
