/** How a member answers store requests while it starts, installs a snapshot or shuts down. */

import { expect, it, vi } from 'vitest';
import { allFeatures, latestRelease } from '../../../src/base/features.ts';
import { type StoreHost, StoreService } from '../../../src/kv/store/store-service.ts';
import {
  decodeMessage,
  encodeMessage,
  messageKinds,
  type Status,
} from '../../../src/primitives/native/protocol.ts';
import { rejects, rig } from '../support/rig.ts';

function member(overrides: Partial<StoreHost> = {}, t = rig()) {
  const { machine, clock, logger } = t.cluster.memory;
  const service = new StoreService({
    machine,
    clock,
    logger,
    requestBytesMax: 1_000,
    tickMs: { min: 5, max: 1_000 },
    isLeader: () => true,
    isTimeKnown: () => true,
    supports: () => true,
    isRuledOut: () => true,
    advanced: () => {},
    quotaBytes: () => 2 ** 31,
    space: () => 0,
    readIndex: async () => {},
    propose: async (command) => machine.store.apply(command, undefined, allFeatures),
    ...overrides,
  });
  const send = async (kind: keyof typeof messageKinds, header: object = {}) => {
    const request = encodeMessage(messageKinds[kind], JSON.stringify(header));
    return decodeMessage<Status>(await service.handle(request, {})).header;
  };
  const batch = { client: 'c', sequence: 1, sinceMs: clock.wallMs(), calls: [] };
  return { ...t, machine, service, send, batch };
}

it.each([
  [4_000, 'no member is known to be old', false],
  [0, 'a member is known to be old', true],
])('a new member waits %i ms for the latest level if %s', async (waitMs, _, isOld) => {
  const t = rig();
  await t.pass(10_000);
  const supports = (release: string) => release !== latestRelease;
  const { send } = member({ supports, isRuledOut: () => isOld }, t);
  const answer = send('status').then(({ mode }) => [mode, t.now()]);
  expect(await t.within(5_000, answer)).toEqual(['native', 10_000 + waitMs]);
});

it('reports no status below the minimum level, so that callers wait', async () => {
  const t = member({ supports: () => false, isRuledOut: () => true });
  await rejects(t.within(1_500, t.send('status')), 'no-leader', 'quorate finalize --release');
});

it('stops waiting for native commands when it shuts down', async () => {
  const t = member({ supports: () => false });
  const status = t.send('status');
  await t.pass(100);
  t.service.close();
  await rejects(t.within(25, status), 'server-stopped');
});

it.each([
  ['shutting down', 'server-stopped'],
  ['installing a snapshot', 'leader-changed'],
] as const)('while %s, fails with %s, and only a write may be applied', async (state, code) => {
  const t = member();
  await t.send('status');
  const calls = [t.send('commands', t.batch), t.send('queries', { calls: [] }), t.send('status')];
  if (code === 'server-stopped') t.service.close();
  else vi.spyOn(t.machine, 'isComplete', 'get').mockReturnValue(false);
  calls.push(t.send('waits'));
  const errors = await Promise.all(calls.map((call) => rejects(call, code, state)));
  expect(errors.map(({ maybeApplied }) => maybeApplied)).toEqual([true, false, false, false]);
});

it('accepts a batch of exactly the maximum size', async () => {
  const { service } = member();
  const send = (size: number) =>
    service.handle(new Uint8Array(size).fill(messageKinds.commands), {});
  expect(decodeMessage<object>(await send(1_000)).header).toMatchObject({ finalized: false });
  await rejects(send(1_001), 'request-too-large');
});
