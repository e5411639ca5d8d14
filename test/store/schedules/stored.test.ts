/**
 * `queue.schedules`, on virtual time that starts at midnight.
 *
 * Length: the cases share one fixture.
 */
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { putRequest, rangeRequest } from '../../../src/mvcc/make-request.ts';
import { toBytes } from '../../../src/primitives/byte-string.ts';
import { putKey } from '../../../src/primitives/keys.ts';
import { ScheduleTable } from '../../../src/store/stored-schedules/table.ts';
import { json, PermanentError, type QueueOptions, text } from '../../../src/store.ts';
import { failing, forever, losingReply, numbers, rejects, rig } from '../support/rig.ts';
import { all } from '../support/virtual-cluster.ts';

const minute = 60_000;
const hour = 60 * minute;
const midnight = Date.UTC(2027, 0, 1);
const at = (offsetMs: number) => new Date(midnight + offsetMs);
const idAt = (offsetMs: number, id = 'a') => `${id}@${at(offsetMs).toISOString()}`;
const idsAt = (...seconds: number[]) => seconds.map((each) => idAt(each * 1_000));

function setUp(options: QueueOptions = {}) {
  const t = rig('native', options);
  const open = () => {
    const store = t.cluster.open();
    return { store, queue: store.queue('q', json(), options) };
  };
  const work = (queue = t.queue, options = {}) =>
    void queue.work((_, run) => void t.seen.push(run.id), options);
  return { ...t, open, work, schedules: t.queue.schedules };
}

describe('due times', () => {
  it('are not scanned again for a schedule that is due after the next one', async () => {
    const t = setUp();
    const other = t.open().queue.schedules;
    t.work();
    await other.put('a', 1, { everyMs: minute });
    await t.pass(1);
    const scans = () => t.requests.flat().filter((name) => name === 'range').length;
    const before = scans();
    await other.put('b', 1, { everyMs: hour });
    await t.pass(1);
    expect(scans()).toBe(before);
    await other.put('c', 1, { everyMs: 1_000, limit: 1 });
    await t.pass(minute);
    expect(t.seen).toEqual([idAt(1_002, 'c'), idAt(minute)]);
  });

  it('are scanned from the next one, past the tombstones of those before', async () => {
    const t = setUp();
    const upcoming = vi.spyOn(ScheduleTable.prototype, 'upcoming');
    onTestFinished(() => upcoming.mockRestore());
    await t.schedules.put('a', 1, { everyMs: 1_000 });
    t.work();
    await t.pass(3_000);
    expect(t.seen).toEqual(idsAt(1, 2, 3));
    const starts = upcoming.mock.calls.map(([, after]) => after.timeMs);
    expect(starts).toEqual([0, midnight + 1_000, midnight + 2_000, midnight + 3_000]);
  });

  it('follow a cron pattern in its time zone, and give each item its payload and options', async () => {
    const t = setUp();
    const item = { name: 'report', attempts: 2, priority: 3, group: 'g/1', retryMs: 5 };
    await t.schedules.put(
      'a',
      { user: 1 },
      { cron: '0 2 * * *', timeZone: 'Europe/Berlin', ...item },
    );
    t.work();
    await t.pass(hour - 1);
    expect(t.seen).toEqual([]);
    await t.pass(1);
    expect(t.seen).toEqual([idAt(hour)]);
    expect(await t.queue.get(idAt(hour))).toMatchObject({
      value: { user: 1 },
      name: 'report',
      priority: 3,
      group: 'g/1',
    });
    expect(await t.schedules.get('a')).toMatchObject({
      ...item,
      value: { user: 1 },
      nextAt: at(25 * hour),
      lastAt: at(hour),
      lastItemId: idAt(hour),
      pushed: 1,
    });
  });

  it.each([
    [{ everyMs: 3_000 }, [3, 6, 9]],
    [{ everyMs: 3_000, startAt: at(4_000) }, [4, 7, 10]],
    [{ everyMs: 3_000, startAt: at(-64_000) }, [2, 5, 8]],
    [{ everyMs: 3_000, endAt: at(6_000) }, [3, 6]],
    [{ everyMs: 3_000, endAt: new Date('9999-12-31') }, [3, 6, 9]],
    [{ everyMs: 1_000, limit: 2 }, [1, 2]],
    [{ cron: '*/2 * * * * *', startAt: at(6_000), endAt: at(9_000) }, [6, 8]],
  ])('of %j are %j', async (options, seconds) => {
    const t = setUp();
    t.work();
    await t.schedules.put('a', 1, options);
    await t.pass(10_000);
    expect(t.seen).toEqual(idsAt(...seconds));
  });

  it.each([
    [{ cron: '0 * * * *' }, 3.5 * hour, [3, 4]],
    [{ everyMs: hour }, 3.5 * hour, [3, 4]],
    [{ everyMs: hour, endAt: at(2.5 * hour) }, 3.5 * hour, [2]],
    [{ everyMs: hour, missed: 'none' }, 3.5 * hour, [4]],
    [{ everyMs: hour, missed: 'none' }, 3 * hour + 30_000, [3, 4]],
  ] as const)('of %j after %d ms without a worker are the hours %j', async (options, ms, hours) => {
    const t = setUp();
    await t.schedules.put('a', 1, options);
    await t.pass(ms);
    t.work();
    await t.pass(hour);
    expect(t.seen).toEqual(hours.map((each) => idAt(each * hour)));
  });

  it('are skipped and counted while the previous item is unfinished, unless they may overlap', async () => {
    const t = setUp();
    await t.schedules.put('a', 1, { everyMs: 1_000, limit: 2 });
    await t.schedules.put('b', 1, { everyMs: 1_000, overlap: true });
    void t.queue.work(() => t.sleep(2_500), { concurrency: 10 });
    await t.pass(4_000);
    expect(await all(t.schedules.list())).toMatchObject([
      { pushed: 2, skipped: 2, lastItemId: idAt(4_000), nextAt: undefined },
      { pushed: 4, skipped: 0 },
    ]);
  });

  it('go on after a failure, a cancellation, a purge and a push that is ignored', async () => {
    const t = setUp();
    await t.queue.push(0, { id: idAt(1_000) });
    await t.schedules.put('a', 1, { everyMs: 1_000 });
    void t.queue.work((_, { id }) => {
      t.seen.push(id);
      if (id === idAt(2_000)) throw new PermanentError('bad');
    });
    await t.pass(2_000);
    await t.queue.pause();
    await t.pass(1_000);
    expect(await t.queue.cancel(idAt(3_000))).toBe(true);
    await t.pass(1_000);
    for (const state of ['waiting', 'delayed', 'completed', 'failed', 'cancelled'] as const)
      await t.queue.purge(state);
    await t.queue.resume();
    await t.pass(1_000);
    expect(t.seen).toEqual(idsAt(1, 2, 5));
  });

  it('keep their item id and step keys when a recovery repeats them', async () => {
    const t = setUp();
    await t.schedules.put('a', 1, { everyMs: hour });
    const restore = t.cluster.backUp();
    for (const delayMs of [hour, minute]) {
      const { store, queue } = t.open();
      void queue.work((_, run) => run.step('s', ({ id }) => t.seen.push([run.id, id])));
      await t.pass(delayMs);
      t.cluster.crash(store);
      await restore();
    }
    expect(t.seen).toEqual([[idAt(hour), expect.any(String)], t.seen[0]]);
  });
});

describe('put()', () => {
  it('from ten instances at each due time neither stops nor doubles the series', async () => {
    const t = setUp({ keepCompleted: { count: 0 } });
    const queues = numbers(10).map(() => t.open().queue);
    const put = () => queues.map((queue, n) => queue.schedules.put('a', n, { everyMs: 1_000 }));
    for (const queue of queues) t.work(queue);
    await Promise.all(put());
    for (const second of [1, 2, 3]) void t.sleep(second * 1_000).then(put);
    await t.pass(4_000);
    expect(t.seen).toEqual(idsAt(1, 2, 3, 4));
  });

  it('at restarts more frequent than the interval postpones nothing, and writes nothing', async () => {
    const t = setUp();
    for (const _ of numbers(7)) {
      await t.schedules.put('a', 1, { everyMs: 3_000 });
      const { store, queue } = t.open();
      t.work(queue);
      await t.pass(1_000);
      await t.within(0, store.close());
    }
    expect(t.seen).toEqual(idsAt(3, 6));
    expect(t.sent('write')).toBe(1);
  });

  it('keeps an overdue time and a pause, and starts again only for new timing', async () => {
    const t = setUp();
    await t.schedules.put('a', 1, { everyMs: 1_000, limit: 1 });
    await t.pass(1_500);
    await t.schedules.put('a', 2, { everyMs: 1_000, limit: 1, priority: 1 });
    expect(await t.schedules.get('a')).toMatchObject({ value: 2, nextAt: at(1_000) });
    t.work();
    await t.pass(1_000);
    await t.schedules.put('a', 2, { everyMs: 1_000, limit: 1 });
    expect(await t.schedules.get('a')).toMatchObject({ pushed: 1, nextAt: undefined });
    await t.schedules.put('a', 2, { everyMs: 1_000, limit: 2 });
    expect(await t.schedules.get('a')).toMatchObject({ pushed: 1, nextAt: at(3_000) });
    await t.schedules.pause('a');
    await t.schedules.put('a', 2, { everyMs: 5_000, limit: 2 });
    expect(await t.schedules.get('a')).toMatchObject({ paused: true, nextAt: undefined });
    await t.schedules.resume('a');
    expect(await t.schedules.get('a')).toMatchObject({ pushed: 1, nextAt: at(7_500) });
    await t.schedules.put('a', 2, { everyMs: 6_000, limit: 1 });
    expect(await t.schedules.get('a')).toMatchObject({ pushed: 1, nextAt: undefined });
  });

  it.each([
    ['Asia/Kolkata', 'Asia/Calcutta', hour / 2],
    ['Asia/Colombo', 'Asia/Colombo', 1.5 * hour],
  ])('after Asia/Calcutta, with the zone %s, stores %s', async (given, timeZone, nextMs) => {
    const t = setUp();
    await t.schedules.put('a', 1, { cron: '0 * * * *', timeZone: 'Asia/Calcutta' });
    await t.pass(hour);
    await t.schedules.put('a', 1, { cron: '0 * * * *', timeZone: given });
    expect(await t.schedules.get('a')).toMatchObject({ timeZone, nextAt: at(nextMs) });
  });

  it.each([
    [0, hour, [0]],
    [-60_000, hour, [-60]],
    [-60_001, hour, []],
    [-31_000, 10_000, [-31, 9]],
  ])('that creates a schedule from %i ms, every %i, pushes %j', async (startMs, everyMs, times) => {
    const t = setUp();
    await t.schedules.put('a', 1, { everyMs, startAt: at(startMs), missed: 'none' });
    await t.pass(2_000);
    t.work();
    await t.pass(8_000);
    expect(t.seen).toEqual(idsAt(...times));
  });

  it('pushes no past start of a schedule that exists', async () => {
    const t = setUp();
    t.work();
    for (const startMs of [0, 1_000, 2_000]) {
      await t.schedules.put('a', 1, { everyMs: hour, startAt: at(startMs) });
      await t.pass(1_000);
    }
    expect(t.seen).toEqual(idsAt(0));
  });

  it.each([
    '0 0 12 * * ?',
    '0 0 9 ? * MON#2',
    '0 9 ? * 1',
    '0 9 29 2 *',
    '2020-01-01T09:00',
    'Jan 5 2028 9:30',
  ])('accepts the pattern %s', async (cron) => {
    const t = setUp();
    await t.schedules.put('a', 1, { cron, timeZone: 'CET' });
    expect(await t.schedules.get('a')).toMatchObject({ cron });
  });

  it('accepts an ambiguous timing that is stored, which keeps its meaning', async () => {
    const t = setUp();
    await t.store.finalize();
    const timing = { cron: '0 12 * * ? *', timeZone: 'EST' };
    const record = {
      settings: { timing, item: {} },
      sinceMs: at(0).getTime(),
      pushed: 0,
      skipped: 0,
    };
    t.cluster.memory.apply(
      putRequest('quorate/stored-schedule/q/id/a', `${JSON.stringify(record)}\n1`),
    );
    await t.schedules.put('a', 2, timing);
    expect(await t.schedules.get('a')).toMatchObject({ value: 2, nextAt: at(720_000) });
    await rejects(t.schedules.put('b', 2, timing), 'invalid-config');
  });

  it('repairs a schedule that a clock far ahead has advanced, and one far behind repeats no time', async () => {
    const t = setUp({ keepCompleted: { count: 0 } });
    const { clock } = t.cluster;
    const wallMs = clock.wallMs.bind(clock);
    const shiftClock = (ms: number) => Object.assign(clock, { wallMs: () => wallMs() + ms });
    const put = () => t.schedules.put('a', 1, { cron: '0 * * * *' });
    await put();
    t.work();
    shiftClock(100 * hour);
    await t.pass(minute);
    shiftClock(0);
    await put();
    await t.pass(hour);
    shiftClock(-5 * hour);
    await put();
    shiftClock(0);
    await t.pass(hour);
    expect(t.seen).toEqual([100, 1, 2].map((each) => idAt(each * hour)));
  });

  it('gives items the version of the code that wrote the payload', async () => {
    const t = setUp();
    const newer = t.other.queue('q', json(), { version: 2 });
    await newer.schedules.put('a', 1, { everyMs: 1_000 });
    t.work();
    await t.pass(1_000);
    expect(await t.queue.get(idAt(1_000))).toMatchObject({ version: 2, awaitsCode: true });
  });

  it.each([
    [{}, 'cron'],
    [{ cron: '* * * * *', everyMs: 1_000 }, 'either'],
    [{ everyMs: 1_000, timeZone: 'UTC' }, 'timeZone'],
    [{ everyMs: 999 }, 'everyMs'],
    [{ cron: 'daily' }, 'daily'],
    [{ cron: '0 12 * * ? *' }, 'no year'],
    [{ cron: '0 12 ? * 2 *' }, 'no year'],
    [{ cron: '0 0 12 ? * 2' }, 'names its weekdays'],
    [{ cron: '0 9:30 * * *' }, '30 9 * * *'],
    [{ cron: '1/2/2027 9:30' }, 'existing date'],
    [{ cron: '2027-02-30T09:00' }, 'existing date'],
    [{ cron: '0 9 31 4 *' }, 'matches a date'],
    [{ cron: '* * * * *', timeZone: 'bst' }, 'IANA'],
    [{ cron: '* * * * *', timeZone: 'Mars/Base' }, 'Mars/Base'],
    [{ cron: '* * * * *', timeZone: '' }, 'timeZone'],
    [{ everyMs: 1_000, startAt: new Date(Number.NaN) }, 'startAt'],
    [{ everyMs: 1_000, startAt: 2, endAt: 1 }, 'endAt'],
    [{ everyMs: 1_000, limit: 0 }, 'limit'],
    [{ everyMs: 1_000, missed: 'each' }, 'missed'],
    [{ everyMs: 1_000, overlap: 'no' }, 'overlap'],
    [{ everyMs: 1_000, priority: 0.5 }, 'priority'],
    [{ everyMs: 1_000, id: 'x' }, 'id'],
    [{ everyMs: 1_000, ifExists: 'replace' }, 'ifExists'],
    [{ everyMs: 1_000, delayMs: 1 }, 'delayMs'],
    [{ everyMs: 1_000, runAt: 1 }, 'runAt'],
  ])('rejects %j', async (options, mention) => {
    await rejects(setUp().schedules.put('a', 1, options as never), 'invalid-config', mention);
  });

  it('rejects a large payload, a long id, plain etcd and `schedules: false`', async () => {
    const t = setUp();
    const every = { everyMs: 1_000 };
    await rejects(t.schedules.put('a', 'x'.repeat(4_095), every), 'value-too-large', '4097');
    await rejects(t.schedules.put('é'.repeat(451), 1, every), 'invalid-name', '900');
    await rejects(t.schedules.put('', 1, every), 'invalid-name', 'empty');
    const { queue } = rig('optimistic');
    await rejects(queue.schedules.put('a', 1, every), 'native-store-required', 'schedules');
    const id = '/'.repeat(900);
    await t.schedules.put(id, 'x'.repeat(4_094), every);
    t.work();
    await t.pass(1_000);
    expect(t.seen).toEqual([idAt(1_000, id)]);
  });
});

it('pause() and delete() stop the pushes, and resume() goes on from now', async () => {
  const t = setUp();
  t.work();
  await t.schedules.put('a', 1, { everyMs: 1_000 });
  await t.pass(1_000);
  expect(await t.schedules.pause('a')).toBe(true);
  await t.pass(2_500);
  expect(await t.schedules.resume('a')).toBe(true);
  await t.pass(1_000);
  expect(await t.schedules.delete('a')).toBe(true);
  await t.pass(3_000);
  expect(t.seen).toEqual(idsAt(1, 4));
  for (const call of ['pause', 'resume', 'delete'] as const)
    expect(await t.schedules[call]('a')).toBe(false);
  const keys = await all(t.store.entries({ prefix: 'quorate/stored-schedule/' }));
  expect(keys.filter(({ key }) => !key.includes('/lead/'))).toEqual([]);
});

it('list() pages by id, within a prefix, and tolerates a payload of another format', async () => {
  const t = setUp();
  const ids = [...numbers(450).map((n) => `b/${1_000 + n}`), 'b/é', 'c'];
  await Promise.all(ids.map((id) => t.schedules.put(id, 1, { everyMs: hour })));
  await t.other.queue('q', text).schedules.put('a', '{', { everyMs: hour });
  const listed = async (options = {}) => (await all(t.schedules.list(options))).map(({ id }) => id);
  expect(await listed()).toEqual(['a', ...ids]);
  expect(await listed({ prefix: 'b/', after: 'a' })).toEqual(ids.slice(0, -1));
  expect(await listed({ after: 'b/1009', limit: 201 })).toEqual(ids.slice(10, 211));
  expect(await listed({ prefix: 'a', after: 'b' })).toEqual([]);
  expect(await listed({ after: null, limit: 1 })).toEqual(['a']);
  await rejects(listed({ after: { id: 'a' } }), 'invalid-config', 'the id of a schedule');
  expect(await t.schedules.get('a')).toMatchObject({ value: undefined, everyMs: hour });
});

describe('the workers', () => {
  it('take over from one that crashed, although none has called put()', async () => {
    const t = setUp();
    await t.schedules.put('a', 1, { everyMs: 10_000 });
    const [first, second] = [t.open(), t.open()];
    t.work(first.queue);
    await t.pass(9_000);
    t.work(second.queue);
    t.cluster.crash(first.store);
    await t.pass(11_000);
    expect(t.seen).toEqual(idsAt(10, 20));
  });

  it('push nothing after their signal, and the metrics say so', async () => {
    const t = setUp();
    const stop = new AbortController();
    await t.schedules.put('a', 1, { everyMs: 1_000 });
    await t.schedules.put('b', 1, { everyMs: hour });
    const working = t.queue.work(() => {}, { signal: stop.signal });
    await t.pass(1_500);
    expect(await t.store.metrics()).toContain('quorate_queue_schedules_overdue{queue="q"} 0');
    stop.abort();
    await t.within(5_500, working);
    const metrics = await t.other.metrics();
    expect(metrics).toContain('quorate_queue_schedules_overdue{queue="q"} 1');
    expect(metrics).toContain('quorate_queue_schedules_overdue_seconds{queue="q"} 5');
    expect(t.logged()).toEqual([]);
  });

  it('push once if the reply is lost, and the latest time once a full store has space', async () => {
    const t = setUp({ keepCompleted: { count: 0 } });
    await t.schedules.put('a', 1, { everyMs: 10_000 });
    await t.schedules.put('b', 1, { everyMs: hour });
    t.work();
    t.inject('write', losingReply);
    await t.pass(15_000);
    t.cluster.setFull(true);
    await t.pass(20_000);
    await rejects(t.schedules.put('c', 1, { everyMs: hour }), 'no-space');
    expect(await t.schedules.pause('b')).toBe(true);
    expect(await t.schedules.get('b')).toMatchObject({ paused: true, nextAt: undefined });
    expect(await t.schedules.delete('b')).toBe(true);
    t.cluster.setFull(false);
    await t.pass(6_000);
    expect(t.seen).toEqual(idsAt(10, 30, 40));
  });

  it('process items if they may not read the schedules, and push once they may', async () => {
    const t = setUp();
    await t.remote.schedules.put('a', 1, { everyMs: 50_000 });
    t.inject('range', failing('access-denied'));
    t.work();
    const id = await t.remote.push(1);
    await t.pass(10_000);
    expect(t.seen).toEqual([id]);
    await t.pass(50_000);
    expect([t.seen, t.logged()]).toEqual([[id, idAt(50_000)], []]);
  });

  it('hold no election until the queue has a schedule', async () => {
    const t = setUp();
    t.work();
    await t.pass(hour);
    expect([t.cluster.memory.machine.model.keyCount, t.sent('range')]).toEqual([0, 1]);
    await t.remote.schedules.put('a', 1, { everyMs: 1_000 });
    await t.pass(1_000);
    expect(t.seen).toEqual([idAt(hour + 1_000)]);
  });

  it.each([false, true])(
    'find a schedule whose history is compacted before they see it (first: %s)',
    async (isFirst) => {
      const t = setUp();
      if (!isFirst) await t.schedules.put('b', 1, { everyMs: hour });
      t.work();
      await t.pass(10);
      t.cluster.setConnected(t.store, false);
      await t.open().queue.schedules.put('a', 1, { everyMs: 3_000, startAt: at(3_000) });
      await t.other.put('k', '');
      const { memory } = t.cluster;
      memory.apply({ type: 'compact', revision: memory.machine.model.revision });
      await t.pass(100);
      t.cluster.setConnected(t.store, true);
      await t.pass(7_000);
      expect(t.seen).toEqual(idsAt(3, 6));
      expect(JSON.stringify(t.logged()).includes('compacted')).toBe(!isFirst);
    },
  );

  it('read nothing while no schedule is due', async () => {
    const t = setUp();
    await t.schedules.put('a', 1, { everyMs: hour });
    void t.queue.work(forever);
    await t.pass(1_000);
    const before = t.sent('range');
    await t.pass(10 * minute);
    expect(t.sent('range')).toBe(before);
  });

  it('skip schedules that they cannot read, and drop an index entry without one', async () => {
    const t = setUp();
    const put = (key: string, value: string) =>
      t.store.core.executor.run(putKey, [`quorate/stored-schedule/q/${key}`, 0], {}, [
        toBytes(value),
      ]);
    for (const n of numbers(40)) {
      await t.schedules.put(`${n}`, 1, { everyMs: 1_000 });
      await put(`id/${n}`, 'garbage');
    }
    await put('due/000000000000001/gone', '');
    await t.schedules.put('a', 1, { everyMs: 1_000 });
    t.work();
    await t.pass(2_000);
    expect(t.seen).toEqual(idsAt(1, 2));
    expect(t.logged()).toMatchObject([{ queue: 'q', err: { code: 'invalid-input' } }]);
    expect(await t.store.metrics()).toContain('quorate_queue_schedules_overdue{queue="q"} 40');
  });

  it('push an overdue schedule once it is readable again', async () => {
    const t = setUp();
    const key = 'quorate/stored-schedule/q/id/b';
    const put = (value: Uint8Array) => t.store.core.executor.run(putKey, [key, 0], {}, [value]);
    await t.schedules.put('b', 1, { everyMs: 1_000, limit: 1 });
    const intact = await t.store.core.client.range(rangeRequest(toBytes(key), {}));
    await put(toBytes('garbage'));
    await t.schedules.put('a', 1, { everyMs: 1_000 });
    t.work();
    await t.pass(2_000);
    await put(intact.kvs[0]!.value);
    await t.pass(1_000);
    expect(t.seen).toContain(idAt(3_000, 'b'));
    expect(t.logged()).toMatchObject([{ id: 'b' }]);
  });
});
