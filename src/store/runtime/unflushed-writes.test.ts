import { expect, test } from 'vitest';
import { revisionsPerRestore } from '../../kv/restore-gap.ts';
import { UnflushedWrites } from './unflushed-writes.ts';

const [old, recovered] = [7, revisionsPerRestore + 5];

function afterOneWrite(): UnflushedWrites {
  const writes = new UnflushedWrites();
  writes.acknowledged(old);
  return writes;
}

test('a flush of all writes reports a loss until the next write', () => {
  const writes = afterOneWrite();
  expect([writes.begin()(recovered), writes.begin()(recovered)]).toEqual([true, true]);
  writes.acknowledged(recovered);
  expect(writes.begin()(recovered)).toBe(false);
});

test('a caller learns of its loss after another has dealt with it', () => {
  const writes = afterOneWrite();
  writes.begin()(recovered);
  writes.acknowledged(recovered);
  writes.begin()(recovered);
  expect([writes.begin(0)(recovered), writes.begin(1)(recovered)]).toEqual([true, false]);
});

test.each([0, 1])('a flush of the writes since %i leaves the report for the others', (since) => {
  const writes = afterOneWrite();
  writes.begin(since)(recovered);
  writes.acknowledged(recovered);
  expect(writes.begin()(recovered)).toBe(true);
});

test.each([undefined, 0])('a flush since %s protects the writes of every caller', (since) => {
  const writes = afterOneWrite();
  writes.begin(since)(old);
  expect([writes.begin()(recovered), writes.begin(0)(recovered)]).toEqual([false, false]);
});

test('a write that was acknowledged during the upload is not covered by it', () => {
  const writes = afterOneWrite();
  const end = writes.begin();
  writes.acknowledged(old);
  expect([end(old), writes.begin()(recovered)]).toEqual([false, true]);
});

test('a late acknowledgement of the replaced cluster counts as lost', () => {
  const writes = new UnflushedWrites();
  expect(writes.begin()(recovered)).toBe(false);
  writes.acknowledged(old);
  expect(writes.begin()(recovered)).toBe(true);
});
