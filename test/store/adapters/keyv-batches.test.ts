/** Keyv's bulk calls on stored keys, when they have several parts. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { TtlMap } from '../../../src/adapters/ttl-map.ts';
import { KeyvStorage } from '../../../src/keyv.ts';
import { rig } from '../support/rig.ts';

const keys = Array.from({ length: 1_001 }, (_, at) => `${at}`);
const last = '1000';
const entries = keys.map((key) => ({ key, value: 'batch' }));
const calls = {
  getMany: (storage: KeyvStorage) => storage.getMany(keys),
  setMany: (storage: KeyvStorage) => storage.setMany(entries),
  deleteMany: (storage: KeyvStorage) => storage.deleteMany(keys),
  set: (storage: KeyvStorage) => storage.set(last, 'single'),
  setFew: (storage: KeyvStorage) => storage.setMany([{ key: last, value: 'few' }]),
  delete: (storage: KeyvStorage) => storage.delete(last),
  clear: (storage: KeyvStorage) => storage.clear(),
};

function spyOn(method: 'get' | 'put' | 'discard') {
  const spy = vi.spyOn(TtlMap.prototype, method);
  onTestFinished(() => spy.mockRestore());
  return spy;
}

it.each([
  ['getMany', 'get', keys.map((key) => (key === last ? 'single' : undefined))],
  ['setMany', 'put', keys.map(() => true)],
  ['deleteMany', 'discard', true],
] as const)('%s() has at most 1,000 calls in flight', async (name, method, expected) => {
  const storage = new KeyvStorage(rig().store);
  await calls.set(storage);
  const spy = spyOn(method);
  const result = calls[name](storage);
  expect(spy).toHaveBeenCalledTimes(1_000);
  expect(await result).toEqual(expected);
  expect(spy).toHaveBeenCalledTimes(1_001);
});

it.each([
  ['setMany', 'set', 'single'],
  ['setMany', 'setFew', 'few'],
  ['setMany', 'delete', undefined],
  ['setMany', 'clear', undefined],
  ['deleteMany', 'set', 'single'],
] as const)('the last part of %s() does not undo a later %s', async (first, second, expected) => {
  const storage = new KeyvStorage(rig().store);
  await Promise.all([calls[first](storage), calls[second](storage)]);
  expect(await storage.get(last)).toBe(expected);
});

it('a write of another key does not wait for a batch', async () => {
  const storage = new KeyvStorage(rig().store);
  const spy = spyOn('put');
  const writes = [calls.setMany(storage), storage.set('other', 'single')];
  expect(spy.mock.lastCall?.[0]).toBe('other');
  await Promise.all(writes);
});

it('a TTL counts from the call, however long its write has waited', async () => {
  const t = rig();
  const storage = new KeyvStorage(t.store);
  spyOn('put').mockImplementationOnce(() => t.sleep(5_000));
  const writes = Promise.all([
    storage.setMany([...entries, { key: 'late', value: 1, ttl: 6_000 }]),
    storage.set(last, 1, 6_000),
    storage.set('1', 1, 4_000),
  ]);
  await t.pass(5_100);
  await writes;
  expect(await storage.hasMany(['late', last, '1'])).toEqual([true, true, false]);
  await t.pass(1_000);
  expect(await storage.hasMany(['late', last])).toEqual([false, false]);
});

it('a write waits for a batch that itself had to wait', async () => {
  const storage = new KeyvStorage(rig().store);
  const [first, second] = [calls.setMany(storage), calls.deleteMany(storage)];
  await first;
  await Promise.all([second, calls.set(storage)]);
  expect(await storage.getMany(['0', last])).toEqual([undefined, 'single']);
});

it('a failed batch starts no further part, and does not fail the writes behind it', async () => {
  const storage = new KeyvStorage(rig().store);
  spyOn('put').mockRejectedValueOnce(new Error('failed'));
  const [batch, single] = [calls.setMany(storage), storage.set('1', 'single')];
  await expect(batch).rejects.toThrow('failed');
  await single;
  expect(await storage.getMany([last, '1'])).toEqual([undefined, 'single']);
});
