/** What a dead-lettered item says about its error. */
import { expect, it } from 'vitest';
import { describeFailure } from '../../../src/store/queues/failure-text.ts';
import { memoryStore } from '../../../src/store.ts';

const refused = () => Object.assign(new Error('connect failed'), { code: 'ECONNREFUSED' });

it("stores an error's cause with the item", async () => {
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

it('describes an error without a message by its code and inner errors', () => {
  const thrown = Object.assign(new AggregateError([refused()]), { code: 'ECONNREFUSED' });
  expect(describeFailure(thrown).error).toBe(
    'Code: ECONNREFUSED; Includes: [ECONNREFUSED] connect failed',
  );
});

it('stays bounded for cycles, long chains and getters that throw', () => {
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
])('describes an error that holds %s', (_, inner) => {
  for (const name of ['cause', 'errors']) {
    const thrown = Object.assign(new Error('outer'), { [name]: inner() });
    expect(describeFailure(thrown).error).toBe('outer');
  }
  expect(describeFailure(inner()).error).toBe('an object was thrown');
});

function revoked(): object {
  const { proxy, revoke } = Proxy.revocable({}, {});
  revoke();
  return proxy;
}
