import { expect, it, vi } from 'vitest';
import { MemoryBucket } from '../../test/cluster/rigs/memory-bucket.ts';
import { freeableBytes, freeBytes } from '../base/freeable-bytes.ts';
import { adaptBucket } from './application-bucket.ts';

it("gives an application's bucket bytes that fill their buffer", async () => {
  const bucket = new MemoryBucket();
  const put = vi.spyOn(bucket, 'put');
  await adaptBucket(bucket).put('k', Uint8Array.of(1, 2, 3).subarray(0, 2));
  expect([...new Uint8Array(put.mock.lastCall![1].buffer)]).toEqual([1, 2]);
});

it("gives an application's bucket bytes that it may keep", async () => {
  const bucket = new MemoryBucket();
  const put = vi.spyOn(bucket, 'put');
  const bytes = freeableBytes(2).fill(7);
  await adaptBucket(bucket).put('k', bytes);
  freeBytes(bytes);
  expect([...put.mock.lastCall![1]]).toEqual([7, 7]);
});
