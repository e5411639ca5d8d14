/** How a wait for a query's result handles a member whose long polls fail. */

import { expect, it, vi } from 'vitest';
import { knownFeatures } from '../../../src/base/features.ts';
import { encodeMessage } from '../../../src/primitives/native/protocol.ts';
import { claimStatus } from '../../../src/primitives/queue/inspect.ts';
import { RetryingClient } from '../../../src/store/backends/calls/retrying-client.ts';
import { MemoryBackend } from '../../../src/store/backends/memory-backend.ts';
import { ClusterMode } from '../../../src/store/runtime/cluster-mode.ts';
import { Polls, singlePollsMax } from '../../../src/store/runtime/polls.ts';
import { failing, forever, numbers, override, rejects } from '../support/rig.ts';
import { VirtualCluster } from '../support/virtual-cluster.ts';

const responding = (header: object) => async () => encodeMessage(0, JSON.stringify(header));

async function setUp(features: string[], respond: () => Promise<Uint8Array>) {
  const cluster = new VirtualCluster('native');
  const native = vi.fn(respond).mockImplementationOnce(responding({ mode: 'native', features }));
  const client = new RetryingClient(
    override(new MemoryBackend(cluster.memory, 1), { native, pollMs: 1_000 }),
    1_000,
  );
  const mode = new ClusterMode(client);
  await mode.check({ signal: client.closed, timeoutMs: 1_000 });
  const query = vi.fn(async () => ({ value: null as unknown, revision: 0, blobs: [], nowMs: 0 }));
  const polls = new Polls(client, mode, query);
  const poll = (signal = new AbortController().signal) => polls.poll(claimStatus, {}, signal);
  return { cluster, clock: cluster.clock, native, query, poll };
}

it('a shared long poll times out, with the cause, at the first failure more than 7 s after the first', async () => {
  const failures: (() => void)[] = [];
  const t = await setUp([...knownFeatures], () =>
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

it('a shared long poll that is denied fails at once as not applied, and rechecks the features', async () => {
  const t = await setUp([...knownFeatures], failing('permission-denied', true));
  await t.clock.advance(3_000);
  t.native.mockClear();
  const error = await rejects(t.cluster.within(0, t.poll()), 'permission-denied');
  expect([error.maybeApplied, t.native.mock.calls.length]).toEqual([false, 2]);
});

it('a separate long poll times out 7 s after its response was due', async () => {
  const t = await setUp([], forever);
  await rejects(t.cluster.within(8_000, t.poll()), 'timeout', '8000 ms');
});

it('a separate long poll without results fails with native-store-required, and frees its slot', async () => {
  const t = await setUp([], responding({ nowMs: 0 }));
  await Promise.allSettled(numbers(singlePollsMax).map(() => t.poll()));
  await rejects(t.cluster.within(0, t.poll()), 'native-store-required', 'long polls');
});

it('a wait beyond the limit of separate long polls pauses for 500 ms, unless it has a result or is aborted', async () => {
  const t = await setUp([], forever);
  for (const _ of numbers(singlePollsMax)) void t.poll();
  const endMs = (signal?: AbortSignal) =>
    t.cluster.within(
      500,
      t.poll(signal).then(() => t.clock.monotonicMs()),
    );
  expect([await endMs(), await endMs(), await endMs(AbortSignal.abort())]).toEqual([
    500, 1_000, 1_000,
  ]);
  t.query.mockResolvedValue({ value: 1, revision: 0, blobs: [], nowMs: 0 });
  expect(await endMs()).toBe(1_500);
});
