/** A handler throws a value on which every operation throws, even `instanceof`. */
import { expect, it } from 'vitest';
import { memoryStore } from '../../../src/store.ts';

const { proxy, revoke } = Proxy.revocable({}, {});
revoke();
function fail(): never {
  throw proxy;
}

it.each(['lock', 'lead', 'once'] as const)('rejects %s() with it', async (method) => {
  const store = memoryStore();
  const isSame = store[method]('name', fail).catch((error: unknown) => error === proxy);
  expect(await isSame).toBe(true);
  await store.close();
});

it('fails items, steps and workflows', async () => {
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

it('records a scheduled run as failed', async () => {
  const store = memoryStore();
  store.schedule('job', '* * * * *', fail);
  await store.advance(130_000);
  expect(await store.scheduleHistory('job')).toContainEqual(
    expect.objectContaining({ error: 'an object was thrown' }),
  );
  await store.close();
});
