import { expect, it } from 'vitest';
import type { AppliedBatch } from '../../primitives/native/batch-runner.ts';
import { LocalResults, localResultLimits } from './local-results.ts';

const [batch, local, remote] = [Uint8Array.of(1), Uint8Array.of(2), Uint8Array.of(3)];
const ran: AppliedBatch = { calls: [], results: [[null, 1, 0]] };

it.each([
  ['its batch ran', batch, ran, local, local],
  ['another batch ran', Uint8Array.of(9), ran, local, remote],
  ['an attempt ran no calls', batch, { calls: [], results: [] }, local, remote],
  ['this member cannot respond', batch, ran, undefined, remote],
])('chooses the right response if %s', async (_, bytes, applied, response, expected) => {
  const results = new LocalResults(() => response);
  const racing = results.race(batch.slice(), Promise.resolve(remote));
  results.applied(bytes, applied);
  expect(await racing).toBe(expected);
});

it("bounds the batches that wait, and frees them with the leader's failure", async () => {
  const results = new LocalResults(() => local);
  const failure = Promise.reject(new Error('no leader'));
  const races = Array.from({ length: localResultLimits.batches }, () =>
    results.race(batch, failure),
  );
  expect(results.accepts(batch)).toBe(false);
  await expect(Promise.all(races)).rejects.toThrow('no leader');
  expect(results.accepts(batch)).toBe(true);
});
