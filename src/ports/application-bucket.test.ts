import { expect, it, vi } from 'vitest';
import { MemoryBucket } from '../../test/cluster/rigs/memory-bucket.ts';
import { adaptBucket } from './application-bucket.ts';

it("gives an application's bucket bytes that fill their buffer", async () => {
  const bucket = new MemoryBucket();
  const put = vi.spyOn(bucket, 'put');
  await adaptBucket(bucket).put('k', Uint8Array.of(1, 2, 3).subarray(0, 2));
  expect([...new Uint8Array(put.mock.lastCall![1].buffer)]).toEqual([1, 2]);
});
