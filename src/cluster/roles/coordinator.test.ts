import { expect, vi } from 'vitest';
import { lose } from '../../../test/cluster/unit/backups.ts';
import { endpointOf, FakeMember } from '../../../test/cluster/unit/fake-member.ts';
import { applicationOf, keeperOf } from '../../../test/cluster/unit/parts.ts';
import { rejecting } from '../../../test/cluster/unit/patterns.ts';
import { cases, down, hang, type Rig, settingsOf, test } from '../../../test/cluster/unit/rig.ts';
import { QuorateError } from '../../base/errors.ts';
import type { Application } from '../messages.ts';
import type { ClusterOptions } from '../options.ts';
import { type ClusterRecord, recordKey } from '../record/record.ts';
import { applyEveryMs } from './applicants.ts';
import { Coordinator } from './coordinator.ts';
import { MemberWatch } from './member-watch.ts';
import { changing } from './role-plan.ts';

/** @param record undefined for a cluster without a bucket */
async function coordinating(
  rig: Rig,
  fake: FakeMember,
  record?: Partial<ClusterRecord>,
  options?: ClusterOptions,
) {
  const keeper = record && keeperOf(rig, fake);
  rig.store({ revision: 1, ...record });
  keeper?.start();
  await rig.pass();
  const host = {
    member: fake.control,
    settings: settingsOf(options),
    keeper,
    backupAgeMs: vi.fn(() => 0),
    backupFailure: vi.fn(),
    uploadKeyId: vi.fn(),
    report: vi.fn(() => fake.reportOf(1)),
    wake: vi.fn(),
  };
  const coordinator = new Coordinator(host);
  /** Resolves to whether the roles were in flux at the last step. */
  const steps = async (count = 8) => {
    let isBusy = false;
    for (let left = count; left > 0; left--, await rig.pass()) isBusy = coordinator.step();
    return isBusy;
  };
  return { coordinator, host, steps, ask: () => coordinator.answer({ type: 'ask', id: 'q' }) };
}

const trio = (rig: Rig, size = 3) => new FakeMember(rig, size).assign([1, 2, 3], { store: 's' });
const pair = (rig: Rig) => new FakeMember(rig, 2).assign([1, 2], { store: 's' });

test('assigns the first voters, and names two in the record', async (rig) => {
  const fake = new FakeMember(rig, 2);
  const { steps, ask, host } = await coordinating(rig, fake, { revision: 0 });
  expect(ask()).toMatchObject({
    status: undefined,
    pending: 'the voters have not been assigned yet',
    endpoints: [endpointOf(1)],
  });
  expect([await steps(1), await steps()]).toEqual([true, false]);
  expect(fake.proposals).toStrictEqual([
    { type: 'assign-voters', after: 0, voters: [1, 2], store: 's' },
  ]);
  rig.expectLog('info: assigned the voters voters=m1,m2 failed=');
  expect(rig.record).toMatchObject({ pair: [1, 2], revision: 1 });
  const roles = ['m1', 'm2'].map((name) => ({ name, role: 'voter', responding: true }));
  expect(ask()).toEqual({
    clusterId: 7,
    endpoints: [1, 2].map(endpointOf),
    released: [],
    mayStop: false,
    status: {
      roles,
      clients: 0,
      failuresTolerated: 1,
      backupAgeMs: 0,
      release: '0.10',
      epoch: 1,
      recoveries: 0,
    },
  });
  expect(host.report).toHaveBeenCalledWith(1);
  expect(host.report).toHaveBeenLastCalledWith(undefined);
  expect(host.wake).toHaveBeenCalledTimes(4);
});

test('lets every member vote beside an unmanaged one', async (rig) => {
  const fake = new FakeMember(rig, 2).assign([1, 2]);
  fake.respond.mockImplementation(rejecting('unknown-command'));
  const { steps } = await coordinating(rig, fake);
  await rig.pass(250);
  expect(await steps()).toBe(false);
  expect(fake.proposals).toStrictEqual([{ type: 'assign-voters', after: 1 }]);
  rig.expectLog('warn: a member was opened without `cluster`… members=m2');
});

cases<[FakeMember['reports'], string | undefined]>(
  'the assignment if %s',
  {
    'a group has not adopted it': [
      { 1: { confirmed: [0, 1] } },
      'group h has not moved to its new voters; every replica must open it or call ready()',
    ],
    'the system group has not': [{ 1: { confirmed: [1, 2] } }, changing],
    'a voter has not applied it': [{ 2: { revision: 0 } }, changing],
    'only a standby has not': [{ 4: { revision: 0 } }, undefined],
    'the proof is for an older one': [
      { 1: { confirmed: [1, 2] }, 4: { revision: 0, confirmed: [0] } },
      changing,
    ],
  },
  async (rig, reports, pending) => {
    const fake = trio(rig, 4);
    fake.addGroup('h');
    Object.assign(fake.reports, reports);
    const { steps, ask } = await coordinating(rig, fake);
    expect([await steps(), ask().pending]).toEqual([pending !== undefined, pending]);
  },
);

test('reports each role, and offers only the ready members and itself', async (rig) => {
  const fake = trio(rig, 7);
  Object.assign(fake.reports, {
    1: { leaving: 'yes' },
    2: { isFaulty: true },
    5: { isCaughtUp: false },
    6: { isRetiring: true },
    7: { leaving: 'yes' },
  });
  Object.assign(fake.member, { advertise: 'real:1' });
  Object.assign(fake, { down: [3], silentMs: 1_000 }).barrier.mockImplementation(hang);
  const [lease, loss] = [
    { durationMs: 900, sessionTtlMs: 1, renewals: 1 },
    { atMs: 2, keptUntilMs: 1 },
  ];
  const { steps, ask, coordinator } = await coordinating(rig, fake, {
    lease,
    loss,
    recoveries: 2,
    sessionHoldMs: 1,
  });
  await steps(1);
  expect(ask().released).toEqual([]);
  await steps();
  const { status, endpoints, released } = ask();
  expect(status!.roles.map(({ role, responding }) => responding && role)).toEqual([
    'voter',
    'voter',
    false,
    'standby',
    'joining',
    'leaving',
    'leaving',
  ]);
  expect(status).toMatchObject({
    failuresTolerated: 0,
    release: '0.10',
    leaseMs: 900,
    lastRecovery: loss,
    recoveries: 2,
  });
  expect([
    endpoints.map(({ address }) => address),
    released,
    coordinator.view.holdsSessions,
  ]).toEqual([['real:1', 'm4:1'], [7], true]);
  fake.down.push(4);
  expect(ask().endpoints.map(({ name }) => name)).toEqual(['m1', 'm2', 'm5', 'm6', 'm7']);
});

cases<[(fake: FakeMember) => unknown, number[]]>(
  'a standby replaces a %s voter',
  {
    dead: [(fake) => Object.assign(fake, { down: [3], silentMs: 1_000 }), []],
    faulty: [(fake) => Object.assign(fake.reports, { 3: { isFaulty: true } }), [2, 4]],
  },
  async (rig, fail, pinged) => {
    const fake = trio(rig, 5);
    fake.reports[5] = { isFaulty: true };
    const reach = vi.spyOn(MemberWatch.prototype, 'reach');
    fail(fake);
    const { steps, ask } = await coordinating(rig, fake);
    await steps(1);
    expect(ask().status).toEqual({
      roles: expect.anything(),
      clients: 0,
      failuresTolerated: 0,
      release: '0.10',
    });
    await steps();
    expect(ask().status!.failuresTolerated).toBe(1);
    expect(reach.mock.calls.flat().slice(1)).toEqual(pinged);
    expect(rig.lines).toEqual([
      'warn: took the vote from a failed member voters=m1,m2,m4 failed=m3',
    ]);
  },
);

test('a leaving voter is dropped from the record, demoted and removed, given a quorum', async (rig) => {
  const fake = pair(rig);
  fake.reports[2] = { leaving: 'yes' };
  fake.barrier.mockImplementationOnce(down).mockImplementationOnce(down);
  const { steps } = await coordinating(rig, fake, { pair: [1, 2] });
  for (const level of ['info', 'debug']) {
    expect(await steps()).toBe(true);
    rig.expectLog(`${level}: could not change the roles yet; retrying err=down`);
    await rig.pass(500);
  }
  expect(rig.record!.pair).toEqual([1, 2]);
  await steps();
  expect(rig.record).toMatchObject({ sole: 1, revision: 2 });
  expect(fake.proposals).toMatchObject([
    { voters: [1] },
    { type: 'remove-standby', id: 2, after: 2 },
  ]);
  rig.expectLog(
    'info: assigned the voters',
    'info: removed a member that does not vote name=m2 state=leaving',
  );
});

cases<[(rig: Rig) => unknown, string]>(
  'two voters stay if the record %s',
  {
    'is missing': [(rig) => lose(rig, recordKey), 'the voters can be changed only through'],
    'is of another store': [
      (rig) => rig.store({ storeId: 't' }),
      'the voters can be changed only through',
    ],
    'shows a takeover': [
      (rig) => rig.store({ takeover: { by: 2, evicted: 1 } }),
      'another member has taken over',
    ],
  },
  async (rig, change, text) => {
    const fake = pair(rig);
    fake.reports[2] = { leaving: 'yes' };
    const { steps } = await coordinating(rig, fake, { pair: [1, 2] });
    change(rig);
    const { record } = rig;
    await steps();
    expect([fake.proposals, rig.record]).toEqual([[], record]);
    rig.expectLog(`info: could not change…err=${text}`);
  },
);

test('finishes a takeover', async (rig) => {
  const fake = pair(rig).assign([1, 2], { store: 's', isLeased: true });
  const { steps } = await coordinating(rig, fake, { takeover: { by: 1, evicted: 2 } });
  await steps(2);
  expect(fake.proposals).toMatchObject([{ voters: [1], evicted: 2, isLeased: true }]);
  expect(rig.record).not.toHaveProperty('takeover');
  rig.expectLog('warn: the other voter has failed');
});

test('no replica is ready while an action is in progress', async (rig) => {
  const { steps, ask } = await coordinating(
    rig,
    new FakeMember(rig).assign([1], { store: 's' }),
    {},
  );
  rig.on('', hang);
  expect([await steps(), ask().pending]).toEqual([true, changing]);
});

test('polls quickly for a second while a member joins, and discounts its own pauses', async (rig) => {
  const fake = trio(rig, 4);
  fake.reports[4] = { isCaughtUp: false };
  const { steps, coordinator } = await coordinating(rig, fake);
  expect(await steps()).toBe(true);
  await rig.pass(1_000);
  expect(await steps()).toBe(false);
  rig.pausedMs = 5_000;
  fake.control.contact.step(5_000, 3_000);
  coordinator.step();
  expect(coordinator.view.members[1]!.state).toBe('ready');
});

test('a voter that responds again while the quorum is confirmed keeps its vote', async (rig) => {
  const fake = trio(rig);
  const { steps } = await coordinating(rig, fake, {});
  await steps();
  Object.assign(fake, { down: [3], silentMs: 1_000 });
  fake.barrier.mockImplementation(async () => void Object.assign(fake, { down: [], silentMs: 0 }));
  await steps();
  expect(fake.proposals).toEqual([]);
  expect(rig.lines.join()).toContain('could not change the roles yet');
});

test('is the last once the others have had time to learn of their removal', async (rig) => {
  const fake = pair(rig);
  Object.assign(fake.reports, { 1: { leaving: 'yes' }, 2: { leaving: 'yes' } });
  const { steps, coordinator, ask } = await coordinating(rig, fake, { pair: [1, 2] });
  await rig.pass(1.5 * applyEveryMs);
  expect(coordinator.view).toMatchObject({ candidates: 'unknown', candidateKeyIds: undefined });
  await rig.pass(1);
  for (let step = 0; step < 6; step++, await steps(1)) expect(coordinator.isLast).toBe(false);
  await rig.pass(250);
  expect([coordinator.isLast, ask().mayStop]).toEqual([true, false]);
  coordinator.answer(applicationOf());
  expect([coordinator.isLast, coordinator.view.candidates]).toEqual([false, 'some']);
  coordinator.answer({ type: 'withdraw', id: 'a' });
  expect(coordinator.isLast).toBe(true);
  for (const voters of [[2], [1, 2]]) {
    fake.assign(voters, { revision: 2 });
    expect(coordinator.isLast).toBe(false);
  }
});

test('a new sole voter keeps a leaving member that is stalled, and may hold the application of a client', async (rig) => {
  const fake = new FakeMember(rig, 2).assign([1], { store: 's' });
  fake.reports[2] = { leaving: 'yes' };
  const { steps } = await coordinating(rig, fake, { sole: 1 });
  await steps();
  let resume = (): void => {};
  const report = new Promise<object>((resolve) => {
    resume = () => resolve(fake.reportOf(2));
  });
  fake.respond.mockReturnValueOnce(report);
  await steps(1);
  await rig.pass(1.5 * applyEveryMs + 1);
  await steps();
  expect(fake.proposals).toEqual([]);
  resume();
  await steps();
  expect(fake.proposals).toMatchObject([{ type: 'remove-standby', id: 2 }]);
  rig.expectLog('info: removed a member that does not vote');
});

test('without a bucket, the last member may stop with its vote', async (rig) => {
  const fake = new FakeMember(rig).assign([1]);
  fake.reports[1] = { leaving: 'yes' };
  const { steps, ask } = await coordinating(rig, fake);
  await steps();
  expect(ask().mayStop).toBe(true);
});

test('admits as many as are needed, each under a free name', async (rig) => {
  const fake = new FakeMember(rig).assign([1]);
  const { coordinator, host } = await coordinating(rig, fake, undefined, { standbys: 0 });
  const admit = (id: string, more: Partial<Application> = {}) =>
    coordinator.answer(applicationOf({ id, ...more })).admittedAs;
  expect([admit('a'), admit('b'), admit('c')]).toEqual(['new', 'unique', undefined]);
  await rig.pass(1);
  expect([admit('a'), admit('a', { joins: 'never' }), admit('c')]).toEqual([
    'new',
    undefined,
    'new',
  ]);
  expect(host.wake).toHaveBeenCalledTimes(3);
  expect(admit('d', { joins: 'always', names: ['m1', 'other'] })).toBe('other');
  expect(admit('e', { joinsAs: 'reserved' })).toBe('reserved');
  fake.state.roles = { revision: 2 };
  expect(admit('f')).toBe('unique');
});

test('a new bucket is used only once every live replica has it', async (rig) => {
  const fake = new FakeMember(rig, 3).assign([1, 2, 3]);
  fake.reports[3] = { keyIds: undefined };
  const { steps, coordinator } = await coordinating(rig, fake, {});
  await steps();
  expect(coordinator.view.bucket).toBe('none');
  Object.assign(fake, { down: [3], silentMs: 1_000 });
  expect(coordinator.view.bucket).toBe('working');
  coordinator.answer(applicationOf({ keyIds: undefined }));
  expect(coordinator.view.bucket).toBe('none');
  fake.assign([1, 2, 3], { store: 's' });
  rig.records.access.isHealthy = false;
  expect(coordinator.view.bucket).toBe('failing');
});

test('says why the backup has stalled', async (rig) => {
  const { host, coordinator, ask, steps } = await coordinating(rig, trio(rig), {});
  host.backupAgeMs.mockReturnValueOnce(9_999).mockReturnValue(10_000);
  expect(coordinator.backupProblem).toBeUndefined();
  expect(ask().status!.backupProblem).toBe(
    'the backup is 10 s behind: the bucket is slow or does not respond',
  );
  host.backupFailure.mockReturnValue(new Error('down'));
  expect(coordinator.backupProblem).toBe('the backup is 10 s behind: down');
  expect(new Coordinator({ ...host, keeper: undefined }).backupProblem).toBeUndefined();
  host.keeper!.failure = new QuorateError('backup-damaged', 'bad record');
  const call = vi.spyOn(host.member, 'call');
  await steps(1);
  expect(call.mock.lastCall![1]).toMatchObject({ backupProblem: 'bad record' });
});

test('finalizing succeeds only once the bucket says that the window has ended', async (rig) => {
  const upgrade = { release: 'release-0.6', sinceMs: 1 };
  const laterUpgrades = [{ release: 'release-0.7', sinceMs: 2 }];
  const { coordinator, steps, host } = await coordinating(rig, trio(rig), {});
  await host.keeper!.update((found) => found && { ...found, upgrade, laterUpgrades });
  expect(() => coordinator.answer({ type: 'finalize' })).toThrow('not recorded yet');
  await steps();
  expect(rig.record?.upgrade).toEqual({ release: 'release-0.6' });
  expect(rig.record?.laterUpgrades).toEqual([
    { release: 'release-0.7', serial: expect.any(Number) },
  ]);
  expect(() => coordinator.answer({ type: 'finalize' })).not.toThrow();
});
