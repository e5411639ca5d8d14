/** Sessions, locks, leader election, `once` and schedules under faults. */
import { describe, expect, it, vi } from 'vitest';
import { putRequest } from '../../../src/mvcc/make-request.ts';
import { replacePredecessor } from '../../../src/store/runtime/predecessor.ts';
import type { Store } from '../../../src/store.ts';
import { failing, forever, numbers, rejects, rig, whenAborted } from '../support/rig.ts';
import { all, modes } from '../support/virtual-cluster.ts';

const tryLock = (store: Store) => store.lock('l', ({ key }) => key, { waitMs: 0 });

describe.each(modes)('%s', (mode) => {
  it('hands a lock to its waiters in order, without those that left', async () => {
    const t = rig(mode);
    await t.pass(1_000);
    void t.other.lock('l', () => t.sleep(11_000));
    await t.pass(0);
    const stop = new AbortController();
    for (const [at, options] of [{}, { waitMs: 10_500 }, { signal: stop.signal }, {}].entries())
      void t.store
        .lock('l', () => 'held', options)
        .catch(({ code, details }) => `${code} ${details.key}`)
        .then((end) => t.seen.push(`${at} ${end} ${t.now()}`));
    await t.pass(1);
    stop.abort();
    await t.pass(11_000);
    expect(t.seen).toEqual([
      '2 aborted undefined 1001',
      '1 lock-taken quorate/lock/l 11500',
      '0 held 12000',
      '3 held 12000',
    ]);
    expect([t.sent('range'), t.sent('grantLease'), t.sent('keepLease'), t.logged()]).toEqual([
      1,
      1,
      11,
      [],
    ]);
    expect(await tryLock(t.store)).toBe('quorate/lock/l/2-0');
    expect(t.sent('range')).toBe(mode === 'native' ? 1 : 2);
  });

  it('signals a disconnected holder before the next one starts, and lets a waiter rejoin', async () => {
    const t = rig(mode);
    const holding = t.store.lock('l', ({ signal }) =>
      whenAborted(signal).catch(({ code, message }) =>
        t.seen.push(code, message.includes('4000'), t.now()),
      ),
    );
    const waiting = t.store.lock('l', () => 'rejoined');
    await t.pass(1_500);
    t.cluster.setConnected(t.store, false);
    void t.other.lock('l', () => t.seen.push(t.now()));
    await rejects(t.within(2_700, holding), 'lock-lost', 'quorate/lock/l');
    await t.pass(12_000);
    t.cluster.setConnected(t.store, true);
    expect([await t.within(2_000, waiting), ...t.seen]).toEqual([
      'rejoined',
      'lock-lost',
      true,
      4_200,
      5_000,
    ]);
    expect(t.logged()).toContainEqual({ lease: '1' });
  });

  it('reports a revoked lock, and gives its waiters new keys', async () => {
    const t = rig(mode);
    const holding = t.store.lock('l', () => t.sleep(10).then(() => t.cluster.revokeLeases()));
    await t.pass(0);
    const waiting = t.store.lock('l', (holding) => t.store.put('k', '', { holding }));
    await rejects(t.within(10, holding), 'lock-lost');
    await t.within(200, waiting);
  });

  it('campaigns again after losing leadership, but not after an error', async () => {
    const t = rig(mode);
    const leading = t.store.lead('l', async (holding) => {
      if (t.seen.push(holding.key) === 3) throw new Error('own');
      t.cluster.revokeLeases();
      await (t.seen.length === 1 ? t.store.put('k', '', { holding }) : t.sleep(1_001));
    });
    await expect(t.within(2_000, leading)).rejects.toThrow('own');
    expect(t.seen[0]).toBe('quorate/lead/l/1-0');
    await t.within(
      0,
      t.other.lead('l', () => {}),
    );
  });

  it('closes as soon as its handlers end, starts no others and revokes its session', async () => {
    const t = rig(mode);
    const slowly = (ms: number) =>
      t.store.lock(`${ms}`, ({ signal }) =>
        whenAborted(signal).catch(({ code }) => t.sleep(ms).then(() => code)),
      );
    const held = Promise.all([slowly(50), slowly(100)]);
    void t.other.lead('l', forever);
    await t.pass(0);
    const waiting = [t.store.lock('50', forever), t.store.lead('l', forever)];
    const stop = new AbortController();
    const stopped = rejects(t.store.lead('l', forever, { signal: stop.signal }), 'aborted');
    await t.pass(0);
    stop.abort();
    await stopped;
    const closing = t.store.close().then(t.now);
    for (const call of waiting) await rejects(t.within(0, call), 'closing');
    expect([await t.within(100, closing), await held, t.sent('revokeLease'), t.logged()]).toEqual([
      100,
      ['closing', 'closing'],
      1,
      [],
    ]);
  });
});

it('retries a release until it commits, and warns at most every 30 seconds', async () => {
  const t = rig();
  t.inject('unlock', (send) => send().then(failing('peer-failed')), 45);
  const { signal, key } = await t.within(
    60_000,
    t.store.lock('l', (held) => held),
  );
  await rejects(() => signal.throwIfAborted(), 'lock-lost');
  expect(t.logged()).toMatchObject([{ key }, { err: { code: 'peer-failed' } }]);
});

it.each(['timeout', 'lock-taken', 'access-denied'] as const)(
  'leaves no lock behind after %s',
  async (code) => {
    const t = rig();
    void t.other.lock('l', () => t.sleep(1));
    await t.pass(0);
    if (code === 'timeout') t.inject('lock', (send) => t.sleep(10_500).then(send));
    else if (code === 'access-denied') t.inject('range', failing(code));
    else t.inject('lock', (send) => send().then(failing('outcome-unknown', true)));
    await rejects(t.within(10_500, tryLock(t.store)), code);
    await tryLock(t.other);
  },
);

it('notices a blocked event loop without a timer, unless a thread renewed the session', async () => {
  for (const ageMs of [3_199, 3_200]) {
    const { cluster } = rig();
    const stop = vi.fn();
    const renewInBackground = vi.fn(() => ({ ageMs: () => ageMs, stop }));
    const store = cluster.open((backend) => Object.assign(backend, { renewInBackground }));
    const blocking = store.lock(
      'l',
      () => void vi.spyOn(cluster.clock, 'monotonicMs').mockReturnValue(3_200),
    );
    await (ageMs < 3_200 ? blocking : rejects(blocking, 'lock-lost'));
    expect(renewInBackground).toHaveBeenCalledWith(1n, 1_000);
    expect(stop).toHaveBeenCalledTimes(ageMs - 3_199);
  }
});

it('closes when its member stops, and rejects the calls whose handlers hang', async () => {
  const t = rig();
  const onEnd = vi.fn();
  const store = t.cluster.open((backend) => Object.assign(backend, { onEnd }));
  const hanging = store.lock('l', forever);
  await t.pass(0);
  for (const err of ['first', 'second']) onEnd.mock.calls[0]![0](err);
  await rejects(t.within(0, hanging), 'closing');
  expect(t.logged()).toEqual([{ err: 'first' }]);
  await tryLock(t.other);
});

it('commits once() a single time after an unknown outcome, in a full store', async () => {
  const t = rig();
  t.inject('write', (send) => send().then(failing('outcome-unknown', true)));
  const once = t.store.once('o', ({ writes }) => {
    t.cluster.setFull(true);
    return t.seen.push(writes.push(t.queue, 1));
  });
  expect([await t.within(100, once), await t.queue.size()]).toEqual([1, 1]);
  expect(JSON.parse((await t.store.get('quorate/once/o'))!)).toEqual({
    value: 1,
    by: 'i1',
    at: '2027-01-01T00:00:00.000Z',
  });
  expect(t.logged()).toMatchObject([{ key: 'quorate/once/o' }]);
});

it('ends once() when its writes are rejected, its result is not JSON or its lock is lost', async () => {
  const t = rig();
  for (const code of [
    'message-too-large',
    'too-many-operations',
    'reserved-key',
    'malformed-message',
  ] as const) {
    const maybeApplied = code === 'reserved-key';
    t.inject('write', failing('peer-failed', maybeApplied));
    t.inject('write', failing(code));
    expect(
      await rejects(
        t.within(
          100,
          t.store.once('o', () => 1),
        ),
        code,
      ),
    ).toMatchObject({ maybeApplied });
  }
  for (const value of [1n, forever, Symbol()])
    await rejects(
      t.store.once(typeof value, () => value),
      'answer-not-kept',
      typeof value,
    );
  await rejects(
    t.store.once('o', () => t.other.once('o', forever, { waitMs: 0 })),
    'lock-taken',
  );
  await rejects(
    t.within(
      1_000,
      t.store.once('o', () => t.cluster.revokeLeases()),
    ),
    'lock-lost',
    '"o"',
  );
  expect(t.logged().filter((fields) => 'runs' in fields)).toEqual(
    [1, 2].map((runs) => ({ name: 'o', runs })),
  );
  await rejects(
    t.within(
      10_000,
      t.other.once('o', () => t.cluster.setConnected(t.other, false)),
    ),
    'timeout',
  );
});

it('reports a schedule in jobs(), the log and the metrics', async () => {
  const t = rig();
  const startMs = +t.store.now();
  const at = (seconds: number) => new Date(startMs + seconds * 1_000).toISOString();
  const samples = async () =>
    (await t.other.metrics()).match(/^quorate_schedule.*/gm)?.map((line) => line.slice(17));
  const cron = '*/2 * * * *';
  const schedule = t.store.schedule('a/b', cron, () => Promise.reject(new Error(`at ${t.now()}`)), {
    attempts: 4,
  });
  expect(schedule.next).toEqual(new Date(at(120)));
  await t.pass(121_000);
  const next = (seconds: number) =>
    `next_run_timestamp_seconds{schedule="a/b"} ${startMs / 1_000 + seconds}`;
  expect(await samples()).toEqual(['running{schedule="a/b",runner="i1"} 1', next(120)]);
  expect(await t.other.metrics()).toMatch(
    /quorate_job_running\{job="a\/b",instance="i1"\} 1.*queue_items gauge.*finished_total counter/s,
  );
  await t.pass(70_000);
  const last = {
    time: at(120),
    startedAt: at(120),
    endedAt: at(191),
    by: 'i1',
    attempts: 4,
    error: 'at 191000',
  };
  expect(await t.other.jobs()).toEqual([
    { name: 'a/b', cron, timeZone: 'UTC', last, next: at(240) },
  ]);
  expect(await samples()).toEqual([
    `last_run_timestamp_seconds{schedule="a/b",runner="i1"} ${startMs / 1_000 + 191}`,
    'last_run_failed{schedule="a/b"} 1',
    next(240),
  ]);
  expect(t.logged()).toMatchObject([
    ...numbers(4).map((done) => ({ job: 'a/b', due: at(120), attempt: done + 1 })),
    { attempts: 4 },
  ]);
  t.cluster.setConnected(t.other, false);
  expect(await t.within(3_000, samples())).toBeUndefined();
});

it('keeps the last 100 runs of a schedule, and applies a new pattern from now on', async () => {
  const t = rig();
  const stop = new AbortController();
  const runs = async () =>
    (await all(t.store.entries({ prefix: 'quorate/schedule-run/s/' }))).map(({ key }) =>
      key.slice(23),
    );
  await t.store.get('connect');
  for (const at of numbers(110))
    t.cluster.memory.apply(putRequest(`quorate/schedule-run/s/1${100 + at}`, ''));
  t.inject('delete-range', failing('peer-failed'));
  t.inject('write', failing('peer-failed'));
  t.store.schedule('s', '* * * * * *', () => {}, { signal: stop.signal });
  await t.pass(4_000);
  stop.abort();
  await t.pass(10_000);
  expect([(await runs()).length, (await runs())[0], t.logged()]).toMatchObject([
    100,
    '1114',
    [{ job: 's' }, { job: 's' }],
  ]);
  for (const timeZone of ['UTC', 'Asia/Kolkata']) {
    const schedule = t.store.schedule('s', '*/2 * * * * *', () => t.seen.push(t.now()), {
      missed: 'each',
      timeZone,
    });
    await t.pass(2_000);
    await rejects(t.store.deleteSchedule('s'), 'lock-taken', '"s"');
    await t.within(10_000, schedule.stop());
  }
  expect(t.seen).toEqual([16_000, 28_000]);
  await t.store.deleteSchedule('s');
  expect([await runs(), await t.store.jobs()]).toEqual([[], []]);
});

it('ignores corrupt records of schedules with a warning', async () => {
  const t = rig();
  const valid = { cron: '', timeZone: 'UTC', after: '2027-01-01' };
  const changes = [
    {},
    { cron: 1 },
    { timeZone: 1 },
    { after: 1 },
    { after: 'x' },
    { running: { attempt: 1 } },
    { running: { time: valid.after } },
  ];
  for (const [at, value] of [
    ...changes.map((change) => JSON.stringify({ ...valid, ...change })),
    '{',
  ].entries())
    t.cluster.memory.apply(putRequest(`quorate/schedule/${at}`, value));
  expect(await t.store.jobs()).toStrictEqual([{ name: '0', cron: '', timeZone: 'UTC' }]);
  expect(t.logged()).toMatchObject(numbers(7).map((at) => ({ job: `${at + 1}` })));
});

it("frees its predecessor's locks, and warns if the session file fails", async () => {
  const t = rig();
  const [read, write] = [vi.fn(), vi.fn()];
  void t.other.lock('l', forever);
  await t.pass(0);
  for (const lease of [undefined, 1n, 1n])
    await replacePredecessor(t.store.core, { read: () => lease, write });
  for (const call of [read, write]) call.mockImplementation(() => JSON.parse('{'));
  await replacePredecessor(t.store.core, { read, write });
  await tryLock(t.store);
  expect([write.mock.calls, t.sent('revokeLease')]).toEqual([[[2n]], 2]);
  expect(t.logged()).toMatchObject(Array(2).fill({ err: { name: 'SyntaxError' } }));
});

it('keeps a schedule running if its user may not read requests for manual runs', async () => {
  const t = rig();
  const { backend } = t.store.core.client;
  const { range } = backend;
  backend.range = (request, limits) =>
    Buffer.from(request.key).includes('schedule-request')
      ? failing('access-denied')()
      : range(request, limits);
  t.store.schedule('s', '* * * * * *', () => t.seen.push(t.now()));
  await t.pass(2_000);
  expect([t.seen, t.logged()]).toMatchObject([
    [1_000, 2_000],
    [{ err: { code: 'access-denied' } }],
  ]);
  await expect(t.other.runSchedule('unknown')).rejects.toThrow('unknown');
});
