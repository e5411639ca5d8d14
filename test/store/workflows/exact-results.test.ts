/** A step's result keeps what JSON would empty, and never fails for it. */
import { expect, expectTypeOf, it, onTestFinished, vi } from 'vitest';
import { json, memoryStore } from '../../../src/store.ts';
import { withoutExactResults } from '../support/lenient-runs.ts';

/** What the last of the steps returns at first and in a replay, and the JSON that 0.8 reads. */
async function record(value: unknown, steps = 1, store = memoryStore()) {
  onTestFinished(() => store.close());
  const work = vi.fn(() => value);
  const seen: unknown[] = [];
  let failures = 1;
  const queue = store.queue('q', json(), { retryMs: 1 });
  void queue.work(async (_, run) => {
    for (let step = 1; step < steps; step++) await run.step('s', work);
    seen.push(await run.step('s', work));
    if (failures-- > 0) throw new Error('replay');
  });
  const id = await queue.push(0);
  await store.advance(1_000);
  await queue.result(id);
  expect(work).toHaveBeenCalledTimes(steps);
  return { seen, plain: (await queue.get(id))!.steps.at(-1)?.result };
}

it.each<[string, unknown]>([
  ['maps and sets', { prices: new Map([[{ id: 1 }, new Set(['a', 2n, ['Map']])]]) }],
  ['numbers', [Number.NaN, Number.NEGATIVE_INFINITY, 1]],
  ['a Buffer', Buffer.from('receipt')],
  ['views', [Uint8Array.of(1, 2, 3).subarray(1), Float32Array.of(0.5, Number.NaN)]],
  ['raw bytes', [Uint8Array.of(1).buffer, new DataView(Uint8Array.of(1, 2).buffer, 1)]],
  ['a field named __proto__', { ['__proto__']: new Set([1]) }],
])('keeps %s, beside their plain JSON', async (_, value) => {
  const { seen, plain } = await record(value);
  expect(seen).toStrictEqual([value, value]);
  expect(plain).toEqual(JSON.parse(JSON.stringify(value)));
});

it('keeps bigints, which are strings in the plain JSON', async () => {
  const value = { id: 2n ** 64n, counts: BigInt64Array.of(-1n) };
  const plain = { id: '18446744073709551616', counts: { 0: '-1' } };
  expect(await record(value)).toStrictEqual({ seen: [value, value], plain });
  expect((await record(1n)).seen).toEqual([1n, 1n]);
});

it('converts all else as JSON does', async () => {
  const at = new Date(0);
  const { seen } = await record({ dates: new Set([at]), absent: undefined });
  expect(seen).toStrictEqual(Array(2).fill({ dates: new Set([at.toJSON()]) }));
  void memoryStore()
    .workflow('w')
    .work(
      async (_, run) => {
        expectTypeOf(await run.step('s', () => new Map([[1, at]]))).toEqualTypeOf<
          Map<number, string>
        >();
      },
      { signal: AbortSignal.abort() },
    );
});

const cyclic = new Set<unknown>();
cyclic.add(cyclic);

it.each([
  ['has a cycle', cyclic],
  ['is too large', new Set(Array(100_000).keys())],
  ['has too many bytes', new ArrayBuffer(300_000)],
])('a part that %s is unreadable instead of empty', async (_, set) => {
  for (const result of (await record({ id: 7, set })).seen) {
    expect(Object(result).id).toBe(7);
    expect(() => Object(result).set.size).toThrow('or ArrayBuffer in the result of step "s"');
  }
});

it('a result is unreadable instead of empty if its sets would fill the journal', async () => {
  const { seen } = await record(new Set(['x'.repeat(250_000)]), 140);
  expect(seen.length).toBe(2);
  for (const result of seen) expect(() => Object(result).size).toThrow('has recorded too much');
});

it('a large journal keeps the maps, sets and bytes of an ordinary result', async () => {
  const value = { text: 'x'.repeat(250_000), prices: new Map([[1, Buffer.from('a')]]) };
  expect(await record(value, 36)).toStrictEqual({ seen: [value, value], plain: undefined });
});

it.each([6, 1.5])('keeps a table near the limit, in requests of %d MiB', async (mebibytes) => {
  const store = memoryStore();
  await store.get('ready');
  store.core.executor.cluster.requestBytesMax = mebibytes * 2 ** 20;
  const value = { rows: Array.from({ length: 15_000 }, (_, at) => [at, at]), mean: Number.NaN };
  const { seen, plain } = await record(value, 1, store);
  expect(seen).toEqual([value, value]);
  expect(plain === undefined).toBe(mebibytes < 6);
});

it('a result whose exact form cannot be shortened is unreadable instead of changed', async () => {
  const { seen } = await record({ rows: Array(80_000).fill([]), mean: Number.NaN });
  expect(seen.length).toBe(2);
  for (const result of seen) expect(() => Object(result).mean).toThrow('cannot be kept');
});

it('a result that is too large may be ignored, and stays unreadable in a large journal', async () => {
  await using store = memoryStore();
  const queue = store.queue('q');
  void queue.work(async (_, run) => {
    for (let step = 0; step < 70; step++) await run.step('s', () => 'x'.repeat(250_000));
    const result = await run.step('large', () => 'x'.repeat(300_000));
    return run.step('next', () => {
      expect(() => result.length).toThrow('"large" has 300002 characters');
      return 'done';
    });
  });
  expect(await queue.result(await queue.push(0))).toBe('done');
});

class Money {
  #cents = 500;
  get cents(): number {
    return this.#cents;
  }
}

it('keeps errors, with their fields', async () => {
  const error = Object.assign(new TypeError('bounced', { cause: 'full' }), { smtp: { code: 552 } });
  for (const result of (await record([{ reason: error }])).seen) {
    const [{ reason }] = Object(result);
    expect(reason).toBeInstanceOf(TypeError);
    expect(reason).toMatchObject({ message: 'bounced', cause: 'full', smtp: { code: 552 } });
  }
});

it.each([new Headers({ etag: '7' }), new Money(), /a/])(
  'only the part %o of a result is unreadable',
  async (part) => {
    for (const result of (await record({ id: 1, part })).seen) {
      expect(Object(result).id).toBe(1);
      expect(() => Object.keys(Object(result).part)).toThrow('could not be stored');
    }
  },
);

it.each([new Set([1]), new Map([[1, 2]]), new Error('bounced'), new Money()])(
  'below level 0.9, %o is unreadable instead of empty',
  async (part) => {
    withoutExactResults();
    const { seen } = await record({ id: 1, part });
    expect(seen).toHaveLength(2);
    for (const result of seen) {
      expect(Object(result).id).toBe(1);
      expect(() => Array.from(Object(result).part)).toThrow('could not be stored');
    }
  },
);

it('lets a run ignore a result that has no JSON, and fails it for reading one', async () => {
  const response = { status: 200, request: {} };
  Object.assign(response.request, { response });
  const { seen, plain } = await record(response);
  expect([seen.length, plain]).toEqual([2, undefined]);
  for (const result of seen)
    for (const read of [
      (it: typeof response) => it.status,
      (it: typeof response) => ({ ...it }),
      (it: typeof response) => 'status' in it,
      String,
    ])
      expect(() => read(Object(result))).toThrow('the result of step "s" is not JSON');

  await using store = memoryStore();
  const queue = store.queue('q');
  const charge = vi.fn(() => response);
  void queue.work(async (reads, run) => {
    const result = await run.step('s', charge);
    return reads ? result.status : result;
  });
  const [returned, read] = [await queue.push(false), await queue.push(true)];
  await expect(queue.result(returned)).rejects.toThrow('not JSON');
  await expect(queue.result(read)).rejects.toThrow('is not JSON');
  expect(await queue.get(returned)).toMatchObject({ state: 'completed' });
  expect(await queue.get(read)).toMatchObject({ state: 'failed' });
  expect(charge).toHaveBeenCalledTimes(2);
});

it.each([() => 1, Symbol(), { toJSON() {} }])('records a step that returns %o', async (value) => {
  const { seen, plain } = await record(value);
  expect([seen.length, plain]).toEqual([2, undefined]);
});
