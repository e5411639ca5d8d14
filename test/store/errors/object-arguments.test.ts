/** Fields, values and loggers that ported programs pass. */

import { expect, onTestFinished, test, vi } from 'vitest';
import { connectStore, memoryStore, type TextLogger } from '../../../src/store.ts';
import { rejects } from '../support/rig.ts';

function open(options: { logger?: TextLogger } = {}) {
  const store = memoryStore(options);
  onTestFinished(() => store.close());
  return { store };
}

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

test('the search for a Map covers getters, and reads nothing that a proxy lacks', async () => {
  const get = vi.fn(() => ({}));
  const value = new Proxy(Object.defineProperty({}, 'a', { get, enumerable: true }), {
    get(target, name) {
      if (typeof name === 'symbol') throw new Error('unknown field');
      return Reflect.get(target, name);
    },
  });
  const queue = open().store.queue<unknown>('q');
  await queue.push(value);
  get.mockReturnValue(new Map());
  await rejects(queue.push(value), 'unsupported-value', 'value.a is a Map');
});

test.each([true, false, { log() {} }])('rejects the logger %j', (logger) => {
  expect(() => memoryStore({ logger: logger as never })).toThrow('logger is');
});
