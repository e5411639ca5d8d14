/**
 * How a member records the cluster time on disk, and how a new leader computes the cluster's
 * downtime from those records.
 */
import { describe, expect, it, vi } from 'vitest';
import { ByteReader, ByteWriter } from '../../../src/base/binary.ts';
import { QuorateError } from '../../../src/base/errors.ts';
import { Downtime, type DowntimeHost } from '../../../src/kv/store/downtime.ts';
import {
  type AnchorInit,
  ClockAnchor,
  placeAnchor,
  readAnchor,
} from '../../../src/member/backup/clock-anchor.ts';
import { silentLogger } from '../../../src/ports/logger.ts';
import { ManualClock } from '../../../src/store/backends/memory/manual-clock.ts';

const wallMs = 1_000_000;

function anchorOn(file: string | QuorateError = new QuorateError('file-not-found', 'absent')) {
  const clock = new ManualClock(wallMs);
  const logger = { ...silentLogger, debug: vi.fn(), info: vi.fn(), warn: vi.fn() };
  const writes: string[] = [];
  const failures: QuorateError[] = [];
  const disk: AnchorInit['disk'] = {
    readWhole: (_path, _max, done) => done(typeof file === 'string' ? Buffer.from(file) : file),
    writeAtomically: (_path, content, done) => {
      writes.push(Buffer.from(content).toString());
      done(failures.shift() ?? null);
    },
  };
  const anchor = new ClockAnchor({ disk, path: 'clock', owner: 'me', clock, logger });
  return { anchor, disk, clock, logger, writes, failures };
}

describe("the file that stores the offset between a member's wall clock and the cluster's replicated clock", () => {
  it.each<readonly [string, number | undefined]>([
    ['me 400\n', wallMs - 400],
    ['* 400\n', wallMs - 400],
    ['me -400\n', wallMs + 400],
    ['me 9000000\n', 0],
    ...['other 400\n', 'me 400', 'x me 400\n', 'me 400\nx', 'me 4e2\n', ''].map(
      (file) => [file, undefined] as const,
    ),
  ])('with the content %j gives the cluster time %s', (file, nowMs) => {
    const { anchor, logger } = anchorOn(file);
    expect([anchor.nowMs, logger.warn.mock.calls]).toEqual([nowMs, []]);
  });

  it('causes a warning if it cannot be read, but not if it is missing', () => {
    const err = new QuorateError('disk-failed', 'injected');
    expect(anchorOn().logger.warn).not.toHaveBeenCalled();
    expect(anchorOn(err).logger.warn.mock.calls).toEqual([
      [{ err, path: 'clock' }, 'could not read how long this member was stopped'],
    ]);
  });

  it('can be written into a restored data directory in a form that any member accepts', async () => {
    const { disk, writes, failures } = anchorOn('other -400\n');
    const offsets = [disk, anchorOn().disk, anchorOn('torn').disk].map(readAnchor);
    expect(await Promise.all(offsets)).toEqual([-400, undefined, undefined]);
    await placeAnchor(disk, -400);
    expect(writes).toEqual(['* -400\n']);
    failures.push(new QuorateError('disk-full', 'injected'));
    await expect(placeAnchor(disk, 0)).rejects.toMatchObject({ code: 'disk-full' });
  });

  it('is rewritten only after a drift above 250 ms, and again after a failed write', async () => {
    const { anchor, writes, failures, logger } = anchorOn('me 1000\n');
    const err = new QuorateError('disk-full', 'injected');
    failures.push(err);
    for (const offsetMs of [1_250, 750, 749, 749, 749]) anchor.set(wallMs - offsetMs);
    await anchor.settled;
    expect([writes, anchor.nowMs]).toEqual([['me 749\n', 'me 749\n'], wallMs - 749]);
    expect(logger.warn.mock.calls).toEqual([
      [{ err, path: 'clock' }, 'could not record cluster time; downtime may not be counted'],
    ]);
  });
});

/** Member 1, whose log ends at cluster time 10,000 and whose own clock says `estimateMs`. */
function member(estimateMs: number | undefined, more: Partial<DowntimeHost> = {}) {
  const t = anchorOn(estimateMs === undefined ? undefined : `me ${wallMs - estimateMs}\n`);
  let offsetMs = 10_000;
  const host = {
    ...t,
    self: 1,
    waitMs: 2_000,
    voters: () => [1, 2, 3],
    isLeader: () => true,
    isEnabled: () => true,
    nowMs: () => offsetMs + t.clock.monotonicMs(),
    catchUp: async () => {},
    resume: async (nowMs: number) => {
      offsetMs = nowMs - t.clock.monotonicMs();
    },
    callLeader: async () => new ByteWriter(16).number(offsetMs).finish(),
    ...more,
  } satisfies DowntimeHost;
  const downtime = new Downtime(host);
  const report = async (from: number, ms?: number) => {
    const writer = new ByteWriter(24).number(from).flag(ms !== undefined);
    if (ms !== undefined) writer.number(ms);
    return new ByteReader(await downtime.answer(writer.finish())).number();
  };
  const pass = (ms: number) => t.clock.advance(ms);
  return { ...t, host, downtime, report, pass, countedMs: () => offsetMs - 10_000 };
}

describe("a new leader that measures cluster downtime from members' estimates of the current time", () => {
  it.each([
    [70_000, 50_000, 39_900],
    [50_000, 70_000, 40_000],
    [10_500, 70_000, 500],
    [10_499, 70_000, 0],
  ])(
    "with its own estimate %i and a follower's %i, counts %i ms of downtime",
    async (own, other, downtimeMs) => {
      const t = member(own);
      await t.pass(100);
      expect(t.downtime.isCurrent).toBe(false);
      expect(await t.report(2, other)).toBe(10_100 + downtimeMs);
      expect([t.countedMs(), t.downtime.isCurrent]).toEqual([downtimeMs, true]);
      expect(t.logger.info.mock.calls).toEqual(
        downtimeMs ? [[{ downtimeMs }, 'counted the time during which the store was stopped']] : [],
      );
      expect(await t.report(3, 900_000)).toBe(10_100 + downtimeMs);
    },
  );

  it('needs estimates from a majority of voters, and counts no downtime if it times out waiting', async () => {
    const t = member(70_000, { voters: () => [1, 2, 3, 4] });
    await t.pass(500);
    for (const from of [2, 2, 9]) void t.report(from, 70_000);
    await t.pass(1_499);
    expect(t.downtime.isCurrent).toBe(false);
    await t.pass(1);
    expect([t.countedMs(), t.downtime.isCurrent]).toEqual([0, true]);
  });

  it('stops waiting when half of the voters have no estimate', async () => {
    const t = member(70_000, { voters: () => [1, 2, 3, 4] });
    void t.report(2);
    await t.pass(0);
    expect(t.downtime.isCurrent).toBe(false);
    expect(await t.report(3)).toBe(10_000);
  });

  it("counts downtime from followers' estimates if it has none itself", async () => {
    const t = member(undefined);
    expect(await Promise.all([t.report(2, 30_000), t.report(3, 20_000)])).toEqual([20_000, 20_000]);
  });

  it('forgets the estimates reported in an earlier term', async () => {
    const t = member(70_000, { voters: () => [1, 2, 3, 4, 5] });
    void t.report(2, 70_000);
    t.downtime.leaderChanged();
    void t.report(3, 70_000);
    await t.pass(2_000);
    expect(t.countedMs()).toBe(0);
  });

  it('fails the measurement as soon as it loses leadership, and repeats it in its next term', async () => {
    const t = member(70_000);
    const counted = t.downtime.counted().catch((error) => error.message);
    await t.pass(0);
    Object.assign(t.host, {
      isLeader: () => false,
      catchUp: () => Promise.reject(new Error('deposed')),
      callLeader: () => Promise.reject(new Error('no leader')),
    });
    t.downtime.leaderChanged();
    expect([await counted, t.downtime.isCurrent]).toEqual(['deposed', false]);
    Object.assign(t.host, { isLeader: () => true, catchUp: async () => {} });
    expect(await t.report(2, 70_000)).toBe(70_000);
  });

  it('stops waiting when it closes, and does not write its clock offset file', async () => {
    const t = member(70_000);
    await t.pass(0);
    await t.downtime.close();
    await t.pass(0);
    expect([t.downtime.isCurrent, t.writes]).toEqual([true, []]);
  });

  it('counts no downtime and writes nothing until all members support the feature', async () => {
    const t = member(70_000, { isEnabled: () => false, voters: () => [1] });
    await t.downtime.counted();
    await t.pass(0);
    expect([t.countedMs(), t.writes]).toEqual([0, []]);
    t.host.isEnabled = () => true;
    t.downtime.start();
    await t.pass(0);
    expect([t.countedMs(), t.anchor.nowMs]).toEqual([0, 10_000]);
  });
});

describe('a follower that reports its estimate of cluster time to the leader', () => {
  function follower(estimateMs?: number) {
    const reports: unknown[] = [];
    const failures: Error[] = [];
    const t = member(estimateMs, {
      isLeader: () => false,
      callLeader: async (report) => {
        const reader = new ByteReader(report);
        reports.push([t.clock.monotonicMs(), reader.number(), reader.flag() && reader.number()]);
        await new Promise<void>((resolve) => void t.clock.after(10, resolve));
        if (failures.length > 0) throw failures.shift();
        return new ByteWriter(16).number(5_000 + t.clock.monotonicMs()).finish();
      },
    });
    return { ...t, reports, failures };
  }

  it("reports once a minute, adopts the leader's time, and stops when it closes", async () => {
    const t = follower(70_000);
    for (const ms of [5, 5, 60_010]) {
      await t.pass(ms);
      t.downtime.start();
    }
    expect(t.downtime.isCurrent).toBe(true);
    await t.downtime.close();
    t.downtime.leaderChanged();
    await t.pass(200_000);
    expect(t.reports).toEqual([
      [0, 1, 70_000],
      [60_010, 1, 65_010],
    ]);
  });

  it('retries a failed report after 250 ms', async () => {
    const t = follower();
    const err = new Error('no leader');
    t.failures.push(err);
    await t.pass(1_000);
    expect(t.reports).toEqual([0, 260].map((atMs) => [atMs, 1, false]));
    expect(t.logger.debug.mock.calls).toEqual([
      [{ err }, 'could not compare clocks with the leader; retrying'],
    ]);
  });

  it('reports to each new leader, one report at a time', async () => {
    const t = follower();
    for (const ms of [5, 1, 994]) {
      await t.pass(ms);
      t.downtime.leaderChanged();
    }
    await t.pass(61_000);
    expect(t.reports).toMatchObject([0, 10, 1_000, 61_010].map((ms) => [ms, 1, expect.anything()]));
  });
});
