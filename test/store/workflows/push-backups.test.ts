/** With automatic recovery, a push is in the bucket before any id that derives from it takes effect. */
import { expect, it } from 'vitest';
import { QuorateError } from '../../../src/base/errors.ts';
import {
  decodeMessage,
  encodeResponse,
  messageKinds,
  type Status,
} from '../../../src/primitives/native/protocol.ts';
import { json, type WorkflowRun } from '../../../src/store.ts';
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
    pass: (ms: number) => cluster.clock.advance(ms),
  };
}

it.each(['invoke', 'continue', 'step', 'handler', 'replace'])(
  '%s waits for one upload, which runs share',
  async (kind) => {
    const t = setUp(true);
    const ifExists = kind === 'replace' ? kind : 'ignore';
    await t.flow.pushMany(numbers(20).map((at) => ({ id: `r${at}`, value: kind, ifExists })));
    await t.pass(900);
    expect(t.paid).toEqual([]);
    await t.pass(5_000);
    expect(t.paid.length).toBe(20);
    expect(t.bucket.uploads).toBeLessThanOrEqual(2);
  },
);

it.each([
  [true, 'direct'],
  [false, 'invoke'],
])('nothing waits if no id is at risk (automatic: %s, %s)', async (isAutomatic, kind) => {
  const t = setUp(isAutomatic);
  await t.flow.push(kind, { id: 'a' });
  await t.pass(5_000);
  expect([t.paid.length, t.bucket.uploads]).toEqual([1, 0]);
});

it('a backlog needs one upload', async () => {
  const t = setUp(true);
  await t.flow.pause();
  await t.flow.pushMany(numbers(60).map((at) => ({ id: `r${at}`, value: 'handler' })));
  await t.pass(10);
  await t.flow.resume();
  await t.pass(10_000);
  expect([t.paid.length, t.bucket.uploads]).toEqual([60, 1]);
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
    await t.flow.push('handler', { id });
    await t.pass(5_000);
    uploads.push(t.bucket.uploads);
    t.members.lackOption = false;
  }
  expect([uploads[0], uploads[2]! > 0]).toEqual([0, true]);
});
