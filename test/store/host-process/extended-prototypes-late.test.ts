/** A property that is added to `Object.prototype` while a member runs. */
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

it('signal does not keep an idle leader from firing timers', async () => {
  const { w, leader } = await followerWorld('a');
  await w.run(leader.store.put('brief', '', { ttlMs: 1_000 }));
  const seen: string[] = [];
  const changes = leader.store.watch({ prefix: 'brief' });
  void changes.next().then(({ value }) => seen.push(value.type));
  await w.pass(20);
  const descriptor = { value() {}, writable: true, configurable: true };
  Object.defineProperty(Object.prototype, 'signal', descriptor);
  try {
    await w.pass(1_500);
  } finally {
    Reflect.deleteProperty(Object.prototype, 'signal');
    checkPrototypes();
  }
  expect(seen).toEqual(['delete']);
});
