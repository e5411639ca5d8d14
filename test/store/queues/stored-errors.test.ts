/** What is stored of a thrown value, for dead-lettered items and for a workflow's replays. */
import { runInNewContext } from 'node:vm';
import { describe, expect, it } from 'vitest';
import { QuorateError } from '../../../src/base/errors.ts';
import {
  decodeDetails,
  encodeDetails,
  reviveError,
} from '../../../src/store/items/error-details.ts';
import { describeFailure } from '../../../src/store/items/failure-text.ts';
import { recordFailure, reviveFailure } from '../../../src/store/items/recorded-failure.ts';
import { memoryStore, PermanentError } from '../../../src/store.ts';
import { numbers } from '../support/rig.ts';

const errorWith = (fields: object, message = 'bad') => Object.assign(new Error(message), fields);
const errors = (count: number, length = 1) =>
  numbers(count).map(() => new Error('x'.repeat(length)));
const changeable = { writable: true, configurable: true };

describe("a step's error, when recorded and replayed", () => {
  type Revived = Error & { code?: unknown; cause: Revived; errors: Revived[] };
  const replayed = (thrown: unknown) => reviveFailure(recordFailure(thrown)) as Revived;

  it.each([[undefined], [null], [0], ['text'], [[1]], [{ name: 'n', message: 'm' }]])(
    'is unchanged for the thrown value %j',
    (value) => expect(replayed(value)).toStrictEqual(value),
  );

  it.each([
    ...[Error, EvalError, RangeError, ReferenceError, SyntaxError, TypeError, URIError].map(
      (Kind) => new Kind('bad'),
    ),
    new PermanentError('bad'),
    new AggregateError([], 'bad'),
    new QuorateError('timeout', 'bad'),
  ])('keeps the class, message and stack of %s', (error) => {
    const { constructor: kind, name, message, stack } = replayed(error);
    expect([kind, name, message, stack]).toEqual([
      error.constructor,
      error.name,
      'bad',
      error.stack,
    ]);
  });

  it.each([
    { name: 'QuorateError', code: 'unheard-of' },
    { name: 'HttpError', code: 'timeout' },
  ])(
    'becomes a plain Error with the same name and code when its class cannot be restored: %j',
    (fields) => {
      const error = replayed(errorWith(fields));
      expect([error.constructor, error.name, error.code]).toEqual([
        Error,
        fields.name,
        fields.code,
      ]);
      expect(Object.getOwnPropertyDescriptor(error, 'name')).toMatchObject(changeable);
    },
  );

  it('keeps an inherited `code` and up to 15 other primitive fields with short names', () => {
    const kept = { status: 0, isFatal: false, ['k'.repeat(64)]: 'text' };
    const dropped = { ['k'.repeat(65)]: 1, nan: Number.NaN, body: {}, none: null };
    const own = { name: 'Mine', message: 'm', stack: 's', cause: 1, errors: 'many' };
    const more = numbers(20).map((at) => [`f${at}`, at]);
    const thrown = Object.create(Object.assign(new Error(), { code: 7 }));
    Object.assign(thrown, own, dropped, kept, Object.fromEntries(more));
    const error = replayed(thrown);
    expect({ ...error }).toStrictEqual({
      code: 7,
      ...kept,
      ...Object.fromEntries(more.slice(0, 12)),
    });
    expect([error.stack, error.cause, error.errors]).toEqual(['s', 1, undefined]);
  });

  it('keeps inner errors without their stacks, and leaves out cycles', () => {
    const outer = errorWith({ name: 5 });
    const inner = new TypeError('inner', { cause: outer });
    const error = replayed(Object.assign(outer, { cause: inner, errors: [outer, inner, 'text'] }));
    expect([error.name, error.cause.stack, error.errors.map(String)]).toEqual([
      'Error',
      'TypeError: inner',
      ['TypeError: inner', 'text'],
    ]);
    expect(['cause' in error.cause, 'errors' in error.cause]).toEqual([false, false]);
  });

  it('keeps at most 31 inner errors, and fewer with shorter messages when they would exceed the size limit', () => {
    expect(replayed(new AggregateError(errors(40))).errors).toHaveLength(31);
    const error = replayed(new AggregateError(errors(40, 5_000)));
    expect([error.errors.length, error.errors[0]!.message.length]).toEqual([19, 500]);
  });

  it('has its name cut to 100 characters, and its code and stack to 4,000', () => {
    const long = 'x'.repeat(5_000);
    const error = replayed(errorWith({ name: long, code: long, stack: long }));
    const texts = [replayed(long), error.name, error.code, error.stack];
    expect(texts.map((text) => String(text).length)).toEqual([4_000, 100, 4_000, 4_000]);
    expect(replayed(['x'.repeat(3_996)])).toBeInstanceOf(Array);
  });

  it.each<[string, unknown, string]>([
    ['an error of another realm', runInNewContext("new RangeError('far')"), 'RangeError: far'],
    ['an error without a stack', errorWith({ stack: undefined }), 'Error: bad'],
    ['a long value', { message: 'long', data: 'x'.repeat(4_000) }, 'Error: long'],
    ['a value that is not JSON', 1n, 'Error: 1'],
  ])('is an Error instance when the step threw %s', (_, thrown, text) => {
    expect([replayed(thrown) instanceof Error, String(replayed(thrown))]).toEqual([true, text]);
  });
});

describe("the stored details of an item's error", () => {
  const stored = (thrown: unknown) => JSON.parse(encodeDetails(thrown) ?? 'null');

  it.each<[unknown, unknown]>([
    ['text', null],
    [errorWith({ code: {}, errors: [], name: 1 }), null],
    [new Error('bad'), null],
    [new TypeError('bad'), { name: 'TypeError' }],
    [
      { code: 0, cause: null, errors: [undefined, 1] },
      { code: 0, cause: null, errors: [1] },
    ],
    [{ cause: { stack: 'at', message: 'm' } }, { cause: { name: 'Error', message: 'm' } }],
    [{ cause: 1n }, { cause: { name: 'Error', message: '1' } }],
  ])('for the thrown value %o are %j', (thrown, details) =>
    expect(stored(thrown)).toStrictEqual(details),
  );

  it('keep at most 20 inner errors, and cut texts to 2,000 characters, or shorter when the total would exceed the size limit', () => {
    expect(stored({ cause: 1, errors: errors(30) }).errors).toHaveLength(19);
    const { code, cause } = stored({ code: 'x'.repeat(3_000), cause: 'x'.repeat(1_998) });
    expect([code.length, cause.length]).toEqual([2_000, 1_998]);
    expect(stored({ cause: 'x'.repeat(1_999) }).cause.name).toBe('Error');
    expect(stored({ errors: errors(20, 3_000) }).errors[0].message).toHaveLength(500);
  });

  it('come back as Error objects for result(), and as plain values for get()', () => {
    const values = [{ name: 'ada' }, { message: 'hello' }, null];
    const cause = errorWith({ name: 'Inner', code: 0 }, 'inner');
    const json = encodeDetails(errorWith({ name: 'Outer', cause, errors: [cause, ...values] }));
    const error = reviveError('bad', 'at handler', json) as AggregateError;
    expect([String(error), error.stack, Object.keys(error)]).toEqual([
      'Outer: bad',
      'at handler',
      ['errors'],
    ]);
    expect(Object.getOwnPropertyDescriptor(error, 'name')).toMatchObject(changeable);
    expect(error.cause).toMatchObject({ stack: 'Inner: inner', code: 0 });
    expect(error.errors).toEqual([expect.any(Error), ...values]);
    expect(Object.keys(decodeDetails(json))).toEqual(['cause', 'errors']);
    const bare = reviveError('bad', undefined, undefined);
    expect([bare.stack, 'cause' in bare, 'code' in bare]).toEqual(['Error: bad', false, false]);
  });
});

it('describeFailure() appends inner errors to the stack, and builds a message from the code and inner errors when the message is empty', () => {
  const thrown = { message: '', code: 'E', cause: { message: 'c', code: 1 }, errors: ['x', 'y'] };
  expect(describeFailure(thrown)).toEqual({
    error: 'Code: E; Caused by: [1] c; Includes: x',
    stack: '\nCode: E\nCaused by: [1] c\nIncludes: x\nIncludes: y',
  });
  const { stack } = describeFailure({ message: 'm', code: 'E', errors: errors(30, 400) });
  expect(stack!.split('\n').map(({ length }) => length)).toEqual([1, 7, ...Array(19).fill(300)]);
});

const refused = () => Object.assign(new Error('connect failed'), { code: 'ECONNREFUSED' });

it("a failed item's stored stack includes the `cause` of the error that its handler threw", async () => {
  const store = memoryStore();
  const queue = store.queue('q', undefined, { attempts: 1 });
  const id = await queue.push(0);
  void queue.work(() => Promise.reject(new TypeError('fetch failed', { cause: refused() })));
  await store.advance(1);
  const { error, stack } = (await queue.get(id))!;
  await store.close();
  expect(error).toBe('fetch failed');
  expect(stack).toMatch(
    /^TypeError: fetch failed\n.*\nCaused by: \[ECONNREFUSED\] connect failed$/s,
  );
});

it("describeFailure() uses an error's code and inner errors when the error has no message", () => {
  const thrown = Object.assign(new AggregateError([refused()]), { code: 'ECONNREFUSED' });
  expect(describeFailure(thrown).error).toBe(
    'Code: ECONNREFUSED; Includes: [ECONNREFUSED] connect failed',
  );
});

it("an error's description stays bounded for cycles, long chains and getters that throw", () => {
  const cyclic = new Error('outer');
  cyclic.cause = cyclic;
  expect(describeFailure(cyclic).stack).toBe(cyclic.stack);
  let chain = new Error('x'.repeat(10_000));
  for (let depth = 0; depth < 100; depth++) chain = new Error(chain.message, { cause: chain });
  expect(describeFailure(chain).stack!.length).toBeLessThan(16_384);
  const hostile = Object.defineProperty(new Error('outer'), 'cause', {
    get: () => JSON.parse('{'),
  });
  expect(describeFailure(hostile).stack).toContain('reading cause threw');
});

it.each([
  ['a list that cannot be printed', () => [Object.create(null)]],
  ['a revoked proxy', revoked],
  [
    'an unreadable message',
    () => Object.defineProperty({}, 'message', { get: () => JSON.parse('{') }),
  ],
])(
  "describeFailure() uses only an error's own message when its cause or inner errors are %s",
  (_, inner) => {
    for (const name of ['cause', 'errors']) {
      const thrown = Object.assign(new Error('outer'), { [name]: inner() });
      expect(describeFailure(thrown).error).toBe('outer');
    }
    expect(describeFailure(inner()).error).toBe('an object was thrown');
  },
);

function revoked(): object {
  const { proxy, revoke } = Proxy.revocable({}, {});
  revoke();
  return proxy;
}

const { proxy, revoke } = Proxy.revocable({}, {});
revoke();
function fail(): never {
  throw proxy;
}

it.each(['lock', 'lead', 'once'] as const)(
  '%s() rejects with the very value thrown, even a revoked proxy',
  async (method) => {
    const store = memoryStore();
    const isSame = store[method]('name', fail).catch((error: unknown) => error === proxy);
    expect(await isSame).toBe(true);
    await store.close();
  },
);

it('a thrown revoked proxy fails items, steps and workflows with a generic message', async () => {
  const store = memoryStore();
  const [plain, stepped, flow] = [store.queue('a'), store.queue('b'), store.workflow('c')];
  void plain.work(fail);
  void stepped.work((_, run) => run.step('step', fail));
  void flow.work((_, run) => run.step('step', fail, { attempts: 1 }));
  for (const queue of [plain, stepped, flow]) {
    const id = await queue.push(1, { attempts: 1 });
    await store.advance(1_000);
    expect(await queue.get(id)).toMatchObject({ state: 'failed', error: 'an object was thrown' });
  }
  await store.close();
});

it('a thrown revoked proxy fails a scheduled run with a generic message', async () => {
  const store = memoryStore();
  store.schedule('job', '* * * * *', fail);
  await store.advance(130_000);
  expect(await store.scheduleHistory('job')).toContainEqual(
    expect.objectContaining({ error: 'an object was thrown' }),
  );
  await store.close();
});
