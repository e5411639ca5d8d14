import { expect } from 'vitest';
import { endpointOf, FakeMember } from '../../../test/cluster/unit/fake-member.ts';
import { finderInit } from '../../../test/cluster/unit/parts.ts';
import { fails, like, rejecting, textOf } from '../../../test/cluster/unit/patterns.ts';
import { Remote } from '../../../test/cluster/unit/remote.ts';
import { cases, down, hang, type Rig, recordOf, test } from '../../../test/cluster/unit/rig.ts';
import type { BucketQuestion } from '../messages.ts';
import { type BucketCheck, checkRollback, checkSameBucket, lookForProbe } from './bucket-check.ts';

const checkOf = (rig: Rig, more: Partial<BucketCheck> = {}): BucketCheck => ({
  ...finderInit(rig),
  records: rig.records,
  record: recordOf(),
  endpoints: [2, 3].map(endpointOf),
  isRunning: false,
  mayOnlyRead: false,
  ...more,
});
const copy =
  'wrong-cluster: `cluster.bucket` is B, but the running members use another… setting=cluster.bucket';
const unchecked = 'warn: no member could check that B is its bucket';
const last = { storeId: 's', epoch: 1 };

cases<[() => object, string, ...string[]]>(
  'the member %s',
  {
    'sees the mark': [() => ({ isSeen: true }), 'true'],
    'does not see it': [() => ({ isSeen: false, last }), copy],
    'cannot look, but knows the record': [() => ({ last }), 'true', unchecked],
    'knows a later epoch': [() => ({ last: { ...last, epoch: 2 } }), copy],
    'knows another store': [() => ({ last: { ...last, storeId: 't' } }), copy],
    'is unmanaged': [rejecting('unknown-command'), 'true'],
    fails: [down, 'false', 'debug: no member has checked the bucket err=down'],
  },
  async (rig, respond, outcome, ...lines) => {
    const remote = Object.assign(new Remote(rig), { respond });
    expect(await checkSameBucket(checkOf(rig)).then(String, textOf)).toEqual(like(outcome));
    expect(remote.last).toMatchObject({
      target: '7@m2:1,m3:1',
      limits: { signal: rig.stop, timeoutMs: 2_500 },
    });
    expect([remote.open.size, rig.keys('')]).toEqual([0, []]);
    rig.expectLog(...lines);
  },
);

test('an epoch that began during the check is no sign of a copy', async (rig) => {
  rig.store({ epoch: 2 });
  new Remote(rig).respond = () => ({ last: { ...last, epoch: 2 } });
  expect(await checkSameBucket(checkOf(rig))).toBe(true);
});

test('nothing is written unless a member is live', async (rig) => {
  const remote = Object.assign(new Remote(rig), { isLive: false });
  for (const more of [{ endpoints: [] }, { record: undefined }, { isRunning: true }])
    expect(await checkSameBucket(checkOf(rig, more))).toBe(false);
  expect([remote.findLive.mock.calls.flat(), rig.requests]).toEqual([[250, 2_500], []]);
});

test('only a client may lack the permission to write', async (rig) => {
  new Remote(rig).respond = () => ({ last });
  await fails(checkSameBucket(checkOf(rig, { record: undefined })), copy);
  rig.on('put', rejecting('bucket-rejected'));
  await fails(checkSameBucket(checkOf(rig)), 'bucket-rejected');
  expect(await checkSameBucket(checkOf(rig, { mayOnlyRead: true }))).toBe(true);
  rig.on('put', down);
  await fails(checkSameBucket(checkOf(rig, { mayOnlyRead: true })), 'bucket-failed');
});

test('the bucket may be dropped only while another member lacks it', async (rig) => {
  const remote = new Remote(rig);
  await fails(
    checkRollback(checkOf(rig), 7),
    'invalid-config: `cluster.bucket` is not set… setting=cluster.bucket',
  );
  remote.respond = (_, target) => ({ lacksBucket: target === '7@m3:1' });
  await checkRollback(checkOf(rig), 7);
  expect(remote.open.size).toBe(0);
  rig.stop.fire('stopped');
  await fails(checkRollback(checkOf(rig), 7), 'stopped');
});

test('a member looks for the mark, and asks the others if its bucket fails', async (rig) => {
  const fake = new FakeMember(rig, 5);
  const look = (more: Partial<BucketQuestion>) =>
    lookForProbe(fake.control, rig.records, { type: 'look', id: 'a', ...more });
  expect(await lookForProbe(fake.control, undefined, { type: 'look' })).toEqual({
    lacksBucket: true,
  });
  expect(await look({})).toEqual({ isSeen: false });
  await rig.records.update(() => recordOf());
  await rig.memory.put('probe/a', Uint8Array.of(1));
  expect([await look({}), await look({ id: undefined })]).toEqual([
    { isSeen: true, last },
    { last },
  ]);
  rig.on('get', hang);
  expect(await look({ isForwarded: true })).toEqual({ last });
  rig.expectLog("debug: could not look for a replica's probe err=…within 900 ms");
  fake.down = [2];
  fake.respond
    .mockImplementationOnce(down)
    .mockResolvedValueOnce({})
    .mockResolvedValueOnce({ isSeen: false });
  expect(await look({})).toEqual({ isSeen: false });
  expect(fake.respond.mock.calls).toEqual(
    [3, 4, 5].map((to) => [to, { type: 'look', id: 'a', isForwarded: true }, 900]),
  );
  expect(await look({})).toEqual({ last });
});
