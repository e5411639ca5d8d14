/** An invalid argument is rejected with a code and a message that names it. */
import { expect, it } from 'vitest';
import { bytes, type ErrorCode, json, memoryStore, type Store } from '../../../src/store.ts';
import { rejects, rig } from '../support/rig.ts';

type Case = readonly [
  mention: string,
  invalid: readonly unknown[],
  call: (store: Store, value: never) => unknown,
];
const work = (): void => {};
const rate = { points: 1, perMs: 1 };

const cases: Partial<Record<ErrorCode, readonly Case[]>> = {
  'invalid-config': [
    ['ttlMs', [0, '1s', null, 1e15], (s, ttlMs) => s.put('k', '', { ttlMs })],
    ['keepMs', [0], (s, keepMs) => s.put('k', '', { keepMs })],
    ['keepMs', [-1, 1e15], (s, keepMs) => s.once('o', work, { keepMs })],
    [
      'holding',
      [null, { key: 'k' }, { fencingToken: 1 }],
      (s, holding) => s.delete('k', { holding }),
    ],
    ['timeoutMs', ['1s', true], (s, timeoutMs) => s.get('k', { timeoutMs })],
    ['timeoutMs', [''], (s, timeoutMs) => s.members({ timeoutMs })],
    ['timeoutMs', [-1], (_, timeoutMs) => memoryStore({ timeoutMs })],
    ['sessionTtlMs', [999, 1e15], (_, sessionTtlMs) => memoryStore({ sessionTtlMs })],
    ['startAt', [0], (_, startAt) => memoryStore({ startAt })],
    ['graceMs', ['1s'], (s, graceMs) => s.close({ graceMs })],
    ['limit', [-1], (s, limit) => s.entries({ limit }).next()],
    [
      'prefix',
      [{ key: 'a' }, { to: 'a' }],
      (s, range: object) => s.watch({ prefix: 'a', ...range }),
    ],
    ['after', ['1s'], (s, after) => s.watch({ after })],
    [
      'format',
      [null, 1, { encode: work }, { decode: work }],
      (s, format) => s.keyspace('', format),
    ],
    ['{ a, b }', [{ a: 1, b: 1 }], (s, format) => s.queue('q', format)],
    ['initial', [undefined, {}], (s, options) => s.setting('s', json(), options)],
    ['waitMs', [-1], (s, waitMs) => s.lock('l', work, { waitMs })],
    ['from 1 to 10000', [0, 1.5, 10_001], (s, permits) => s.lock('l', work, { permits })],
    ['function', [1], (s, handler) => s.lead('l', handler)],
    [
      'number',
      ['points', 'perMs', 'cost'],
      (s, name: string) => s.limit('k', { ...rate, [name]: 'one' }),
    ],
    ['attempts', [0], (s, attempts) => s.schedule('s', '* * * * *', work, { attempts })],
    ['missed', ['all'], (s, missed) => s.schedule('s', '* * * * *', work, { missed })],
    ['timeZone', [true], (s, timeZone) => s.schedule('s', '* * * * *', work, { timeZone })],
    ['Mars', ['Mars'], (s, timeZone) => s.schedule('s', '* * * * *', work, { timeZone })],
    ['attempts', [0], (s, attempts) => s.queue('q', json(), { attempts })],
    ['visibilityMs', [0], (s, visibilityMs) => s.queue('q', json(), { visibilityMs })],
    ['retryMs', [-1], (s, retryMs) => s.queue('q', json(), { retryMs })],
    ['delayMs', [-1, 1e15], (s, delayMs) => s.queue('q').push(1, { delayMs })],
    ['pushMany', [1, null, {}], (s, item) => s.queue('q').pushMany([item])],
    ['concurrency', [0, 10_001], (s, concurrency) => s.queue('q').work(work, { concurrency })],
    ['waiting, delayed', ['done'], (s, state) => s.queue('q').list(state).next()],
    ['limit', [-1], (s, limit) => s.queue('q').list('failed', { limit }).next()],
    ['keep', [1, { count: -1 }], (s, keep) => s.topic('t', json(), { keep })],
    ['after', [-1, 0.5], (s, after) => s.topic('t').subscribe({ after })],
    ['AbortSignal', [{}], (s, signal) => s.get('k', { signal })],
    ['AbortSignal', [{}], (s, signal) => s.watch({ signal })],
    ['AbortSignal', [{}], (s, signal) => s.lock('l', work, { signal })],
    ['AbortSignal', [{}], (s, signal) => s.lead('l', work, { signal })],
    ['AbortSignal', [{}], (s, signal) => s.queue('q').work(work, { signal })],
    ['AbortSignal', [{}], (s, signal) => s.topic('t').subscribe({ signal })],
    ['AbortSignal', [{}], (s, signal) => s.schedule('s', '* * * * *', work, { signal })],
  ],
  'invalid-name': [
    [
      'name',
      ['', 1, 'a\ud800', '\udc00a', 'x'.repeat(1_025), 'é'.repeat(513)],
      (s, name) => s.counter(name),
    ],
    ['key', [1, '\ud800'], (s, key) => s.get(key)],
  ],
  'key-not-provided': [['empty', [''], (s, key) => s.get(key)]],
  'reserved-key': [['quorate/x', ['quorate/x'], (s, key) => s.delete(key)]],
  'unsupported-value': [
    ['json()', [1], (s, value) => s.put('k', value)],
    ['', ['\ud800'], (s, value) => s.put('k', value)],
    ['string', [''], (s, value) => s.keyspace('', bytes).put('k', value)],
    ['BigInt', [1n], (s, value) => s.queue('q').push(value)],
  ],
  'out-of-range': [
    ['revision', [-1, 0.5], (s, after) => s.watch({ after })],
    ['0.5', [0.5], (s, value) => s.counter('c').set(value)],
    [
      'perMs',
      [{ points: -1 }, { perMs: 0 }, { cost: Infinity }],
      (s, bad: object) => s.limit('k', { ...rate, ...bad }),
    ],
    ['"t"', [1], (s, after) => s.topic('t').subscribe({ after }).next()],
  ],
};

for (const [code, table] of Object.entries(cases)) {
  it.each(table)(
    `rejects an invalid argument with ${code} and a message that mentions "%s" (%#)`,
    async (mention, invalid, call) => {
      const { store } = rig();
      for (const value of invalid)
        await rejects(() => call(store, value as never), code as ErrorCode, mention);
    },
  );
}

it('the error for an invalid number mentions only the bounds that apply to it', async () => {
  const { store, queue } = rig();
  await expect(queue.work(work, { concurrency: 0 })).rejects.toThrow(
    /must be a number\D+1\D+10000/,
  );
  await expect(store.lock('l', work, { waitMs: -1 })).rejects.toThrow(/0 or more$/);
  await expect(store.get('k', { timeoutMs: Number.NaN })).rejects.toThrow(/a number$/);
  expect(() => store.topic('t').subscribe({ after: -1 })).toThrow(/from 0$/);
});

it.each([['a/%\n\x7fb', 'a%2F%25%0A%7Fb'], ['é'.repeat(512)], ['\uFEFF😀']])(
  'stores a name with special characters or of maximum length under its documented key (%#)',
  async (name, key = name) => {
    const { store } = rig();
    await Promise.all([store.counter(name).add(), store.queue(name).pause()]);
    expect(await store.get(`quorate/counter/${key}`)).toBe('1');
    expect(await store.queues()).toMatchObject([{ name }]);
  },
);
