/** The timing and logging of the store's retry loops, for calls and for background work. */
import { expect, it, vi } from 'vitest';
import { timerDelayMsMax } from '../../../src/ports/clock.ts';
import { after } from '../../../src/ports/sleep.ts';
import { RetryingClient } from '../../../src/store/backends/calls/retrying-client.ts';
import { MemoryBackend } from '../../../src/store/backends/memory/memory-backend.ts';
import { QuorateError } from '../../../src/store.ts';
import { fail, failing, forever, rejects } from '../support/rig.ts';
import { VirtualCluster } from '../support/virtual-cluster.ts';

const task = { action: 'do the work' };

/** A client whose backoff has no jitter. */
function setUp() {
  const cluster = new VirtualCluster('native');
  const backend = new MemoryBackend(cluster.memory, 1);
  backend.random.fraction = () => 0.5;
  return { cluster, clock: cluster.clock, client: new RetryingClient(backend, 3_000) };
}

it('a call doubles its backoff from 20 ms to 1 s, and gives each attempt the time that is left', async () => {
  const t = setUp();
  const spentMs: number[] = [];
  const call = t.client.retry({}, ({ timeoutMs }) => {
    spentMs.push(3_000 - timeoutMs);
    return failing('no-leader')();
  });
  await rejects(t.cluster.within(3_000, call), 'timeout');
  expect(spentMs).toEqual([0, 20, 60, 140, 300, 620, 1_260, 2_260]);
});

it('a call whose last attempt hangs names the failure before it', async () => {
  const t = setUp();
  const call = t.client.retry({}, vi.fn(forever).mockImplementationOnce(failing('no-leader')));
  await expect(t.cluster.within(3_000, call)).rejects.toMatchObject({
    message:
      'the store did not respond within 3000 ms; the last attempt failed: injected no-leader',
    cause: { code: 'no-leader' },
  });
});

it('a call with no time left makes no attempt', async () => {
  const attempt = vi.fn(forever);
  const { message } = await rejects(setUp().client.retry({ timeoutMs: 0 }, attempt), 'timeout');
  expect([message, attempt.mock.calls]).toEqual(['the store did not respond within 0 ms', []]);
});

it.each([
  [30_000, 40],
  [30_001, 20],
])(
  'background work whose second attempt fails after %i ms backs off for %i ms',
  async (ranMs, pauseMs) => {
    const t = setUp();
    const attempt = vi
      .fn(async () => t.clock.monotonicMs())
      .mockImplementationOnce(fail)
      .mockImplementationOnce(() => t.cluster.sleep(ranMs).then(fail));
    expect(await t.cluster.within(31_000, t.client.supervise(task, attempt))).toBe(
      20 + ranMs + pauseMs,
    );
  },
);

it.each(['aborted', 'closing'] as const)(
  'background work that is stopped fails with %s, and logs nothing',
  async (code) => {
    const t = setUp();
    if (code === 'closing') t.client.closed.fire(undefined);
    const signal = code === 'aborted' ? AbortSignal.abort() : undefined;
    await rejects(t.client.supervise({ ...task, signal }, fail), code);
    expect(t.cluster.lines).toEqual([]);
  },
);

it('background work warns every 30 s for each error code', async () => {
  const t = setUp();
  const warnings: number[] = [];
  for (const ms of [0, 29_999, 1, 1]) {
    await t.clock.advance(ms);
    for (const code of ['no-space', 'no-leader'] as const)
      t.client.report(task, new QuorateError(code, 'injected'));
    warnings.push(t.cluster.lines.length);
  }
  expect(warnings).toEqual([2, 2, 4, 4]);
});

it('a delay too long for one timer ends on time, and can be cancelled in its second part', async () => {
  const { clock } = setUp();
  const firedMs: number[] = [];
  const start = () => after(clock, timerDelayMsMax + 5, () => firedMs.push(clock.monotonicMs()));
  start();
  const cancel = start();
  await clock.advance(timerDelayMsMax + 1);
  cancel();
  await clock.advance(10);
  expect(firedMs).toEqual([timerDelayMsMax + 5]);
});
