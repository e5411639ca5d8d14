/** The limits of a transaction: its size in bytes, the TTLs of its puts, and its reruns. */
import { describe, expect, it } from 'vitest';
import { durationMsMax } from '../../../src/base/check-number.ts';
import { embeddedRequestBytesMax } from '../../../src/primitives/native/protocol.ts';
import type { Writes } from '../../../src/store/writes/write-buffer.ts';
import { bytes } from '../../../src/store.ts';
import { rejects, rig } from '../support/rig.ts';

describe('the size that an oversized transaction reports', () => {
  const huge = new Uint8Array(embeddedRequestBytesMax);
  type Write = (writes: Writes<string>, t: ReturnType<typeof rig>) => unknown;
  async function bytesWith(write: Write): Promise<number> {
    const t = rig();
    await t.store.get('k');
    const call = t.store.transaction((txn) => {
      write(txn, t);
      txn.in(t.store.keyspace('raw/', bytes)).put('huge', huge);
    });
    return Number((await rejects(call, 'request-too-large')).details?.bytes);
  }
  const ttl = { ttlMs: 1_000 };

  it.each<[number, string, Write]>([
    [14, 'a put', (w) => w.put('key', 'value')],
    [9, 'a deletion', (w) => w.delete('key')],
    [37, 'a put with a TTL', (w) => w.put('key', 'value', ttl)],
    [37, 'a put that gains a TTL', (w) => [w.put('key', 'v'), w.put('key', 'value', ttl)]],
    [37, 'a repeated put with a TTL', (w) => [w.put('key', 'v', ttl), w.put('key', 'value', ttl)]],
    [9, 'a put with a TTL that is then deleted', (w) => [w.put('key', 'v', ttl), w.delete('key')]],
  ])('includes %i bytes for %s', async (size, _, write) => {
    expect((await bytesWith(write)) - (await bytesWith(() => {}))).toBe(size);
  });

  it.each<[string, (value: string) => Write]>([
    ['an item', (value) => (w, t) => w.push(t.queue, value)],
    ['a message', (value) => (w, t) => w.publish(t.store.topic('t'), value)],
    ['an event', (value) => (w, t) => w.send(t.queue, 'id', 'name', value)],
  ])('grows with the value of %s', async (_, writing) => {
    expect((await bytesWith(writing('12345'))) - (await bytesWith(writing('')))).toBe(5);
  });
});

describe('a put in a transaction', () => {
  const put = (options: object) => rig().store.transaction((txn) => txn.put('k', 'v', options));

  it.each([1, durationMsMax, null, undefined])('accepts a ttlMs of %s', async (ttlMs) => {
    await expect(put({ ttlMs })).resolves.toBeUndefined();
  });

  it.each([0.5, durationMsMax + 1, Number.NaN])('rejects a ttlMs of %s', async (ttlMs) => {
    await rejects(put({ ttlMs }), 'invalid-config', 'ttlMs is');
  });

  it('rejects an unknown option', async () => {
    await rejects(put({ colour: 1 }), 'invalid-config', 'colour');
  });
});

describe('a transaction that conflicts 25 times, under a default timeout of one second,', () => {
  async function conflicting(runMs: number, options = {}): Promise<number> {
    const t = rig('native', {}, { timeoutMs: 1_000 });
    await t.pass(500);
    let runs = 0;
    const call = t.store.transaction(async (txn) => {
      await txn.get('k');
      if (++runs <= 25) await t.other.put('k', 'theirs');
      await t.sleep(runMs);
      txn.put('k', 'ours');
      return runs;
    }, options);
    return t.within(26 * runMs, call);
  }

  it.each([
    [20, 50],
    [10, 500],
  ])('times out after %i runs of %i ms', async (runs, runMs) => {
    await rejects(conflicting(runMs), 'timeout', `in all ${runs} runs`);
  });

  it('commits if its own timeout is longer', async () => {
    expect(await conflicting(50, { timeoutMs: 2_000 })).toBe(26);
  });
});

it('a transaction fetches a key once however often it reads it, and commits nothing if it only reads', async () => {
  const t = rig();
  await t.store.transaction(async (txn) => [await txn.get('k'), await txn.get('k')]);
  expect([t.sent('range'), t.sent('write')]).toEqual([1, 0]);
});
