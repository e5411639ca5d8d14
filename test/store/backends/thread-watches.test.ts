/** A watch whose two ends talk over a channel. */
import { expect, it } from 'vitest';
import { keyBytes } from '../../../src/store/key-layout.ts';
import { Channel } from '../../../src/store/thread/channel.ts';
import { proxyWatches, serveWatches } from '../../../src/store/thread/watches.ts';
import { memoryStore } from '../../../src/store.ts';

it("reports a quiet watch's progress on request, without waiting for a timer", async () => {
  const store = memoryStore();
  const listeners: ((message: unknown) => void)[] = [];
  const port = (side: number) => ({
    onMessage: (listener: (message: unknown) => void) => {
      listeners[side] = listener;
    },
    post: (message: unknown) => listeners[1 - side]!(message),
  });
  serveWatches(new Channel(port(0)), store.core.client.backend);
  let reached = 0;
  const watch = proxyWatches(new Channel(port(1)))(
    { key: keyBytes('quiet'), rangeEnd: new Uint8Array(), startRevision: 1 },
    {
      received: (_, revision) => {
        reached = revision;
        return true;
      },
      ended: () => expect.unreachable(),
    },
  );
  await store.advance(0);
  await store.put('other', '');
  const { revision } = (await store.entry('other'))!;
  await store.advance(0);
  expect(reached).toBeLessThan(revision);
  watch.progress?.();
  await store.advance(0);
  expect(reached).toBe(revision);
  watch.close();
  await store.close();
});
