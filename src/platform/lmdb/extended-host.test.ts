/** The store works when `Object.prototype` has properties named like LMDB's own fields. */
import { expect, it } from 'vitest';
import { QuorateError } from '../../base/errors.ts';
import { temporaryDirectory } from '../files/temporary-directory.ts';
import { openStore } from './store.ts';

it('writes and scans every record although Object.prototype has extra properties', async ({
  onTestFinished,
}) => {
  const directory = await temporaryDirectory();
  onTestFinished(() => directory.remove());
  const store = await openStore(directory.path, 'test');
  if (store instanceof QuorateError) throw store;
  const records = Array.from({ length: 20 }, (_, at) => ({
    key: Uint8Array.of(1, at),
    value: new Uint8Array(10_000).fill(at),
  }));
  // The properties exist only during each call, so that the test runner never sees them.
  const extended = <Result>(call: () => Result): Result => {
    const additions = { address: 7, start: 7, end: 7, limit: 7, offset: 7 };
    Object.assign(Object.prototype, additions);
    try {
      return call();
    } finally {
      for (const name of Object.keys(additions)) Reflect.deleteProperty(Object.prototype, name);
    }
  };
  expect(await new Promise((done) => extended(() => store.write(records, done)))).toBeNull();
  expect(extended(() => [...store.range({})])).toEqual(records);
  await new Promise((done) => store.close(done));
});
