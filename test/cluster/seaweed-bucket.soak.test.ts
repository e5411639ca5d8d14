/** The S3 bucket against a real store, which checks signatures and decides races itself. */
import { afterAll, beforeAll, beforeEach, expect, it } from 'vitest';
import { openBucket } from '../../src/platform/bucket/open-bucket.ts';
import type { BucketOptions } from '../../src/ports/bucket.ts';
import { bucketSuite, bytesOf, race } from './bucket-suite.ts';
import { type Seaweed, seaweedMissing, startSeaweed } from './seaweed.ts';

const missing = seaweedMissing();
let seaweed: Seaweed | undefined;
let prefixes = 0;

beforeAll(async () => {
  if (missing === undefined) seaweed = await startSeaweed();
});
afterAll(() => seaweed?.close());
beforeEach((context) => context.skip(missing !== undefined, missing));

async function open(options: Partial<BucketOptions> = {}) {
  const { endpoint, credentials } = seaweed!;
  const url = `s3://test/shop & café+(${++prefixes})`;
  return (await openBucket({ url, endpoint, credentials, ...options })).bucket;
}

bucketSuite('in SeaweedFS', open);

it('exactly one of eight concurrent swaps wins, in each of many rounds', async () => {
  const bucket = await open();
  for (let round = 0; round < 12; round++) {
    const key = `race/${round}`;
    await race(bucket, key, await race(bucket, key, undefined));
  }
});

it('lists more than one page', async () => {
  const bucket = await open();
  const keys = Array.from({ length: 1010 }, (_, at) => `log/${10_000 + at}`);
  for (let at = 0; at < keys.length; at += 10)
    await Promise.all(keys.slice(at, at + 10).map((key) => bucket.put(key, bytesOf(key))));
  expect(await bucket.list('log/')).toEqual(keys);
});

it('rejects a wrong secret access key and a missing bucket', async () => {
  const credentials = { ...seaweed!.credentials, secretAccessKey: 'wrong' };
  for (const options of [{ credentials }, { url: 's3://missing/p' }]) {
    const bucket = await open(options);
    await expect(bucket.get('k')).rejects.toMatchObject({ code: 'bucket-rejected' });
    await expect(bucket.list('')).rejects.toMatchObject({ code: 'bucket-rejected' });
  }
});
