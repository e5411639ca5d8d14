import { describe, expect, test } from 'vitest';
import { emptyConfiguration } from './configuration.ts';
import type { Entry } from './entry.ts';
import { Unstable } from './unstable.ts';

function entriesOf(terms: readonly number[], first: number): Entry[] {
  const data = new Uint8Array();
  return terms.map((term, i) => ({ type: 'normal', term, index: first + i, data }));
}

function unstable(terms: readonly number[], first = 5): Unstable {
  const made = new Unstable(first);
  if (terms.length > 0) made.append(entriesOf(terms, first));
  return made;
}

const snapshot = { index: 9, term: 3, configuration: emptyConfiguration, data: new Uint8Array() };

describe('the tail of the log that is not yet in stable storage', () => {
  test('returns each entry for writing only once', () => {
    const made = unstable([1, 1]);
    expect(made.unwritten()).toHaveLength(2);
    made.markWritten();
    expect(made.unwritten()).toEqual([]);
    made.append(entriesOf([1], 7));
    expect(made.unwritten().map(({ index }) => index)).toEqual([7]);
  });

  // The unstable entries are (5, 1) (6, 1) (7, 2).
  test.each([
    ['the last entry', { index: 7, term: 2 }, 8],
    ['a middle entry', { index: 6, term: 1 }, 7],
    ['an entry with another term', { index: 6, term: 9 }, 5],
    ['an entry that is already stable', { index: 4, term: 1 }, 5],
    ['an entry beyond the end', { index: 8, term: 2 }, 5],
  ])(
    'marks entries as stable only up to an index and term that it holds, when storage confirms %s',
    (_, position, offset) => {
      const made = unstable([1, 1, 2]);
      made.markWritten();
      made.markStable(position);
      expect(made).toMatchObject({ offset, end: 8, empty: offset === 8 });
    },
  );

  test('truncates at a conflict and returns the replacements for writing', () => {
    const made = unstable([1, 1, 1]);
    made.markWritten();
    made.append(entriesOf([2], 6));
    expect(made.lastIndex()).toBe(6);
    expect(made.unwritten().map(({ index, term }) => [index, term])).toEqual([[6, 2]]);
  });

  test('starts at an earlier index when a conflicting append replaces entries that were already stable', () => {
    const made = unstable([]);
    made.append(entriesOf([2], 3));
    expect(made).toMatchObject({ offset: 3, end: 4, hasUnwritten: true });
  });

  test('rejects a gap', () => {
    expect(() => unstable([1]).append(entriesOf([1], 7))).toThrow(/gap/);
  });

  test('a snapshot replaces all entries, is returned for writing only once, and is dropped once it is stable', () => {
    const made = unstable([1, 1]);
    made.restore(snapshot);
    expect(made).toMatchObject({ offset: 10, empty: true });
    expect([made.lastIndex(), made.term(9), made.term(6)]).toEqual([9, 3, undefined]);
    expect(made.unwrittenSnapshot()).toBe(snapshot);
    made.markWritten();
    expect(made.unwrittenSnapshot()).toBeUndefined();
    made.markSnapshotStable(8);
    expect(made.snapshot).toBe(snapshot);
    made.markSnapshotStable(9);
    expect(made.snapshot).toBeUndefined();
  });

  test('returns a newer snapshot even if an older one was already returned', () => {
    const made = unstable([]);
    made.restore(snapshot);
    made.markWritten();
    made.restore({ ...snapshot, index: 20 });
    made.markSnapshotStable(9);
    expect(made.unwrittenSnapshot()?.index).toBe(20);
  });

  test('keeps entries that follow a snapshot', () => {
    const made = unstable([]);
    made.restore(snapshot);
    made.append(entriesOf([3, 4], 10));
    expect([made.lastIndex(), made.term(10), made.term(9)]).toEqual([11, 3, 3]);
  });
});
