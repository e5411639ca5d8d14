import { expect, test, vi } from 'vitest';
import { QuorateError } from '../../base/errors.ts';
import type { MemberControl } from '../member/member-control.ts';
import type { Report } from '../messages.ts';
import { MemberWatch } from './member-watch.ts';

const ready = {
  zone: 'z',
  host: 'h',
  revision: 4,
  confirmed: [1],
  isCaughtUp: true,
  leaving: 'no',
};

/** Member 1 watches member 2. Member 3 is a permanent learner. */
function watching(response: object | Error = ready) {
  const peer = { nowMs: 1_000, isUp: true, silentMs: 0, excusedMs: 0, response };
  const call = vi.fn(async () => {
    if (peer.response instanceof Error) throw peer.response;
    return peer.response;
  });
  const members = [
    { id: 1 },
    { id: 2, name: 'b', address: 'b:1' },
    { id: 3, awaitsPromotion: true },
  ];
  const member = {
    ...{ id: 1, system: { members }, call, logger: { debug() {} } },
    nowMs: () => peer.nowMs,
    isUp: (id: number) => id === 2 && peer.isUp,
    silentMs: () => peer.silentMs,
    contact: { excusedMs: () => peer.excusedMs },
  };
  const confirmed = vi.fn();
  const watch = new MemberWatch({
    member: member as object as MemberControl,
    failAfterMs: 3_000,
    isJoining: () => true,
    proveOwnDisk: async () => {},
    news: () => ({ backupProblem: 'stalled' }),
    ownReport: () => ready as object as Report,
    confirmed,
  });
  const poll = async () => {
    watch.poll(4);
    await new Promise(process.nextTick);
  };
  return {
    watch,
    peer,
    call,
    confirmed,
    poll,
    seen: (isVoter = true) => watch.members(isVoter ? [2] : [])[1]!,
  };
}

test.each([
  [{}, 'ready', 'ready'],
  [{ isCaughtUp: false }, 'ready', 'starting'],
  [{ isRetiring: true }, 'retiring', 'retiring'],
  [{ isFaulty: true, isRetiring: true }, 'faulty', 'faulty'],
  [{ leaving: 'yes', isFaulty: true }, 'leaving', 'leaving'],
])('the report %j makes a voter %s, and a standby %s', async (report, ...expected) => {
  const { poll, seen } = watching({ ...ready, ...report });
  await poll();
  expect([seen(true).state, seen(false).state]).toEqual(expected);
});

test('one poll at a time asks each connected member, and passes on what it confirms', async () => {
  const { watch, peer, call, confirmed, poll, seen } = watching({ ...ready, isNew: true });
  expect(seen()).toMatchObject({
    zone: '',
    host: '',
    report: undefined,
    requestedMs: -1,
    isUnmanaged: false,
  });
  watch.poll(4);
  peer.nowMs += 10;
  await poll();
  expect(call.mock.calls).toEqual([
    [2, { type: 'report', confirm: 4, backupProblem: 'stalled' }, 3_000],
  ]);
  expect(confirmed).toHaveBeenLastCalledWith(4, [1]);
  peer.nowMs += 5;
  expect(seen()).toMatchObject({
    zone: 'z',
    host: 'h',
    isNew: true,
    requestedMs: 1_000,
    silentMs: 5,
    knownMs: 15,
  });
  expect(watch.members([]).map(({ id }) => id)).toEqual([1, 2]);
});

test('a member is silent after failAfterMs, less the time in which this one was out of contact', async () => {
  const { watch, peer, poll, seen } = watching(new QuorateError('timeout', 'no response'));
  await poll();
  peer.nowMs += 3_000;
  expect([seen().state, watch.members([1])[0]!.state]).toEqual(['silent', 'ready']);
  peer.excusedMs = 1;
  expect(seen()).toMatchObject({ state: 'ready', silentMs: 2_999, isUnmanaged: false });
});

test.each([
  [500, 2_000],
  [5_000, 8_000],
])('after an outage of %i ms, a member has until %i ms to reconnect', (excusedMs, silentMs) => {
  const { peer, seen } = watching();
  Object.assign(peer, { isUp: false, excusedMs, silentMs: silentMs - 1 });
  expect(seen().state).toBe('ready');
  peer.silentMs++;
  expect(seen().state).toBe('silent');
});

test('a disconnected member is silent after a third of that, unless it has never connected', async () => {
  const { peer, poll, seen } = watching();
  Object.assign(peer, { isUp: false, silentMs: 1_000 });
  expect([seen(true).state, seen(false).state]).toEqual(['silent', 'starting']);
  peer.isUp = true;
  await poll();
  expect(seen(false).state).toBe('ready');
  peer.isUp = false;
  expect(seen(false).state).toBe('silent');
  peer.silentMs = 999;
  expect(seen(false).state).toBe('ready');
});

test('a member without `cluster` is unmanaged while it responds as one', async () => {
  const { peer, poll, seen } = watching();
  await poll();
  peer.response = new QuorateError('unknown-command', 'unknown');
  peer.nowMs += 3_000;
  await poll();
  expect(seen()).toMatchObject({ isUnmanaged: true, report: undefined, state: 'ready' });
  peer.nowMs += 3_000;
  expect(seen().isUnmanaged).toBe(false);
  peer.response = ready;
  await poll();
  expect(seen()).toMatchObject({ isUnmanaged: false, state: 'ready' });
});

test('reaching a member needs a new response, unless it is this one', async () => {
  const { watch, call } = watching(new Error('hung'));
  await watch.reach(1);
  await expect(watch.reach(2)).rejects.toThrow('hung');
  expect(call.mock.calls).toEqual([
    [2, { type: 'report', provesDisk: true, backupProblem: 'stalled' }, 3_000],
  ]);
});
