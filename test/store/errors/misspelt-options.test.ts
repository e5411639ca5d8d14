/**
 * Misspelt store options are rejected with their name, because JavaScript callers have no compiler.
 */
import { existsSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it } from 'vitest';
import { connectStore, json, memoryStore, openStore } from '../../../src/store.ts';

const dataDir = join(tmpdir(), `quorate-misspelt-${process.pid}`);
const store = memoryStore();
const nothing = (): void => {};
afterAll(() => store.close());

/** Each call with its misspelt and intended option names. The casts bypass the type checker. */
const calls: readonly (readonly [
  given: string,
  meant: string,
  call: (options: never) => unknown,
])[] = [
  ['peer', 'peers', (o: object) => openStore({ name: 'a', dataDir, ...o })],
  ['historyMS', 'historyMs', (o: object) => openStore({ name: 'a', dataDir, ...o })],
  ['endpoint', 'endpoints', connectStore],
  ['sessionTtl', 'sessionTtlMs', memoryStore],
  ['timeout', 'timeoutMs', (o) => store.get('a', o)],
  ['ttl', 'ttlMs', (o) => store.put('a', 'b', o)],
  ['prefx', 'prefix', (o) => store.entries(o).next()],
  ['afer', 'after', (o) => store.watch(o)],
  ['waitms', 'waitMs', (o) => store.lock('a', nothing, o)],
  ['signl', 'signal', (o) => store.lead('a', nothing, o)],
  ['keep', 'keepMs', (o) => store.once('a', nothing, o)],
  ['initail', 'initial', (o) => store.setting('a', json(), o)],
  ['point', 'points', (o: object) => store.limit('a', { perMs: 1, ...o } as never)],
  ['attempt', 'attempts', (o) => store.queue('a', json(), o)],
  ['delay', 'delayMs', (o) => store.queue('a').push('b', o)],
  ['timezone', 'timeZone', (o) => store.schedule('a', '* * * * *', nothing, o)],
];

it.each(calls)('rejects the misspelt option %s and suggests %s', async (given, meant, call) => {
  const refusal = { code: 'invalid-config', message: expect.stringContaining(`mean \`${meant}\``) };
  const misspelt = { [given]: {} } as never;
  await expect((async () => call(misspelt))()).rejects.toMatchObject(refusal);
  expect(existsSync(dataDir)).toBe(false);
});
