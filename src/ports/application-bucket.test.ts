import { expect, it, vi } from 'vitest';
import { MemoryBucket } from '../../test/cluster/rigs/memory-bucket.ts';
import { FreeablePool } from '../base/freeable-bytes.ts';
import { adaptBucket } from './application-bucket.ts';

it("gives an application's bucket bytes that fill their buffer", async () => {
  const bucket = new MemoryBucket();
  const put = vi.spyOn(bucket, 'put');
  await adaptBucket(bucket).put('k', Uint8Array.of(1, 2, 3).subarray(0, 2));
  expect([...new Uint8Array(put.mock.lastCall![1].buffer)]).toEqual([1, 2]);
});

it.each(['put', 'swap'] as const)(
  "gives an application's %s bytes that it may keep",
  async (name) => {
    const bucket = new MemoryBucket();
    const write = vi.spyOn(bucket, name);
    const pool = new FreeablePool(2);
    const bytes = pool.take(2).fill(7);
    await adaptBucket(bucket)[name]('k', bytes, undefined);
    pool.free(bytes);
    expect([...write.mock.lastCall![1]]).toEqual([7, 7]);
  },
);
