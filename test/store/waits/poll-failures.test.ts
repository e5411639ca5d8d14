/** How a wait for a query's result handles a member whose long polls fail. */

import { expect, it, vi } from 'vitest';
import { claimStatus } from '../../../src/primitives/queue/inspect.ts';
import { RetryingClient } from '../../../src/store/backends/calls/retrying-client.ts';
import { MemoryBackend } from '../../../src/store/backends/memory/memory-backend.ts';
import { Polls } from '../../../src/store/runtime/polls.ts';
import { failing, override, rejects } from '../support/rig.ts';
import { VirtualCluster } from '../support/virtual-cluster.ts';

function setUp(respond: () => Promise<Uint8Array>) {
  const cluster = new VirtualCluster('native');
  const native = vi.fn(respond);
  const client = new RetryingClient(
    override(new MemoryBackend(cluster.memory, 1), { native, pollMs: 1_000 }),
    1_000,
  );
  const polls = new Polls(client);
  const poll = (signal = new AbortController().signal) => polls.poll(claimStatus, {}, signal);
  return { cluster, clock: cluster.clock, native, poll };
}

it('a shared long poll times out, with the cause, at the first failure more than 7 s after the first', async () => {
  const failures: (() => void)[] = [];
  const t = setUp(() =>
    new Promise<void>((resolve) => failures.push(resolve)).then(failing('no-leader')),
  );
  const failed = vi.fn();
  t.poll().catch(failed);
  for (const ms of [500, 3_500, 3_500, 1_500]) {
    await t.clock.advance(ms);
    expect(failed).not.toHaveBeenCalled();
    for (const fail of failures.splice(0)) fail();
  }
  await t.clock.advance(0);
  await rejects(
    Promise.reject(failed.mock.calls[0]?.[0]),
    'timeout',
    '7000 ms',
    'injected no-leader',
  );
});

it('a shared long poll that is denied fails at once as not applied', async () => {
  const t = setUp(failing('permission-denied', true));
  const error = await rejects(t.cluster.within(0, t.poll()), 'permission-denied');
  expect([error.maybeApplied, t.native.mock.calls.length]).toEqual([false, 1]);
});
