import { expect, test } from 'vitest';
import { revisionsPerRestore } from '../../../member/backup/restore-bumps.ts';
import { UnflushedWrites } from './unflushed-writes.ts';

const [old, recovered] = [7, revisionsPerRestore + 5];

function afterOneWrite(): UnflushedWrites {
  const writes = new UnflushedWrites();
  writes.acknowledged(old);
  return writes;
}

function reportsLoss(writes: UnflushedWrites, revision: number): boolean {
  const end = writes.begin();
  writes.uploaded(writes.count, revision);
  return end();
}

test('reports a loss until the next write', () => {
  const writes = afterOneWrite();
  expect([reportsLoss(writes, recovered), reportsLoss(writes, recovered)]).toEqual([true, true]);
  writes.acknowledged(recovered);
  expect(reportsLoss(writes, recovered)).toBe(false);
});

test('an upload after the recovery does not hide the loss', () => {
  const writes = afterOneWrite();
  writes.uploaded(1, recovered);
  writes.acknowledged(recovered);
  expect(reportsLoss(writes, recovered)).toBe(true);
});

test.each([
  [1, false],
  [0, true],
])('after an upload that began at %i writes, the first may be lost: %s', (upTo, mayBeLost) => {
  const writes = afterOneWrite();
  writes.uploaded(upTo, old);
  expect(reportsLoss(writes, recovered)).toBe(mayBeLost);
});

test('a late acknowledgement of the replaced cluster counts as lost', () => {
  const writes = new UnflushedWrites();
  expect(reportsLoss(writes, recovered)).toBe(false);
  writes.acknowledged(old);
  expect(reportsLoss(writes, recovered)).toBe(true);
});
