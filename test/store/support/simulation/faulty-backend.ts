/**
 * An in-memory backend with a faulty network. Requests are delayed, lost, or delivered long after
 * the caller has timed out. Responses are lost, and watches break.
 */
import { QuorateError } from '../../../../src/base/errors.ts';
import type { SeededRandom } from '../../../../src/base/seeded-random.ts';
import type { Backend, BackendWatch } from '../../../../src/store/backends/backend.ts';
import type { MemoryBackend } from '../../../../src/store/backends/memory/memory-backend.ts';
import { relayBackend } from '../relay-backend.ts';

const latencyMsMax = 20;
/** How late a request may arrive after its sender has timed out. */
const lostMsMax = 3_000;

export function faultyBackend(
  backend: MemoryBackend,
  random: SeededRandom,
  isBad: () => boolean,
): Backend {
  const { clock } = backend;
  const pass = (delayMs: number): Promise<void> =>
    new Promise((resolve) => void clock.after(delayMs, resolve));

  /** One call through the network. */
  const send = async <T>(call: () => Promise<T>): Promise<T> => {
    await pass(latencyMsMax * random.fraction());
    const fate = isBad() ? random.below(10) : 9;
    if (fate === 0) throw new QuorateError('unreachable', 'lost on its way');
    if (fate === 1) {
      const lateMs = lostMsMax * random.fraction();
      void pass(lateMs)
        .then(call)
        .catch(() => {});
      await pass(lateMs * random.fraction());
      throw new QuorateError('connection-lost', 'on its way for long', { maybeApplied: true });
    }
    const answer = await call();
    await pass(latencyMsMax * random.fraction());
    if (fate > 2) return answer;
    throw new QuorateError('connection-lost', 'the answer is lost', { maybeApplied: true });
  };

  return relayBackend(backend, send, {
    watch(range, receiver): BackendWatch {
      const watch = backend.watch(range, receiver);
      const breaking = clock.after(10_000 * random.fraction(), () => {
        if (!isBad()) return;
        watch.close();
        receiver.ended(new QuorateError('connection-lost', 'the watch broke'));
      });
      const close = (): void => {
        breaking();
        watch.close();
      };
      return { resume: () => watch.resume(), close };
    },
  });
}
