/** The values that transactions, `compareAndSet` and settings hold are bounded, and always released. */
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { callBytes } from '../../../src/store/runtime/pending-bytes.ts';
import { bytes, memoryStore, type Transaction } from '../../../src/store.ts';
import { numbers } from '../support/rig.ts';

const mebibyte = new Uint8Array(2 ** 20);
const asyncBytes = { ...bytes, encode: async (value: Uint8Array) => value };
const formats = [
  ['a synchronous', bytes],
  ['an asynchronous', asyncBytes],
] as const;
/** How many of these values fit under a low limit: in waiting callbacks, and in total. */
const [waitingMax, heldMax] = [32, 48];
const overloaded = 'store-overloaded';

const nextTurn = () => new Promise<void>((resolve) => setImmediate(resolve));
const never = () => new Promise<never>(() => {});
const codeOf = (call: Promise<unknown>): Promise<string> =>
  call.then(
    () => 'ok',
    (error) => error.code ?? error.message,
  );

function setUp(format = bytes, pendingBytesMax = 2 ** 23) {
  const store = memoryStore({ pendingBytesMax });
  onTestFinished(() => store.close());
  const keys = store.keyspace('k/', format);
  /** Starts a transaction per turn, and counts those that still have their value at the end. */
  const capacity = async (): Promise<number> => {
    let open!: () => void;
    const gate = new Promise<void>((resolve) => {
      open = resolve;
    });
    const calls: Promise<string>[] = [];
    for (const _ of numbers(heldMax + 5)) {
      const call = keys.transaction(async (txn) => {
        txn.put('key', mebibyte);
        await gate;
        throw new Error((await txn.get('key')) === undefined ? 'lost' : 'held');
      });
      calls.push(codeOf(call));
      await nextTurn();
    }
    open();
    const codes = await Promise.all(calls);
    expect(codes).not.toContain('lost');
    return codes.filter((code) => code === 'held').length;
  };
  return { store, keys, capacity };
}

it('bounds the small writes that a burst of transactions buffers', async () => {
  const { store } = setUp();
  let buffered = 0;
  const work = (txn: Transaction<string>): Promise<never> => {
    for (let at = 0; at < 1_000; at++, buffered++) txn.put(`${at}`, '');
    return Promise.reject(new Error('buffered'));
  };
  const codes = await Promise.all(numbers(250).map(() => codeOf(store.transaction(work))));
  expect(buffered).toBeLessThan(200_000);
  expect(new Set(codes)).toEqual(new Set(['buffered', overloaded]));
});

describe.each(formats)('with %s format', (_, format) => {
  it('bounds the values that transactions hold across turns', async () => {
    const { capacity } = setUp(format);
    expect([await capacity(), await capacity()]).toEqual([waitingMax, waitingMax]);
  });

  it('bounds the values that compareAndSet holds while it reads', async () => {
    const { keys } = setUp(format);
    const read = vi.spyOn(keys, 'entry').mockImplementation(never);
    for (const _ of numbers(60)) {
      void codeOf(keys.compareAndSet('key', { expected: mebibyte, value: mebibyte }));
      await nextTurn();
    }
    expect(read.mock.calls.length).toBe(heldMax / 2 + 1);
  });

  it('counts pushes and messages, but only the last write to a key', async () => {
    const { store, keys, capacity } = setUp(format);
    const call = keys.transaction(async (txn) => {
      txn.push(store.queue('q', format), mebibyte);
      txn.publish(store.topic('t', format), mebibyte);
      for (const at of numbers(6)) {
        txn.put('key', mebibyte);
        if (at % 2 === 0) await nextTurn();
      }
      await never();
    });
    void codeOf(call);
    expect(await capacity()).toBe(waitingMax - 3);
  });

  it('releases the values however an operation ends, and does not count later writes', async () => {
    const { store, keys, capacity } = setUp(format);
    const ended: Transaction<Uint8Array>[] = [];
    const run = (rest: (txn: Transaction<Uint8Array>) => unknown, options = {}) =>
      codeOf(
        keys.transaction((txn) => {
          ended.push(txn);
          txn.put('key', mebibyte);
          return rest(txn);
        }, options),
      );
    const conflictOnce = async (txn: Transaction<Uint8Array>): Promise<void> => {
      if ((await txn.get('read')) === undefined) await store.put('k/read', '');
    };
    expect([await run(conflictOnce), ended.length]).toEqual(['ok', 2]);
    expect(await run(() => Promise.reject(new Error('thrown')))).toBe('thrown');
    const controller = new AbortController();
    const stuck = [run(never, { timeoutMs: 10 }), run(never, { signal: controller.signal })];
    controller.abort();
    await store.advance(20);
    expect(await Promise.all(stuck)).toEqual(['timeout', 'aborted']);
    const setting = await store.setting('s', format, { initial: mebibyte });
    for (const options of [{}, { signal: controller.signal }]) {
      await codeOf(setting.set(mebibyte, options));
      await codeOf(keys.compareAndSet('new', { expected: undefined, value: mebibyte }, options));
    }
    for (const txn of ended.slice(0, 2))
      expect(() => txn.put('late', mebibyte)).toThrow('would be lost');
    for (const txn of ended.slice(2)) txn.put('late', mebibyte);
    expect(await capacity()).toBe(waitingMax);
  });

  it('never rejects a lone operation', async () => {
    const { store, keys } = setUp(format, 1);
    await keys.transaction(async (txn) => {
      txn.put('a', mebibyte);
      await nextTurn();
      expect(await keys.compareAndSet('b', { expected: undefined, value: mebibyte })).toBe(true);
      txn.put('c', mebibyte);
    });
    await (await store.setting('s', format, { initial: mebibyte })).set(mebibyte);
  });
});

describe('transactions that fill the allowance', () => {
  /** Retries at once, so it runs out of tries unless rejections let the event loop turn. */
  async function retried(call: () => Promise<unknown>): Promise<void> {
    for (let left = 200; left > 0; left--) if ((await codeOf(call())) === 'ok') return;
    throw new Error('starved');
  }

  it('all finish if they grow in step and retry at once', async () => {
    const { keys } = setUp();
    const work = async (txn: Transaction<Uint8Array>): Promise<void> => {
      for (const at of numbers(4)) {
        txn.put(`${at}`, mebibyte);
        await nextTurn();
      }
      for (const at of numbers(4)) txn.delete(`${at}`);
    };
    await Promise.all(numbers(55).map(() => retried(() => keys.transaction(work))));
  });

  it('leave room for the transactions nested in them', async () => {
    const { keys } = setUp();
    const outer = async (txn: Transaction<Uint8Array>): Promise<void> => {
      txn.put('outer', mebibyte);
      await retried(() => keys.transaction((inner) => inner.put('inner', new Uint8Array(8_192))));
      txn.delete('outer');
    };
    const codes = await Promise.all(numbers(60).map(() => codeOf(keys.transaction(outer))));
    expect(codes.filter((code) => code !== overloaded)).toEqual(Array(waitingMax).fill('ok'));
  });

  it('fail another one entirely and at once, without throwing in its callback', async () => {
    const { store, keys } = setUp();
    const fill = (txn: Transaction<Uint8Array>): Promise<never> => {
      txn.put('key', mebibyte);
      return never();
    };
    let read: Promise<string> | undefined;
    const call = store.transaction((txn) => {
      txn.put('first', '');
      for (const _ of numbers(heldMax)) void codeOf(keys.transaction(fill));
      txn.put('second', '');
      // Nothing awaits this read, and the runner fails on an unhandled rejection.
      void txn.get('second');
      read = codeOf(txn.get('first'));
      return never();
    });
    expect(await Promise.all([read, codeOf(call)])).toEqual([overloaded, overloaded]);
    expect(await store.get('first')).toBeUndefined();
  });
});

it('rejects the rest of a burst without encoding its values', async () => {
  const encode = vi.fn(bytes.encode);
  const { store, keys } = setUp({ ...bytes, encode });
  const setting = await store.setting('s', { ...bytes, encode }, { initial: mebibyte });
  for (const call of [
    () => keys.transaction((txn) => txn.put('key', mebibyte)),
    () => keys.compareAndSet('key', { expected: undefined, value: mebibyte }),
    () => setting.set(mebibyte),
  ]) {
    encode.mockClear();
    await Promise.allSettled(numbers(100).map<unknown>(call));
    expect(encode.mock.calls.length).toBeLessThanOrEqual(heldMax + 1);
  }
});

it('the rejected calls in a burst of small settings share one promise', async () => {
  const { store } = setUp(bytes, 100_000);
  const value = Uint8Array.of(1);
  const setting = await store.setting('s', bytes, { initial: value });
  const calls = new Set(numbers(1_000).map(() => setting.set(value)));
  expect(new Set(await Promise.all([...calls].map(codeOf)))).toEqual(new Set(['ok', overloaded]));
  expect(calls.size).toBeLessThan(100_000 / callBytes);
});

it('a failed transaction still reads its own writes, as in release 0.3', async () => {
  let failed!: Transaction<string>;
  const call = setUp().store.transaction((txn) => {
    failed = txn;
    txn.put('early', 'a');
    throw new Error('thrown');
  });
  expect(await codeOf(call)).toBe('thrown');
  failed.put('late', 'b');
  expect([await failed.get('early'), await failed.get('late')]).toEqual(['a', 'b']);
});

it('a transaction may delete asynchronous values that exceed the request limit', async () => {
  const { keys } = setUp(asyncBytes);
  await keys.get('0');
  await keys.transaction(async (txn) => {
    for (const at of numbers(10)) txn.put(`${at}`, mebibyte);
    await nextTurn();
    for (const at of numbers(9)) txn.delete(`${at}`);
  });
  expect((await keys.get('9'))?.length).toBe(mebibyte.length);
});
