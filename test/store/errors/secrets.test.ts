/** Credentials and values of any length stay out of logs and of our own messages. */
import { inspect } from 'node:util';
import { expect, onTestFinished, test } from 'vitest';
import { jsonLogger } from '../../../src/platform/logging/json-logger.ts';
import { connectStore, json, memoryStore } from '../../../src/store.ts';

const secret = 'hunter2';
const request = { headers: { authorization: secret }, toJSON: () => secret };
const failure = (fields: object = {}) =>
  Object.assign(new Error('status 503'), { code: 'E_BAD', request, ...fields });

const loggers: Record<string, (lines: string[]) => object> = {
  default: (lines) => jsonLogger({ write: (line) => lines.push(line) }),
  pino: (lines) => loggerWith(lines, 'debug', 'info', 'error', 'child'),
  winston: (lines) => loggerWith(lines, 'log', 'add', 'child'),
  console: (lines) => loggerWith(lines, 'log'),
  minimal: (lines) => loggerWith(lines),
};

function loggerWith(lines: string[], ...methods: string[]): object {
  const write = (...args: unknown[]): object => {
    lines.push(inspect(args, { depth: 99, showHidden: true, maxStringLength: null }));
    return logger;
  };
  const logger = Object.fromEntries(['warn', ...methods].map((name) => [name, write]));
  return logger;
}

test.each(Object.keys(loggers))(
  'a %s logger gets no field of an error but its own',
  async (kind) => {
    const lines: string[] = [];
    const store = memoryStore({ logger: loggers[kind]!(lines) as never });
    onTestFinished(() => store.close());
    const cycle = failure();
    const thrown = [
      failure({ toJSON: () => secret }),
      failure({ cause: failure({ cause: request }) }),
      Object.assign(cycle, { cause: cycle }),
      new AggregateError([failure()], 'status 503'),
      { message: 'status 503', request },
      failure({ message: `status 503 from https://ada:${secret}@host/?api_key=${secret}` }),
      new Error(`status 503 ${'x'.repeat(1_000_000)}`),
      new Error(`status 503 from https://host/?token=${secret.repeat(2_000)}`),
    ];
    const heard: unknown[] = [];
    const queue = store.queue<number>('q', json(), { attempts: 1 });
    void queue.work((at) => Promise.reject(thrown[at]), {
      onAttemptFailed: (_, error) => void heard.push(error),
    });
    for (const at of thrown.keys()) await queue.push(at);
    await store.advance(100);
    expect(lines.filter((line) => line.includes('status 503'))).toHaveLength(thrown.length);
    expect(lines.filter((line) => line.includes(secret) || line.length > 30_000)).toEqual([]);
    expect(lines.join()).toContain('E_BAD');
    for (const error of thrown) expect(heard).toContain(error);
  },
);

const endpoints = 'http://127.0.0.1:1';
const long = 'x'.repeat(100_000);

test.each<[string, () => unknown]>([
  ['a URL with a password', () => connectStore({ endpoints: `http://root:${secret}@127.0.0.1:1` })],
  ['an address with one', () => connectStore({ endpoints: `root:${secret}/@127.0.0.1:1` })],
  ['a URL as the options', () => connectStore(`http://root:${secret}@127.0.0.1:1` as never)],
  ['a user as text', () => connectStore({ endpoints, user: `root:${secret}` as never })],
  ['a key as tls', () => connectStore({ endpoints, tls: secret as never })],
  ['a URL as the store', () => memoryStore().keyspace('', `redis://:${secret}@host` as never)],
  ['a long signed URL', () => connectStore(`https://host/?sig=${secret.repeat(50)}` as never)],
  ['a long option', () => memoryStore().get('k', { signal: long as never })],
  [
    'a value that is not JSON',
    async () => {
      const store = memoryStore();
      await store.put(long, secret);
      return store.keyspace('', json()).get(long);
    },
  ],
])('the error for %s is short and has no secret', async (_, call) => {
  const error = await (async () => call())().then(expect.unreachable as never, (thrown) => thrown);
  const text = `${error.stack} ${error.cause?.stack}`;
  expect([error.name, text.includes(secret), error.message.length < 2_000]).toEqual([
    'QuorateError',
    false,
    true,
  ]);
});
