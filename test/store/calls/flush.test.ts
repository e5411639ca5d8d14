/** The callback of `flush()`. test/cluster has the uploads and the losses. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { memoryStore } from '../../../src/store.ts';

function open() {
  const store = memoryStore();
  onTestFinished(() => store.close());
  return store;
}

test("settles with the callback's result or error", async () => {
  const store = open();
  expect(await store.flush(() => store.counter('n').add(2))).toBe(2);
  const error = new Error('out of stock');
  await expect(store.flush(() => Promise.reject(error))).rejects.toBe(error);
});

test('writes nothing if its signal has fired', async () => {
  const write = vi.fn();
  const flushed = open().flush(write, { signal: AbortSignal.abort() });
  await expect(flushed).rejects.toMatchObject({ code: 'aborted' });
  expect(write).not.toHaveBeenCalled();
});

test('rejects a promise, whose writes it would not cover', async () => {
  await expect(open().flush(Promise.resolve() as never)).rejects.toThrow('not a promise');
});

test('needs no callback only in a running handler of the same store', async () => {
  const [store, other] = [open(), open()];
  const needsCallback = { code: 'invalid-config', message: expect.stringContaining('callback') };
  await expect(store.flush()).rejects.toMatchObject(needsCallback);
  const ended = Promise.withResolvers<void>();
  let late: Promise<void> | undefined;
  await store.once('setup', async () => {
    await store.flush();
    await other.once('inner', () => store.flush());
    await expect(other.flush()).rejects.toMatchObject(needsCallback);
    late = ended.promise.then(() => store.flush());
  });
  ended.resolve();
  await expect(late).rejects.toMatchObject(needsCallback);
});
