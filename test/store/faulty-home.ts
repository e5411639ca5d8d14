/**
 * A home in memory whose network is bad: requests are late, get lost, or arrive long after nobody waits
 * for them any more; answers get lost; watches break.
 */
import { QuorateError } from '../../src/base/errors.ts';
import type { SeededRandom } from '../../src/base/seeded-random.ts';
import type { Home, HomeWatch } from '../../src/store/backends/home.ts';
import type { MemoryHome } from '../../src/store/backends/memory-home.ts';

const latencyMsMax = 20;
/** How late a request may arrive that its sender has given up. */
const lostMsMax = 3_000;

export function faultyHome(home: MemoryHome, random: SeededRandom, isBad: () => boolean): Home {
  const { clock } = home;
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

  return {
    clock,
    random: home.random,
    logger: home.logger,
    transact: (request) => send(() => home.transact(request)),
    range: (request) => send(() => home.range(request)),
    grantLease: (ttlSeconds) => send(() => home.grantLease(ttlSeconds)),
    keepLease: (id) => send(() => home.keepLease(id)),
    revokeLease: (id) => send(() => home.revokeLease(id)),
    members: () => send(() => home.members()),
    watch(range, receiver): HomeWatch {
      const watch = home.watch(range, receiver);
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
    onEnd: () => () => {},
    close: () => home.close(),
  };
}
