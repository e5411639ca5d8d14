import { expect, vi } from 'vitest';
import { fails, like, rejecting } from '../../../test/cluster/unit/patterns.ts';
import { cases, down, hang, test } from '../../../test/cluster/unit/rig.ts';

test('a request has a timeout, a coded error, and sets the health', async (rig) => {
  const { access } = rig.records;
  const request = (send: () => Promise<unknown>) => access.request(rig.stop, send);
  const failed = 'bucket-failed: a request to the bucket B failed:';
  expect([access.isHealthy, await request(async () => 1), access.isHealthy]).toEqual([
    false,
    1,
    true,
  ]);
  expect(rig.timers.size).toBe(0);
  await fails(request(hang), `${failed} no response within 10000 ms`);
  await fails(
    request(() => Promise.reject('text')),
    `${failed} text cause=text`,
  );
  await fails(request(rejecting('timeout')), failed);
  await fails(request(rejecting('bucket-rejected')), 'bucket-rejected: no');
  expect(access.isHealthy).toBe(false);
  rig.stop.fire('stopped');
  await fails(access.readSecret(rig.stop), `${failed} stopped`);
  expect(rig.requests).toEqual([]);
  rig.on('', down);
  await fails(rig.archive().bucket.list(''), `${failed} down`);
});

test("the bucket's own signal fires at the timeout", async (rig) => {
  const get = vi.spyOn(rig.records.access.opened.bucket, 'get').mockImplementation(hang);
  await fails(rig.records.read(), 'bucket-failed');
  expect(get.mock.lastCall![1]!.signal!.aborted).toBe(true);
});

test('the probe rejects any wrong response to its four writes, and passes only once', async (rig) => {
  const { access } = rig.records;
  for (const wrong of [1, 2, 3, 4]) {
    vi.spyOn(rig.memory, 'swap').mockImplementation(async (_, [step]) =>
      (step! % 2 === 1) !== (step === wrong) ? 'version' : undefined,
    );
    await fails(
      access.probe(),
      'bucket-rejected: the bucket B does not enforce conditional writes',
    );
  }
  vi.restoreAllMocks();
  rig.requests.length = 0;
  await access.probe();
  await access.probe();
  expect(rig.requests).toEqual([...Array(4).fill('swap probe/'), 'delete probe/'].map(like));
});

cases<[() => unknown, number, number]>(
  'a probe gives up on a bucket that %s',
  {
    fails: [down, 5, 2_700],
    hangs: [hang, 1, 11_000],
    'denies access': [rejecting('bucket-rejected'), 1, 0],
  },
  async (rig, fault, attempts, tookMs) => {
    rig.on('', fault);
    await fails(rig.records.access.probe(), 'bucket-');
    expect([rig.requests.length - 1, rig.elapsedMs]).toEqual([attempts, tookMs]);
  },
);

cases<[() => Promise<unknown>]>(
  'the last 16 marks that %s left are deleted later',
  { 'failed checks': [down], 'failed deletions': [async () => {}] },
  async (rig, look) => {
    const { access } = rig.records;
    rig.on('delete', rejecting('bucket-rejected'));
    for (let count = 0; count < 18; count++)
      await expect(access.whileMarked(rig.stop, look)).rejects.toThrow();
    rig.heal();
    await access.whileMarked(rig.stop, async () => rig.stop.fire('stopped'));
    expect(rig.keys('probe/')).toHaveLength(2);
  },
);

test('replicas that start together agree on one secret', async (rig) => {
  const { access } = rig.records;
  const [one, other] = await Promise.all([access.sharedSecret(), access.sharedSecret()]);
  expect([one.length, one]).toEqual([64, other]);
  await rig.memory.put('secret', new TextEncoder().encode('edited\n'));
  expect(await access.sharedSecret()).toBe('edited');
});
