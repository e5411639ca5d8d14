import { expect, onTestFinished, test, vi } from 'vitest';
import { nodeRandom } from '../../../platform/crypto/node-random.ts';
import type { Clock } from '../../../ports/clock.ts';
import { silentLogger as logger } from '../../../ports/logger.ts';
import { Channel } from './channel.ts';
import type { WorkerChannel } from './protocol.ts';
import { openThreadedBackend } from './thread-backend.ts';

const forever = () => new Promise<never>(() => {});

/** Closes a store whose worker never finishes closing, and returns the outcome after an hour. */
async function closing(worker: { isBlocked: boolean; isCallHung: boolean }) {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const clock = {
    after(delayMs: number, callback: () => void) {
      const timer = setTimeout(callback, delayMs);
      return () => clearTimeout(timer);
    },
  } as Clock;
  const listeners: ((message: unknown) => void)[] = [];
  const end = (own: number) => ({
    post: (message: unknown) => void Promise.resolve(message).then(listeners[1 - own]),
    onMessage(listener: (message: unknown) => void) {
      listeners[own] = listener;
    },
    sharedNowMs: () => 0,
  });
  const channel: WorkerChannel = new Channel(end(0));
  const ping = worker.isBlocked ? forever : () => {};
  channel.serve({ open: () => ({ pollMs: 1 }), close: forever, ping });
  const terminate = vi.fn(async () => {});
  const watchFileCalls = () => () => worker.isCallHung;
  const backend = await openThreadedBackend(
    { clock, logger, random: nodeRandom() },
    { name: 'a', dataDir: 'unused' },
    () => ({ ...end(1), exited: forever(), terminate, watchFileCalls }),
  );
  let outcome = 'waiting';
  backend.close().catch(({ code }) => {
    outcome = code;
  });
  await vi.advanceTimersByTimeAsync(20_000);
  expect(outcome).toBe('waiting');
  await vi.advanceTimersByTimeAsync(3_600_000);
  return [outcome, terminate.mock.calls.length];
}

test.each([
  [{ isBlocked: false, isCallHung: true }, ['disk-failed', 1]],
  [{ isBlocked: true, isCallHung: false }, ['disk-failed', 1]],
  [{ isBlocked: false, isCallHung: false }, ['waiting', 0]],
])('an overdue close of a worker with %j ends as %j', async (worker, expected) => {
  expect(await closing(worker)).toEqual(expected);
});
