import { expect, it } from 'vitest';
import type { AppliedBatch } from '../../primitives/native/batch-runner.ts';
import { LocalResults, localResultLimits } from './local-results.ts';

const batch = Uint8Array.of(1);
const ran: AppliedBatch = { calls: [], results: [[null, 1, 0]] };

it.each([
  ['its batch ran', batch, ran, ran],
  ['another batch ran', Uint8Array.of(9), ran, undefined],
  ['an attempt ran no calls', batch, { calls: [], results: [] }, undefined],
])('has the right results if %s', async (_, bytes, applied, expected) => {
  const results = new LocalResults();
  const racing = results.before(Promise.resolve(), batch.slice());
  results.applied(bytes, applied);
  expect(await racing).toBe(expected);
});

it("bounds the batches that wait, and frees them with the leader's failure", async () => {
  const results = new LocalResults();
  const failure = Promise.reject(new Error('no leader'));
  const races = Array.from({ length: localResultLimits.batches }, () =>
    results.before(failure, batch),
  );
  expect(results.accepts(batch)).toBe(false);
  await Promise.all(races);
  expect(results.accepts(batch)).toBe(true);
});
