/** Value formats: what they reject, and what their errors tell the caller. */
import * as v from 'valibot';
import { expect, it } from 'vitest';
import { bytes, json, text } from '../../../src/store.ts';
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
