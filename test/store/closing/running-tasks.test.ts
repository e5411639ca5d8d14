/** How long a closing store waits for the handlers that it runs. */

import { expect, it, vi } from 'vitest';
import { RetryingClient } from '../../../src/store/backends/calls/retrying-client.ts';
import { MemoryBackend } from '../../../src/store/backends/memory/memory-backend.ts';
import { ShutdownPhase } from '../../../src/store/runtime/shutdown-phase.ts';
import { TaskTracker } from '../../../src/store/runtime/task-tracker.ts';
import { failing, forever, rejects } from '../support/rig.ts';
import { VirtualCluster } from '../support/virtual-cluster.ts';

function setUp() {
  const cluster = new VirtualCluster('native');
  const phase = new ShutdownPhase();
  const tasks = new TaskTracker(
    new RetryingClient(new MemoryBackend(cluster.memory, 1), 1_000),
    phase,
  );
  const start = (ms: number, isEndless = false) =>
    void tasks.run(() => cluster.sleep(ms), isEndless);
  const endMs = (waiting: Promise<unknown>) =>
    cluster.within(
      1_000,
      waiting.then(() => cluster.clock.monotonicMs()),
    );
  return { cluster, phase, tasks, start, endMs };
}

it.each([
  ['drain', 200, 'draining'],
  ['stop', 300, 'ending'],
] as const)(
  '%s() returns at %i ms if handlers end by 200 ms and a leader runs until 300 ms',
  async (method, ms, signal) => {
    const t = setUp();
    await t.tasks.run(async () => {});
    t.start(100);
    t.start(200);
    t.start(50, true);
    t.start(300, true);
    expect(await t.endMs(t.tasks[method](1_000))).toBe(ms);
    await rejects(Promise.reject(t.phase.signal(signal).reason), 'closing', 'the store is closing');
  },
);

it.each([
  [99, true],
  [101, false],
])('a handler of %i ms counts as stopped after a grace of 100 ms: %s', async (ms, isStopped) => {
  const t = setUp();
  t.start(ms);
  expect(await t.cluster.within(100, t.tasks.stop(100))).toBe(isStopped);
});

it('a drain waits for a handler that got its lock, but not for one that is still blocked', async () => {
  const t = setUp();
  void t.tasks.run(() => t.tasks.whileBlocked(forever()));
  void t.tasks.run(() => t.tasks.whileBlocked('lock').then(() => t.cluster.sleep(100)));
  await t.cluster.clock.settle();
  expect(await t.endMs(t.tasks.drain(1_000))).toBe(100);
});

it.each([
  [0, 0],
  [200, 200],
  [900, 600],
])(
  'a drain of 600 ms that is limited to %i ms once it has begun ends at %i ms',
  async (limitMs, ms) => {
    const t = setUp();
    void t.tasks.run(forever);
    await t.tasks.shortenDrain(0);
    const drained = t.tasks.drain(600);
    void t.tasks.shortenDrain(limitMs);
    expect([await t.endMs(drained), t.tasks.drainHalfwayMs]).toEqual([ms, ms / 2]);
  },
);

it('only unfinished work is returned after the grace period, with a warning if that fails', async () => {
  const t = setUp();
  const finished = vi.fn(forever);
  void t.tasks.run(forever);
  t.tasks.onGraceEnd(finished)();
  t.tasks.onGraceEnd(failing('no-space'));
  expect([await t.endMs(t.tasks.end(100, 500)), finished.mock.calls]).toEqual([100, []]);
  expect(t.cluster.lines).toMatchObject([
    {
      text: expect.stringContaining('could not return unfinished work'),
      fields: { err: { code: 'no-space' } },
    },
  ]);
});

it('a phase fires those that it skips, in order, and never moves back', () => {
  const { phase } = setUp();
  const seen: string[] = [];
  for (const name of ['ending', 'interrupted', 'draining', 'unready'] as const)
    phase.signal(name).subscribe(() => seen.push(`${name} in ${phase.current}`));
  phase.advance('interrupted');
  phase.advance('draining');
  expect(seen).toEqual(['unready', 'draining', 'interrupted'].map((n) => `${n} in interrupted`));
  expect([phase.current, phase.hasReached('ending')]).toEqual(['interrupted', false]);
});
