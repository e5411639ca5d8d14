/** A topic with many subscribers, for the tests of their pacing. */

import { onTestFinished } from 'vitest';
import type { QuorateError } from '../../../src/base/errors.ts';
import { ManualClock } from '../../../src/store/backends/memory/manual-clock.ts';
import { MemoryBackend } from '../../../src/store/backends/memory/memory-backend.ts';
import { MemoryCluster } from '../../../src/store/backends/memory/memory-cluster.ts';
import type { Retention } from '../../../src/store/runtime/retention.ts';
import { Store } from '../../../src/store/store.ts';
import { messageBytesPerTurnMax } from '../../../src/store/topics/pacing.ts';
import type { Subscription } from '../../../src/store/topics/topic.ts';
import { numbers } from './rig.ts';

export const perTurn = 8;
export const size = messageBytesPerTurnMax / perTurn;
export const subscribers = 100;
export const paced = true;
export const upTo = (last: number): number[] => numbers(last).map((at) => at + 1);

/** A topic that counts decodes per turn. Only the publisher's handle has the retention. */
export function setUp(keep: Retention = {}) {
  const clock = new ManualClock(0);
  const store = new Store(new MemoryBackend(new MemoryCluster(clock), 1), { instance: 'a' });
  const turn = () => new Promise<void>((resolve) => setImmediate(resolve));
  const counts = [0];
  let ticker = setImmediate(function tick() {
    counts.unshift(0);
    ticker = setImmediate(tick);
  });
  onTestFinished(() => {
    clearImmediate(ticker);
    return store.close();
  });
  const format = {
    encode: (length: number) => new Uint8Array(length),
    decode: () => counts[0]!++,
  };
  const topic = store.topic('t', format);
  const decodes = () => counts.reduce((sum, count) => sum + count);
  return {
    store,
    topic,
    turn,
    decodes,
    most: () => Math.max(...counts),
    publish: (bytes = size) => store.topic('t', format, { keep }).publish(bytes),
    async subscribe(signal?: AbortSignal) {
      const all = numbers(subscribers).map(() => topic.subscribe({ signal, paced }));
      await Promise.all(all.map(({ ready }) => ready));
      return all;
    },
  };
}
export type Rig = ReturnType<typeof setUp>;

/** The offsets up to `last`, followed by the code of the error if there is one. */
export async function offsets(from: Subscription<unknown>, last = 0, handle?: () => Promise<void>) {
  const seen: unknown[] = [];
  try {
    for await (const { offset } of from) {
      seen.push(offset);
      if (offset === last) break;
      if (handle) await handle();
    }
  } catch (error) {
    seen.push((error as QuorateError).code);
  }
  return seen;
}

export async function awaited(t: Rig, count: number): Promise<void> {
  for (const _ of numbers(count)) await t.publish();
}
