import { expect, test } from 'vitest';
import type { Clock } from '../../ports/clock.ts';
import { DeadMemberWatch } from './discovery.ts';
import type { MemberInfo } from './member-info.ts';

const quiet = { debug() {}, info() {}, warn() {}, error() {}, child: () => quiet };

test("retries a failed removal of a dead member without calling the application's removal policy again", async () => {
  let nowMs = 0;
  let look = (): void => {};
  const clock = {
    monotonicMs: () => nowMs,
    after: (_delayMs: number, callback: () => void) => {
      look = callback;
      return () => {};
    },
  };
  const dead = { id: 3, name: 'c' } as MemberInfo;
  let members = [dead];
  let asked = 0;
  let attempts = 0;
  new DeadMemberWatch({
    clock: clock as unknown as Clock,
    logger: quiet,
    discovery: { announce() {}, addresses: () => [], gone: () => ['c'] },
    policy: {
      afterMs: 1000,
      decide: () => {
        asked++;
        return 'remove';
      },
    },
    members: () => members,
    leads: () => true,
    remove: async () => {
      attempts++;
      if (attempts < 3) throw new Error('no majority');
      members = [];
    },
  });
  for (; nowMs < 10_000; nowMs += 1000) {
    look();
    await Promise.resolve();
    await Promise.resolve();
  }
  expect({ asked, attempts }).toEqual({ asked: 1, attempts: 3 });
});
