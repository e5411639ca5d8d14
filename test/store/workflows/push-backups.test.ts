/** With automatic recovery, a push is in the bucket before any id that derives from it takes effect. */
import { expect, it } from 'vitest';
import { QuorateError } from '../../../src/base/errors.ts';
import {
  decodeMessage,
  encodeResponse,
  messageKinds,
  type Status,
} from '../../../src/primitives/native/protocol.ts';
import { json, type QueueOptions, type WorkflowRun } from '../../../src/store.ts';
import { numbers, override } from '../support/rig.ts';
import { VirtualCluster } from '../support/virtual-cluster.ts';

function setUp(recoversAutomatically: boolean) {
  const members = { lackOption: false };
  const cluster = new VirtualCluster('native');
  const bucket = { uploads: 0, outage: 'none' };
  const store = cluster.open((backend) => {
    const native = backend.native.bind(backend);
    const call = backend.call.bind(backend);
    return override(backend, {
      // As for a user whose role covers only the queue.
      call: (name, request, limits) =>
        name === 'range'
          ? Promise.reject(new QuorateError('access-denied', 'denied'))
          : call(name, request, limits),
      async native(request, limits) {
        const response = await native(request, limits);
        if (request[0] !== messageKinds.status) return response;
        const status = decodeMessage<Status>(response).header;
        return encodeResponse({
          ...status,
          recoversAutomatically: recoversAutomatically && !members.lackOption,
        });
      },
      async flush() {
        if (bucket.outage === 'rejects') throw new QuorateError('bucket-failed', 'denied');
        do await cluster.sleep(1_000);
        while (bucket.outage === 'hangs');
        bucket.uploads++;
        return true;
      },
    });
  });
  const flow = store.workflow<string>('w');
  const paid: string[] = [];
  const pay = (kind: string, run: WorkflowRun) => run.step('pay', () => paid.push(kind));
  const started: string[] = [];
  void flow.work(
    (kind, run) => {
      started.push(kind);
      if (kind === 'invoke') return run.invoke('c', flow, 'continue');
      if (kind === 'continue') return run.continueAsNew('continued');
      if (kind === 'step') return run.step('s', ({ writes }) => writes.push(flow, 'pushed'));
      if (kind === 'handler') return run.writes.push(flow, 'pushed');
      return pay(kind, run);
    },
    { concurrency: 20 },
  );
  return {
    store,
    members,
    flow,
    paid,
    started,
    bucket,
    cluster,
    pass: (ms: number) => cluster.clock.advance(ms),
  };
}

it.each(['invoke', 'continue', 'step', 'handler', 'replace'])(
  '%s waits for uploads, which runs share',
  async (kind) => {
    const t = setUp(true);
    const ifExists = kind === 'replace' ? kind : 'ignore';
    await t.flow.pushMany(numbers(20).map((at) => ({ id: `r${at}`, value: kind, ifExists })));
    await t.pass(900);
    expect(t.paid).toEqual([]);
    await t.pass(5_000);
    expect(t.paid.length).toBe(20);
    expect(t.bucket.uploads).toBeLessThanOrEqual(3);
  },
);

it.each([
  [true, 'direct'],
  [false, 'continue'],
])('nothing waits if no id is at risk (automatic: %s, %s)', async (isAutomatic, kind) => {
  const t = setUp(isAutomatic);
  await t.flow.push(kind, { id: 'a' });
  await t.pass(5_000);
  expect([t.paid.length, t.bucket.uploads]).toEqual([1, 0]);
});

it('a backlog needs one upload, and so do the items that it pushes', async () => {
  const t = setUp(true);
  await t.flow.pause();
  await t.flow.pushMany(numbers(60).map((at) => ({ id: `r${at}`, value: 'handler' })));
  await t.pass(10);
  await t.flow.resume();
  await t.pass(10_000);
  expect([t.paid.length, t.bucket.uploads]).toEqual([60, 2]);
});

it.each(['hangs', 'rejects'])('a bucket that %s for minutes uses up no attempt', async (outage) => {
  const t = setUp(true);
  const jobs = t.store.queue('jobs', json(), { attempts: 1, visibilityMs: 6_000 });
  void jobs.work((_, { writes }) => writes.push(t.flow, 'pushed'));
  t.bucket.outage = outage;
  await jobs.push(null);
  await t.flow.push('direct', { id: 'a', ifExists: 'replace' });
  await t.pass(120_000);
  expect([t.paid, t.started]).toEqual([[], ['direct']]);
  t.bucket.outage = 'none';
  await t.pass(5_000);
  expect([t.paid.sort(), t.started.length]).toEqual([['direct', 'pushed'], 2]);
});

it('a connected worker learns that a deploy has switched automatic recovery on', async () => {
  const t = setUp(true);
  t.members.lackOption = true;
  const uploads = [];
  for (const id of 'abc') {
    await t.flow.push('continue', { id });
    await t.pass(5_000);
    uploads.push(t.bucket.uploads);
    t.members.lackOption = false;
  }
  expect([uploads[0], uploads[2]! > 0]).toEqual([0, true]);
});

/** A job that pushes `count` items to another queue, whose starts are noted with the uploads by then. */
function pushing(isAutomatic: boolean, options: QueueOptions = {}) {
  const t = setUp(isAutomatic);
  const [lists, charges] = [
    t.store.queue<number>('lists', json(), options),
    t.store.queue('charges'),
  ];
  const starts: number[] = [];
  void lists.work((count, { writes }) => {
    for (const at of numbers(count)) writes.push(charges, at);
  });
  const stop = new AbortController();
  const working = charges.work(() => void starts.push(t.bucket.uploads), {
    concurrency: 50,
    signal: stop.signal,
  });
  return { ...t, lists, charges, starts, stop, working };
}

it.each<[boolean, number, QueueOptions, number]>([
  [true, 1, {}, 2],
  [false, 1, {}, 1],
  [false, 20, {}, 1],
  [false, 3, { pushIds: 'payload' }, 1],
])(
  'with automatic recovery: %s, %i pushed items with %j start after %i uploads',
  async (isAutomatic, count, options, uploads) => {
    const t = pushing(isAutomatic, options);
    await t.lists.push(count);
    await t.pass(5_000);
    expect(t.starts).toEqual(Array(count).fill(uploads));
  },
);

it.each(['hangs', 'rejects'])(
  'with manual recovery, no item waits for a bucket that %s',
  async (outage) => {
    const t = pushing(false);
    t.bucket.outage = outage;
    await t.lists.push(2);
    await t.pass(3_100);
    await t.lists.push(2);
    await t.pass(10);
    expect(t.starts).toEqual([0, 0, 0, 0]);
    t.bucket.outage = 'none';
    await t.pass(60_000);
    const { uploads } = t.bucket;
    await t.lists.push(2);
    await t.pass(2_000);
    expect(t.starts.slice(4)).toEqual([uploads + 1, uploads + 1]);
  },
);

it('an item whose push a recovery loses during the upload never starts', async () => {
  const t = pushing(false);
  await t.pass(10);
  const restore = t.cluster.backUp();
  await t.lists.push(2);
  await t.pass(500);
  await restore();
  await t.pass(10_000);
  expect(t.starts).toEqual([]);
});

it('an item that waits for its upload is returned at once when its worker stops', async () => {
  const t = pushing(false);
  await t.lists.push(2);
  await t.pass(100);
  t.stop.abort();
  await t.cluster.within(0, t.working);
  expect([t.starts, (await t.charges.counts()).waiting]).toEqual([[], 2]);
});

it("with automatic recovery, a map's steps wait until its list is in the bucket", async () => {
  const t = setUp(true);
  const maps = t.store.workflow('maps');
  void maps.work((_, run) =>
    run.map('m', ['a', 'b'], (item) => run.step('s', () => t.paid.push(item))),
  );
  await maps.push(null);
  await t.pass(900);
  expect(t.paid).toEqual([]);
  await t.pass(200);
  expect(t.paid).toEqual(['a', 'b']);
});
