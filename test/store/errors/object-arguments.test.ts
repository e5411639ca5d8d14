/** Fields, values and loggers that ported programs pass. */

import { beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { forgetWarnings } from '../../../src/base/warnings.ts';
import { connectStore, memoryStore, type TextLogger } from '../../../src/store.ts';
import { rejects } from '../support/rig.ts';

beforeEach(forgetWarnings);

function open(options: { logger?: TextLogger } = {}) {
  const spy = vi.spyOn(process, 'emitWarning').mockImplementation(() => {});
  const store = memoryStore(options);
  onTestFinished(() => store.close().finally(() => spy.mockRestore()));
  return { store, warnings: () => spy.mock.calls.map(([text]) => String(text)) };
}
const containing = (...texts: string[]) => texts.map((text) => expect.stringContaining(text));

test('a TTL beside the value applies, unless the options have one', async () => {
  const { store } = open();
  const change = { expected: undefined, value: 'v', ttlMs: 1_000 };
  await store.compareAndSet('a', change);
  await store.compareAndSet('b', change, { ttlMs: 60_000 });
  await rejects(store.compareAndSet('c', { ...change, ttlMs: -1 }), 'invalid-config', 'ttlMs');
  await store.advance(10_000);
  expect(await Promise.all(['a', 'b', 'c'].map((key) => store.get(key)))).toEqual([
    undefined,
    'v',
    undefined,
  ]);
});

test('a Map or Set that JSON empties warns once', async () => {
  const { store, warnings } = open();
  const queue = store.queue<unknown>('q');
  await queue.push([{}, Object.assign(new Set([1]), { toJSON: () => [1] })]);
  expect(warnings()).toEqual([]);
  for (const value of [new Map([[1, 2]]), { a: [new Set([1])] }, new Set([2])])
    await queue.push(value);
  expect(warnings()).toEqual(containing('a Map', 'a Set'));
});

test.each([
  ['Nest', ['log', 'warn', 'error', 'debug', 'verbose']],
  ['console', ['log', 'info', 'warn', 'error', 'debug']],
  ['winston', ['log', 'info', 'warn', 'error', 'debug', 'child', 'add']],
])('a logger like %s gets the message and the error in its first argument', (_, methods) => {
  const lines: string[] = [];
  const write = (first: unknown) => lines.push(JSON.stringify(first));
  const { store } = open({
    logger: Object.fromEntries(methods.map((name) => [name, write])) as never,
  });
  store.core.logger
    .child({ queue: 'mail' })
    .info({ err: new Error('no route', { cause: new Error('refused') }) }, 'it failed');
  for (const text of ['mail', 'no route', 'refused', 'it failed'])
    expect(lines.at(-1)).toContain(text);
});

test('a null logger selects the default', async () => {
  const store = connectStore({ endpoints: ['http://127.0.0.1:1'], logger: null as never });
  expect(store.core.logger.error).toBeTypeOf('function');
  await store.close();
});

test('the search for a Map runs no getter again, and reads nothing that a proxy lacks', async () => {
  const get = vi.fn(() => ({}));
  const value = new Proxy(Object.defineProperty({}, 'a', { get, enumerable: true }), {
    get(target, name) {
      if (typeof name === 'symbol') throw new Error('unknown field');
      return Reflect.get(target, name);
    },
  });
  await open().store.queue<unknown>('q').push(value);
  expect(get).toHaveBeenCalledOnce();
});

test.each([true, false, { log() {} }])('rejects the logger %j', (logger) => {
  expect(() => memoryStore({ logger: logger as never })).toThrow('logger is');
});
