/** Invalid input is rejected immediately with a specific error, instead of failing later. */
import { existsSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import {
  bytes,
  connectStore,
  json,
  memoryStore,
  openStore,
  type Store,
  text,
} from '../../../src/store.ts';

type Call = (store: Store) => unknown;
const nothing = (): void => {};

const refused: Readonly<Record<string, readonly [code: string, Call]>> = {
  'a ttlMs of NaN': ['invalid-config', (s) => s.put('a', 'b', { ttlMs: Number.NaN })],
  'a timeoutMs of NaN': ['invalid-config', (s) => s.get('a', { timeoutMs: Number.NaN })],
  'a negative waitMs': ['invalid-config', (s) => s.lock('a', nothing, { waitMs: -1 })],
  'a waitMs that is text': [
    'invalid-config',
    (s) => s.lock('a', nothing, { waitMs: '2s' as never }),
  ],
  'an infinite delayMs': [
    'invalid-config',
    (s) => s.queue('q').push('x', { delayMs: Number.POSITIVE_INFINITY }),
  ],
  'a schedule with 0 attempts': [
    'invalid-config',
    (s) => s.schedule('j', '* * * * *', nothing, { attempts: 0 }).stop(),
  ],
  'an unknown value of missed': [
    'invalid-config',
    (s) => s.schedule('j', '* * * * *', nothing, { missed: 'all' as never }).stop(),
  ],
  'an unknown time zone': [
    'invalid-config',
    (s) => s.schedule('j', '* * * * *', nothing, { timeZone: 'Mars' }).stop(),
  ],
  'a setting without a format': [
    'invalid-config',
    (s) => s.setting('a', undefined as never, { initial: 1 }),
  ],
  'a setting without an initial value': [
    'invalid-config',
    (s) => s.setting('a', json(), undefined as never),
  ],
  'an undefined value': ['unsupported-value', (s) => s.put('a', undefined as never)],
  'a lone surrogate': ['unsupported-value', (s) => s.put('a', 'x\ud800')],
  'text for bytes': ['unsupported-value', (s) => s.keyspace('b/', bytes).put('a', 'x' as never)],
  'an undefined key': ['invalid-name', (s) => s.get(undefined as never)],
  'options in the place of a format': [
    'invalid-config',
    (s) => s.queue('q', { concurrency: 3 } as never),
  ],
  'lock() without a handler': ['invalid-config', (s) => s.lock('a', undefined as never)],
  'lead() without a handler': ['invalid-config', (s) => s.lead('a', undefined as never)],
  'once() without a handler': ['invalid-config', (s) => s.once('a', undefined as never)],
  'schedule() without a handler': [
    'invalid-config',
    (s) => s.schedule('j', '* * * * *', undefined as never),
  ],
  'work() without a handler': ['invalid-config', (s) => s.queue('q').work(undefined as never)],
  'an empty name': ['invalid-name', (s) => s.lock('', nothing)],
};

it.each(Object.keys(refused))(
  'a store call fails with the expected error code when given %s',
  async (what) => {
    const store = memoryStore();
    const [code, call] = refused[what]!;
    await expect((async () => call(store))()).rejects.toMatchObject({ code });
    await store.close();
  },
);

it('rejects a session TTL that is too short', () => {
  expect(() => memoryStore({ sessionTtlMs: 0 })).toThrow('sessionTtlMs is 0');
});

it('rejects a member without a name or a directory', async () => {
  const unset = undefined as unknown as string;
  const refusal = { code: 'invalid-config' };
  await expect(openStore({ name: 'a', dataDir: unset })).rejects.toMatchObject(refusal);
  const dataDir = join(tmpdir(), 'quorate-never-made');
  await expect(openStore({ name: unset, dataDir })).rejects.toMatchObject(refusal);
  expect(existsSync(dataDir)).toBe(false);
});

it('accepts endpoints as a comma-separated string', async () => {
  const store = connectStore({ endpoints: 'http://127.0.0.1:1, localhost:2' });
  await store.close();
  expect(() => connectStore({ endpoints: '' })).toThrow('at least one is required');
  expect(() => connectStore({ endpoints: 'etcd.example:2379' })).toThrow('another host');
});

it('lists a queue item whose payload cannot be decoded among the failed items', async () => {
  const store = memoryStore();
  await store.queue('mails', text).push('no JSON');
  const mails = store.queue('mails', json(), { attempts: 1 });
  const controller = new AbortController();
  const working = mails.work(() => expect.unreachable(), { signal: controller.signal });
  await store.advance(1_000);
  controller.abort();
  await working;
  for await (const item of mails.failed()) {
    expect(item).toMatchObject({ value: undefined, attempts: 1 });
    expect(item.error).toContain('quorate/queue/mails/waiting/');
    expect(await mails.discard(item.id)).toBe(true);
  }
  expect(await mails.size()).toBe(0);
  await store.close();
});

it('a watch that meets an invalid value reports its key and revision, and can resume after it', async () => {
  const store = memoryStore();
  const numbers = store.keyspace('numbers/', json<number>());
  const changes = numbers.watch();
  const revision = await store.put('numbers/a', 'one');
  await numbers.put('b', 2);
  const failure = { code: 'invalid-input', details: { key: 'numbers/a', revision } };
  await expect(changes.next()).rejects.toMatchObject(failure);
  const next = await numbers.watch({ after: revision }).next();
  expect(next.value).toMatchObject({ key: 'b', value: 2 });
  await store.close();
});
