/** A store keeps its calls, locks and watches while its backend is replaced. */
import { expect, test } from 'vitest';
import { QuorateError } from '../../../src/base/errors.ts';
import { Gauge, Registry } from '../../../src/member/monitoring/prometheus.ts';
import type { Backend } from '../../../src/store/backends/backend.ts';
import { MemoryBackend } from '../../../src/store/backends/memory/memory-backend.ts';
import { SwitchingBackend } from '../../../src/store/backends/switching-backend.ts';
import { Store } from '../../../src/store/store.ts';
import { failing, forever, type Overrides, override, rejects } from '../support/rig.ts';
import { VirtualCluster } from '../support/virtual-cluster.ts';

function setUp() {
  const cluster = new VirtualCluster('native');
  let seed = 100;
  const another = (overrides: Overrides = {}): Backend =>
    override(new MemoryBackend(cluster.memory, ++seed), overrides);
  const closes: unknown[] = [];
  const backend = new SwitchingBackend(another(), {
    retire: () => {},
    close: async (options) => void closes.push(options),
  });
  backend.use(another());
  const store = new Store(backend, { instance: 'a' });
  return { cluster, another, backend, store, closes };
}

test('a write whose reply is lost in a backend switch applies once, and locks and watches continue', async () => {
  const { cluster, another, backend, store } = setUp();
  const changes = store.watch({ prefix: 'k' });
  const held = store.lock('l', async (lock) => {
    const plain = another();
    backend.use(another({ native: (...args) => plain.native(...args).then(forever) }));
    const added = store.counter('c').add();
    await cluster.sleep(100);
    backend.use(undefined);
    await cluster.sleep(2_000);
    backend.use(another());
    await cluster.sleep(30_000);
    await store.put('k', 'v', { holding: lock });
    return added;
  });
  expect(await cluster.within(40_000, held)).toBe(1);
  expect((await cluster.within(1_000, changes.next())).value).toMatchObject({ key: 'k' });
  expect(cluster.lines.filter(({ text }) => !text.includes('watch keys'))).toEqual([]);
});

test('a call that fails on a closing backend is retried on the next backend', async () => {
  const { cluster, another, backend, store } = setUp();
  backend.use(another({ native: failing('closing'), range: failing('member-failed') }));
  const calls = Promise.all([store.counter('c').add(), store.get('k')]);
  await cluster.clock.advance(500);
  backend.use(another());
  expect(await cluster.within(2_000, calls)).toEqual([1, undefined]);
});

test('a call made while the store has no backend times out as not applied, and its error says why there is no backend', async () => {
  const { cluster, backend, store } = setUp();
  backend.use(undefined, 'no member was found');
  const put = cluster.within(2_000, store.put('k', 'v', { timeoutMs: 1_000 }));
  expect((await rejects(put, 'timeout', ': no member was found')).maybeApplied).toBe(false);
});

test('ending the switchable backend with an error fails the calls that wait for it, and closes the store', async () => {
  const { cluster, backend, store, closes } = setUp();
  backend.use(undefined);
  const failed = rejects(
    backend.members({ signal: new AbortController().signal, timeoutMs: 100 }),
    'disk-full',
  );
  backend.end(new QuorateError('disk-full', 'the disk is full'));
  await cluster.within(10_000, Promise.all([failed, store.closed]));
  expect(closes).toEqual([{}]);
});

test('metrics and background lease renewals switch to the new backend', async () => {
  const { cluster, another, backend, store } = setUp();
  const scrape = () => cluster.within(5_000, store.metrics());
  await scrape();
  const renewal = backend.renewInBackground(1n, 100);
  expect(renewal.ageMs()).toBe(Number.POSITIVE_INFINITY);
  const metricsRegistry = new Registry();
  new Gauge({ name: 'own', help: 'Own.', registers: [metricsRegistry] }).set(7);
  let stops = 0;
  const renewInBackground = () => ({ ageMs: () => 5, stop: () => void stops++ });
  backend.use(another({ metricsRegistry, renewInBackground }));
  expect(await scrape()).toContain('own 7');
  backend.use(another());
  await cluster.clock.advance(10);
  expect([renewal.ageMs(), stops]).toEqual([15, 1]);
  expect(await scrape()).not.toContain('own 7');
});
