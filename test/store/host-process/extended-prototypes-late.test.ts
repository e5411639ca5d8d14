/** A property that is added to `Object.prototype` while a member runs, just before a write. */
import { expect, it, onTestFinished } from 'vitest';
import { checkPrototypes } from '../../../src/base/prototypes.ts';
import { followerWorld } from '../support/simulation/follower-world.ts';

it.each([true, false])('idempotencyKey (enumerable: %s) merges no writes', async (enumerable) => {
  const { w, leader } = await followerWorld();
  const { store } = leader;
  const remove = () => {
    Reflect.deleteProperty(Object.prototype, 'idempotencyKey');
    checkPrototypes();
  };
  onTestFinished(remove);
  const keys = ['a', 'b', 'c'];
  for (const key of keys) {
    const descriptor = { value: 'x', writable: true, configurable: true, enumerable };
    Object.defineProperty(Object.prototype, 'idempotencyKey', descriptor);
    await w.run(store.put(key, key));
    remove();
  }
  expect(await w.run(Promise.all(keys.map((key) => store.get(key))))).toEqual(keys);
});
