/** A watch whose two ends talk over a channel. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, it } from 'vitest';
import type { KeyEvent } from '../../../src/mvcc/request.ts';
import type { Backend, WatchReceiver } from '../../../src/store/backends/backend.ts';
import { keyBytes } from '../../../src/store/backends/key-layout.ts';
import { Channel } from '../../../src/store/backends/thread/channel.ts';
import { proxyWatches, serveWatches } from '../../../src/store/backends/thread/watches.ts';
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

/** Watches of a backend that the test plays. Messages wait until `deliver()`, as for a busy thread. */
async function openWatches(count: number) {
  const listeners: ((message: unknown) => void)[] = [];
  const inFlight: (() => void)[] = [];
  const port = (side: number) => ({
    onMessage: (listener: (message: unknown) => void) => {
      listeners[side] = listener;
    },
    post: (message: unknown) => void inFlight.push(() => listeners[1 - side]!(message)),
  });
  /** Returns how many messages crossed, in both directions. */
  const deliver = async (): Promise<number> => {
    let messages = 0;
    for (await nextTurn(); inFlight.length > 0; await nextTurn()) {
      messages += inFlight.length;
      for (const receive of inFlight.splice(0)) receive();
    }
    return messages;
  };
  const sources: WatchReceiver[] = [];
  const watch: Backend['watch'] = (_, receiver) => {
    sources.push(receiver);
    return { resume() {}, close() {} };
  };
  serveWatches(new Channel(port(0)), { watch } as Backend);
  const open = proxyWatches(new Channel(port(1)));
  const seen = Array.from({ length: count }, () => {
    const lines: string[] = [];
    open(
      { key: keyBytes('key'), rangeEnd: new Uint8Array(), startRevision: 1 },
      {
        received: (events, revision) => lines.push(`${events.length} up to ${revision}`) > 0,
        servedBy: (id, mayHaveRestarted) => lines.push(`${id}${mayHaveRestarted ? '?' : ''}`),
        ended: () => expect.unreachable(),
      },
    );
    return lines;
  });
  await deliver();
  return { sources, seen, deliver };
}

it('reports the progress of all watches in one message', async () => {
  const { sources, seen, deliver } = await openWatches(100);
  const reach = (revision: number): Promise<number> => {
    for (const source of sources) {
      source.servedBy!(7n, false);
      source.received([], revision);
    }
    return deliver();
  };
  await reach(1);
  expect(await reach(2)).toBe(2);
  expect(seen).toEqual(sources.map(() => ['7', '0 up to 1', '0 up to 2']));
});

it('keeps only the latest progress while the main thread is blocked', async () => {
  const { sources, seen, deliver } = await openWatches(1);
  for (let revision = 1; revision <= 20; revision++) {
    expect(sources[0]!.received([], revision)).toBe(true);
    await nextTurn();
  }
  await deliver();
  expect(seen[0]).toEqual(['0 up to 1', '0 up to 20']);
});

it('reports no earlier progress after events, a possible restart or another cluster', async () => {
  const { sources, seen, deliver } = await openWatches(3);
  const revisions = { createRevision: 2, modRevision: 2, version: 1, lease: 0n };
  const kv = { key: keyBytes('key'), value: new Uint8Array(), ...revisions };
  const event: KeyEvent = { type: 'put', kv, prevKv: undefined };
  for (const source of sources) {
    source.servedBy!(7n, false);
    source.received([], 1);
  }
  sources[0]!.received([event], 2);
  sources[1]!.servedBy!(7n, true);
  sources[2]!.servedBy!(8n, false);
  await deliver();
  expect(seen.map((lines) => lines.at(-1))).toEqual(['1 up to 2', '7?', '8']);
});
