/** Value formats: what they reject, and what their errors tell the caller. */
import { runInNewContext } from 'node:vm';
import * as v from 'valibot';
import { describe, expect, it, vi } from 'vitest';
import { bytes, json, type Keyspace, memoryStore, text } from '../../../src/store.ts';
import { rejects, rig } from '../support/rig.ts';

it.each([
  ['null', null],
  ['undefined', undefined],
  ['json', 'json'],
  ['{ encode, parse }', { encode: text.encode, parse: text.decode }],
  ['{ decode }', { decode: text.decode }],
])('rejects %s as a format, and lists the valid ones', async (shown, format) => {
  const message = `json(), text, bytes or a schema, not ${shown}`;
  await rejects(() => rig().store.keyspace('k/', format as never), 'invalid-config', message);
});

it('accepts a schema that is a function, as those of arktype are', async () => {
  const schema = Object.assign(() => {}, { '~standard': v.number()['~standard'] });
  const keys = rig().store.keyspace('k/', schema);
  await keys.put('a', 1);
  await rejects(keys.put('a', 'one' as never), 'invalid-input');
  expect(await keys.get('a')).toBe(1);
});

it('says why a value cannot be stored as text or bytes', async () => {
  const { store } = rig();
  const code = 'unsupported-value';
  await rejects(store.put('a', '\ud800'), code, 'got one with a lone surrogate');
  await rejects(store.put('a', 1 as never), code, 'got number: use keyspace(prefix, json())');
  await rejects(store.keyspace('', bytes).put('a', '' as never), code, 'Uint8Array, got string');
});

it('says why a value cannot be stored as JSON', async () => {
  const keys = rig().store.keyspace('', json<unknown>());
  const cause = new Error('not loaded');
  const toJSON = () => {
    throw cause;
  };
  await expect(keys.put('a', { toJSON })).rejects.toMatchObject({
    message: 'cannot store this object as JSON: not loaded',
    cause,
  });
  const error = await rejects(keys.put('a', undefined), 'unsupported-value');
  expect(error.message).toBe('cannot store this undefined as JSON');
});

it.each([
  ['a synchronous', v.object({ at: v.date('not a date') })],
  ['an asynchronous', v.objectAsync({ at: v.date('not a date') })],
])('does not store a value that %s schema could not read back', async (_, schema) => {
  const { store } = rig();
  const put = store.keyspace('', schema).put('a', { at: new Date(0) });
  const error = await rejects(put, 'unsupported-value', 'use strings for dates', 'not a date');
  expect(error.cause).toMatchObject({ code: 'invalid-input' });
  expect(await store.get('a')).toBeUndefined();
});

it.each(['get', 'entry'] as const)(
  '%s() reports the full key, revision and cause when a format cannot decode a value',
  async (method) => {
    const format = { encode: text.encode, decode: () => Promise.reject('truncated') };
    const keys = rig().store.keyspace('k/', format);
    const revision = await keys.put('é', '');
    await expect(keys[method]('é')).rejects.toMatchObject({
      message: 'the value of "k/é" is invalid: truncated',
      cause: 'truncated',
      details: { key: 'k/é', revision },
    });
  },
);

it.each([5, 3_000])('a format may change the %d bytes that it decodes', async (length) => {
  const mask = (value: Uint8Array): Uint8Array => {
    for (const at of value.keys()) value[at]! ^= 1;
    return value;
  };
  const keys = rig().store.keyspace('k/', {
    encode: (value: string) => mask(new TextEncoder().encode(value)),
    decode: (value: Uint8Array) => new TextDecoder().decode(mask(value)),
  });
  const value = 'h'.repeat(length);
  await keys.put('a', value);
  const seen = [];
  for (let read = 0; read < 5; read++) {
    seen.push(await keys.transaction((transaction) => transaction.get('a')));
    for await (const entry of keys.entries()) seen.push(entry.value);
    seen.push(await keys.get('a'));
  }
  expect(seen).toEqual(new Array(15).fill(value));
});

describe('a format that reuses its buffer', () => {
  const scratch = new Uint8Array(16);
  const reusing = {
    encode: (value: string) =>
      scratch.subarray(0, new TextEncoder().encodeInto(value, scratch).written),
    decode: (value: Uint8Array) => new TextDecoder().decode(value),
  };
  const values = ['AAA', 'BBB'];
  const each = <Result>(call: (value: string) => Result) => Promise.all(values.map(call));

  it.each<[string, (keys: Keyspace<string>) => Promise<unknown>]>([
    ['put', (keys) => each((value) => keys.put(value, value))],
    [
      'compareAndSet',
      (keys) => each((value) => keys.compareAndSet(value, { expected: undefined, value })),
    ],
    [
      'a transaction',
      (keys) =>
        keys.transaction((transaction) => {
          for (const value of values) transaction.put(value, value);
        }),
    ],
  ])('stores each value of %s', async (_, write) => {
    const keys = rig().store.keyspace('k/', reusing);
    // The first calls are made before the store knows whether the cluster has native commands.
    for (let round = 0; round < 2; round++) {
      await write(keys);
      expect(await each((key) => keys.get(key))).toEqual(values);
      await each((key) => keys.delete(key));
    }
  });

  it('stores each value of push and pushMany', async () => {
    const queue = rig().store.queue('q', reusing);
    const ids = [
      ...(await each((value) => queue.push(value))),
      ...(await queue.pushMany(values.map((value) => ({ value })))),
    ];
    const items = await Promise.all(ids.map((id) => queue.get(id)));
    expect(items.map((item) => item?.value)).toEqual([...values, ...values]);
  });

  it('publishes each value, also in a transaction', async () => {
    const { store } = rig();
    const topic = store.topic('t', reusing);
    const subscription = topic.subscribe();
    await subscription.ready;
    await each((value) => topic.publish(value));
    await store.transaction((transaction) => {
      for (const value of values) transaction.publish(topic, value);
    });
    const seen = [];
    for await (const { value } of subscription) if (seen.push(value) === 4) break;
    expect(seen).toEqual([...values, ...values]);
  });

  it('sets each setting', async () => {
    const { store } = rig();
    const settings = await each((name) => store.setting(name, reusing, { initial: '' }));
    await Promise.all(settings.map((setting, at) => setting.set(values[at]!)));
    expect(settings.map(({ value }) => value)).toEqual(values);
  });
});

it('a caller may reuse the buffers that it gave to the bytes format', async () => {
  const keys = rig().store.keyspace('k/', bytes);
  const buffer = new Uint8Array(1);
  await keys.transaction((transaction) => {
    for (const byte of [1, 2]) transaction.put(`${byte}`, buffer.fill(byte));
  });
  const swapped = keys.compareAndSet('2', { expected: buffer.fill(1), value: Uint8Array.of(3) });
  buffer.fill(2);
  expect(await swapped).toBe(false);
  expect([await keys.get('1'), await keys.get('2')]).toEqual([Uint8Array.of(1), Uint8Array.of(2)]);
});

it('does not start an asynchronous encode whose write has an invalid lifetime', async () => {
  const encode = vi.fn(() => Promise.reject(new Error('nothing awaits this')));
  const keys = memoryStore().keyspace('k/', { ...text, encode });
  const done = keys.transaction((transaction) => transaction.put('a', '', { ttlMs: 0 }));
  await expect(done).rejects.toMatchObject({ code: 'invalid-config' });
  expect(encode).not.toHaveBeenCalled();
});

describe.each([
  ['synchronously', (result: unknown) => result],
  ['in a promise', async (result: unknown) => result],
])('a result that encode returns %s', (_, wrap) => {
  const returning = (result: unknown) => ({
    encode: () => wrap(result) as Uint8Array,
    decode: (value: Uint8Array) => [...value],
  });
  class Pair extends Uint8Array {
    constructor(first: number) {
      super([first, first + 1]);
    }
  }

  it.each([
    ['an ArrayBuffer', Uint8Array.of(1, 2).buffer, [1, 2]],
    ['a DataView', new DataView(Uint8Array.of(0, 1, 2, 3).buffer, 1, 2), [1, 2]],
    ['a subclass with its own constructor', new Pair(1), [1, 2]],
    ['a Uint8Array of another realm', runInNewContext('Uint8Array.of(1, 2)'), [1, 2]],
  ])('is stored if it is %s', async (_, result, stored) => {
    const keys = rig().store.keyspace('k/', returning(result));
    await keys.put('a', []);
    const own = await keys.transaction((transaction) => {
      transaction.put('b', []);
      return transaction.get('b');
    });
    expect([await keys.get('a'), await keys.get('b'), own]).toEqual([stored, stored, stored]);
  });

  it.each([
    ['{"n":1}'],
    [undefined],
    [null],
    [7],
    [{}],
    [['a']],
    [[1n]],
    [[Symbol()]],
    [Uint16Array.of(258)],
    [Float32Array.of(0.5)],
  ])('is rejected if it is %o', async (result) => {
    const { store } = rig();
    await store.put('k/a', 'kept');
    const keys = store.keyspace('k/', returning(result));
    for (const write of [
      () => keys.put('a', []),
      () => keys.transaction((transaction) => transaction.put('a', [])),
      () => store.queue('q', returning(result)).push([]),
    ])
      await expect(write()).rejects.toMatchObject({ code: 'unsupported-value' });
    expect(await store.get('k/a')).toBe('kept');
  });
});

it('gives decode a Buffer when a transaction reads one that it wrote', async () => {
  const keys = rig().store.keyspace('k/', {
    encode: (value: string) => Buffer.from(value),
    decode: (value: Uint8Array) => value.toString(),
  });
  const own = await keys.transaction((transaction) => {
    transaction.put('a', 'text');
    return transaction.get('a');
  });
  expect(own).toBe('text');
});
