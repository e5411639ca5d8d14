/** With automatic recovery, a push is in the bucket before any id that derives from it takes effect. */
import { expect, it } from 'vitest';
import {
  decodeMessage,
  encodeResponse,
  messageKinds,
  type Status,
} from '../../../src/primitives/native/protocol.ts';
import type { WorkflowRun } from '../../../src/store.ts';
import { numbers, override } from '../support/rig.ts';
import { VirtualCluster } from '../support/virtual-cluster.ts';

function setUp(recoversAutomatically: boolean) {
  const cluster = new VirtualCluster('native');
  const bucket = { uploads: 0 };
  const store = cluster.open((backend) => {
    const native = backend.native.bind(backend);
    return override(backend, {
      async native(request, limits) {
        const response = await native(request, limits);
        if (request[0] !== messageKinds.status) return response;
        return encodeResponse({ ...decodeMessage<Status>(response).header, recoversAutomatically });
      },
      async flush() {
        await cluster.sleep(1_000);
        bucket.uploads++;
        return true;
      },
    });
  });
  const flow = store.workflow<string>('w');
  const paid: string[] = [];
  const pay = (kind: string, run: WorkflowRun) => run.step('pay', () => paid.push(kind));
  void flow.work(
    (kind, run) => {
      if (kind === 'invoke') return run.invoke('c', flow, 'continue');
      if (kind === 'continue') return run.continueAsNew('continued');
      if (kind === 'step') return run.step('s', ({ writes }) => writes.push(flow, 'pushed'));
      if (kind === 'handler') return run.writes.push(flow, 'pushed');
      return pay(kind, run);
    },
    { concurrency: 20 },
  );
  return { flow, paid, bucket, pass: (ms: number) => cluster.clock.advance(ms) };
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
