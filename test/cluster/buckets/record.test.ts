/** Reading and changing the cluster's record in a bucket. */
import { expect, test } from 'vitest';
import { encodeJson } from '../../../src/base/json-bytes.ts';
import type { BucketAccess } from '../../../src/cluster/record/bucket-access.ts';
import { firstRecord, RecordRepository, recordKey } from '../../../src/cluster/record/record.ts';
import type { Bucket } from '../../../src/ports/bucket.ts';
import { MemoryBucket } from '../rigs/memory-bucket.ts';

const first = firstRecord('s', 7, 'a');
const stored = { ...first, format: 1, serial: 5 };
const lease = { durationMs: 1, sessionTtlMs: 1, renewals: 1 };

function repository() {
  const bucket = new MemoryBucket();
  const access = {
    opened: { location: 'BUCKET' },
    probe: async () => {},
    request: (_: unknown, send: (bucket: Bucket) => unknown) => send(bucket),
  };
  const store = (record: object) => bucket.put(recordKey, encodeJson(record));
  return { records: new RecordRepository(access as object as BucketAccess), bucket, store };
}

test.each([
  ...['format', 'serial', 'epoch', 'clusterId', 'restores', 'revision'].map((key) => ({
    [key]: 0.5,
  })),
  ...['storeId', 'archive', 'members', 'formerArchives', 'state', 'lease'].map((key) => ({
    [key]: null,
  })),
  ...Object.keys(lease).map((key) => ({ lease: { ...lease, [key]: '1' } })),
  { state: 'sealed' },
  { state: 'sealed', sealed: null },
  { state: 'sealed', recovery: {} },
  { state: 'other', recovery: { restores: 0 } },
])('a record with %j is damaged', async (edit) => {
  const { records, store } = repository();
  await store({ ...stored, ...edit });
  await expect(records.read()).rejects.toMatchObject({
    code: 'backup-damaged',
    message: expect.stringContaining('cluster.json in BUCKET is not a cluster record'),
  });
});

test('text that is not JSON is damage, and a later format is not', async () => {
  const { records, bucket, store } = repository();
  await bucket.put(recordKey, Uint8Array.of(123));
  await expect(records.read()).rejects.toMatchObject({
    code: 'backup-damaged',
    cause: expect.any(Error),
  });
  await store({ format: 99 });
  await expect(records.read()).rejects.toMatchObject({
    code: 'format-too-new',
    message: expect.stringContaining('format 99'),
  });
});

test('only a sealed record of an upgraded store is closed to release 0.4', async () => {
  const { records } = repository();
  const sealed = { state: 'sealed', sealed: { groups: [] } } as const;
  const written = [];
  for (const fields of [{ isUpgraded: true, lease }, sealed, { ...sealed, isUpgraded: true }]) {
    await records.update(() => ({ ...first, ...fields }));
    written.push(await records.read());
  }
  expect(written).toMatchObject([
    { format: 1, serial: 1 },
    { format: 1, serial: 2 },
    { format: 2, serial: 3 },
  ]);
});

test('an update is repeated on what another writer has stored, up to twenty times', async () => {
  const { records, store } = repository();
  const racing = (races: number) => {
    let attempts = 0;
    return records.update((found) => {
      if (++attempts <= races) void store({ ...stored, epoch: attempts });
      return { ...first, ...found, restores: 1 };
    });
  };
  expect(await racing(19)).toMatchObject({ epoch: 19, restores: 1, serial: 6 });
  await expect(racing(20)).rejects.toMatchObject({
    code: 'bucket-failed',
    message: expect.stringContaining('20 attempts'),
  });
});

test.each([
  [{ serial: 4 }, 1],
  [{ serial: 5 }, 2],
  [{ serial: 1, storeId: 'recreated' }, 2],
  [{ serial: 1, archive: 'recreated' }, 2],
])('after a response with %j, the latest record has the epoch %i', async (fields, epoch) => {
  const { records, store } = repository();
  for (const record of [stored, { ...stored, epoch: 2, ...fields }]) {
    await store(record);
    await records.read();
  }
  expect(records.latest!.epoch).toBe(epoch);
});
