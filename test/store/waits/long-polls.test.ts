/** Idle waits cost nothing: they share one long poll, and a change checks only those that it concerns. */

import { describe, expect, it, vi } from 'vitest';
import { CancelController } from '../../../src/base/cancel-signal.ts';
import { QuorateError } from '../../../src/base/errors.ts';
import { latin1 } from '../../../src/base/latin1.ts';
import { SeededRandom } from '../../../src/base/seeded-random.ts';
import type { Kv } from '../../../src/kv/api.ts';
import { sessionLingerMs } from '../../../src/kv/store/wait-sessions.ts';
import { toBytes } from '../../../src/primitives/byte-string.ts';
import {
  decodeMessage,
  encodeMessage,
  isLongPoll,
  messageKinds,
} from '../../../src/primitives/native/protocol.ts';
import type { WaitsResponse } from '../../../src/primitives/native/wait-protocol.ts';
import { whenRegularReady } from '../../../src/primitives/queue/ready-polls.ts';
import { MemoryBackend } from '../../../src/store/backends/memory/memory-backend.ts';
import { RemoteWatches } from '../../../src/store/backends/remote-watches.ts';
import { serveStoreCalls, storeRequestKinds } from '../../../src/store/backends/store-calls.ts';
import { Core } from '../../../src/store/runtime/core.ts';
import type { Store } from '../../../src/store.ts';
import { forever, numbers, rejects } from '../support/rig.ts';
import { faultyBackend } from '../support/simulation/faulty-backend.ts';
import { VirtualCluster } from '../support/virtual-cluster.ts';

/** A store whose polls last a second, as over a network. */
function counted(cluster = new VirtualCluster('native')) {
  const polls = { sent: 0, open: 0, openMax: 0, bytes: 0, responseMax: 0 };
  const store = cluster.open((backend) => {
    const native = backend.native.bind(backend);
    backend.native = async (request, limits) => {
      if (!isLongPoll(request)) return native(request, limits);
      polls.sent++;
      polls.bytes += request.length;
      polls.openMax = Math.max(polls.openMax, ++polls.open);
      const response = await native(request, limits).finally(() => polls.open--);
      polls.responseMax = Math.max(polls.responseMax, response.length);
      return response;
    };
    return Object.assign(backend, { pollMs: 1_000 });
  });
  return { cluster, store, polls, other: cluster.open(), clock: cluster.clock };
}

function subscribe(store: Store, topic: string, signal?: AbortSignal): unknown[] {
  const seen: unknown[] = [];
  void (async () => {
    for await (const { value } of store.topic(topic).subscribe(signal ? { signal } : {}))
      seen.push(value);
  })().catch((error) => signal?.aborted || seen.push(error));
  return seen;
}

describe('topic subscriptions and queue workers', () => {
  it('wake an idle worker for a crash-interrupted item, even if a busy worker began waiting first', async () => {
    const { cluster, store, other, clock } = counted();
    await store.queue('q').push(1);
    void store.queue('q').work(forever);
    await clock.advance(100);
    const core = new Core(new MemoryBackend(cluster.memory, 9), {
      instance: 'busy',
      timeoutMs: 1_000,
      sessionTtlMs: 1_000,
    });
    await core.executor.cluster.check({ signal: core.client.closed, timeoutMs: 1_000 });
    void core.executor.poll(whenRegularReady, 'q', new CancelController());
    await clock.advance(100);
    const seen: unknown[] = [];
    void other.queue('q').work((value) => void seen.push(value));
    await clock.advance(100);
    cluster.setConnected(store, false);
    await clock.advance(60_000);
    expect(seen).toEqual([1]);
  });

  it('share one long poll, and a published message rechecks only its own subscription', async () => {
    const { cluster, store, other, polls, clock } = counted();
    const seen = numbers(1_200).map((at) => subscribe(store, `t${at}`));
    for (const at of numbers(50)) void store.queue(`q${at}`).work(() => {});
    await clock.advance(1_000);
    const query = vi.spyOn(cluster.memory.machine.store, 'query');
    const apply = vi.spyOn(cluster.memory.machine, 'apply');
    Object.assign(polls, { sent: 0, bytes: 0 });
    await clock.advance(60_000);
    expect([polls.sent, query.mock.calls.length, apply.mock.calls.length]).toEqual([60, 0, 0]);
    expect(polls.bytes).toBeLessThan(60 * 120);

    polls.sent = 0;
    await other.topic('t7').publish('hello');
    await clock.settle();
    expect(seen.flat()).toEqual(['hello']);
    expect([polls.sent, query.mock.calls.length]).toEqual([1, 2]);
    expect(polls.openMax).toBeLessThanOrEqual(2);
  });

  it('end their long poll on the member only when the last subscriber at that offset stops', async () => {
    const { cluster, store, other, polls, clock } = counted();
    const [first, second] = [new AbortController(), new AbortController()];
    subscribe(store, 't', first.signal);
    const seen = subscribe(store, 't', second.signal);
    await clock.settle();
    first.abort();
    await other.topic('t').publish(1);
    await clock.settle();
    second.abort();
    await clock.settle();
    const query = vi.spyOn(cluster.memory.machine.store, 'query');
    await other.topic('t').publish(2);
    await clock.settle();
    expect([seen, polls.open, query.mock.calls.length]).toEqual([[1], 0, 0]);
  });

  it('receive many large messages in several responses of bounded size', async () => {
    const { store, other, polls, clock } = counted();
    const seen = numbers(20).map((at) => subscribe(store, `t${at}`));
    await clock.advance(1_000);
    const value = 'x'.repeat(400_000);
    const writers = numbers(20).map((at) => other.topic(`t${at}`).publish(value));
    await Promise.all(writers);
    await clock.settle();
    expect(seen.map(({ length }) => length)).toEqual(Array(20).fill(1));
    expect(polls.responseMax).toBeLessThan(1_700_000);
  });

  it.each([1, 2, 3])(
    'miss no message on a faulty network with leader changes, seed %i',
    async (seed) => {
      const cluster = new VirtualCluster('native');
      const random = new SeededRandom(seed);
      let isBad = false;
      const store = cluster.open((backend) => faultyBackend(backend, random, () => isBad));
      const other = cluster.open();
      const seen = numbers(10).map((at) => subscribe(store, `t${at}`));
      await cluster.clock.advance(1_000);
      isBad = true;
      for (const value of numbers(200)) {
        await other.topic(`t${value % 10}`).publish(value);
        if (random.below(20) === 0) cluster.memory.service.leadershipChanged();
        await cluster.clock.advance(random.below(40));
      }
      isBad = false;
      await cluster.clock.advance(5_000);
      expect(seen).toEqual(numbers(10).map((at) => numbers(20).map((step) => 10 * step + at)));
    },
  );
});

describe("a session that multiplexes a client's long polls on a member", () => {
  async function session() {
    const { cluster, other, clock } = counted();
    await other.put('connect', '');
    const send = async (fields: object, user?: string) => {
      const header = { session: 's', sequence: 0, waitMs: 0, added: [], removed: [], ...fields };
      const request = encodeMessage(messageKinds.waits, JSON.stringify(header));
      const options = user === undefined ? {} : { caller: { user, revision: 1 } };
      const response = await cluster.memory.service.handle(request, options);
      return decodeMessage<WaitsResponse<number>>(response).header;
    };
    return { cluster, other, clock, send };
  }
  const ready = ['queue-ready', 'q', 0];

  it('expires when its client stops sending requests, and cannot be used by another user', async () => {
    const { clock, send } = await session();
    await send({ added: [[1, ready]] });
    expect(await send({ sequence: 1 }, 'eve')).toMatchObject({ isLost: true });
    await clock.advance(sessionLingerMs - 1);
    expect(await send({ sequence: 1 })).not.toHaveProperty('isLost');
    await clock.advance(sessionLingerMs);
    expect(await send({ sequence: 2 })).toMatchObject({ isLost: true });
  });

  it('reports no progress position (the point up to which its waits had no result) while an earlier request is still missing', async () => {
    const { send } = await session();
    await send({});
    expect(await send({ sequence: 2 })).not.toHaveProperty('position');
    await send({ sequence: 1, added: [[1, ready]] });
    expect(await send({ sequence: 3 })).toHaveProperty('position');
  });

  it('fails only the waits that are invalid, and rejects an invalid request', async () => {
    const { send } = await session();
    const subjects = [ready, null, ['get', 'key', 0], ['queue-ready', 5, 0], ['unknown', 0, 0]];
    const { failed } = await send({ added: subjects.map((subject, id) => [id, subject]) });
    expect(failed.map(([id, { code }]) => [id, code])).toEqual([
      [1, 'malformed-message'],
      [2, 'malformed-message'],
      [3, 'malformed-message'],
      [4, 'unknown-command'],
    ]);
    await rejects(send({ removed: numbers(501) }), 'malformed-message');
  });
});

describe('the watches of a store that is connected as a remote client', () => {
  function connected() {
    const cluster = new VirtualCluster('native');
    const { clock, memory } = cluster;
    const kv = {
      watch: (...[sink, options = {}]: Parameters<Kv['watch']>) => memory.hub.open(sink, options),
      header: () => ({ clusterId: 7n, memberId: 1n, raftTerm: 1, revision: memory.hub.revision }),
    } as unknown as Kv;
    const member = { answer: serveStoreCalls(kv, clock), requests: 0, isDown: false };
    const watches = new RemoteWatches({
      clock,
      random: new SeededRandom(1),
      closed: new CancelController(),
      async send(request) {
        member.requests++;
        if (member.isDown) throw new QuorateError('unreachable', 'the member is down');
        return member.answer(Uint8Array.of(storeRequestKinds.watches, ...request));
      },
    });
    const watch = (key: string, startRevision = memory.hub.revision + 1) => {
      const state = { seen: [] as string[], revision: 0, reports: 0, hasRoom: true };
      const handle = watches.watch(
        { key: toBytes(key), rangeEnd: new Uint8Array(), startRevision },
        {
          received(events, revision) {
            state.seen.push(...events.map(({ kv }) => latin1(kv.value)));
            state.revision = revision;
            state.reports++;
            return state.hasRoom;
          },
          servedBy: (_, mayHaveRestarted) => mayHaveRestarted && state.seen.push('verify'),
          ended: ({ code }) => state.seen.push(code),
        },
      );
      return Object.assign(state, handle);
    };
    const restart = (): void => {
      member.answer = serveStoreCalls(kv, clock);
    };
    return { clock, memory, member, watch, restart, store: cluster.open() };
  }

  it("share one long poll, and a change to a key reopens only that key's watch on the member", async () => {
    const { clock, memory, member, watch, store } = connected();
    const watches = numbers(1_200).map((at) => watch(`k${at}`));
    await clock.advance(1_000);
    const open = vi.spyOn(memory.hub, 'open');
    member.requests = 0;
    await clock.advance(10_000);
    await store.put('k7', 'changed');
    await clock.settle();
    expect(watches.flatMap(({ seen }) => seen)).toEqual(['changed']);
    expect([member.requests, open.mock.calls.length]).toEqual([11, 1]);
    for (const each of watches) each.close();
    await clock.settle();
    expect(memory.hub.watchCount).toBe(0);
  });

  it('pause for a slow consumer and resume without loss', async () => {
    const { clock, watch, store } = connected();
    const slow = Object.assign(watch('k'), { hasRoom: false });
    const fast = watch('k');
    for (const value of ['a', 'b', 'c']) {
      await store.put('k', value);
      await clock.advance(100);
    }
    expect([slow.seen, fast.seen]).toEqual([['a'], ['a', 'b', 'c']]);
    slow.resume();
    await clock.settle();
    expect(slow.seen).toEqual(fast.seen);
  });

  it('answer the separate poll of an older client with the upgrade step', async () => {
    await rejects(connected().member.answer(Uint8Array.of(5)), 'version-mismatch', '0.9 first');
  });

  it('report progress only after the store has changed', async () => {
    const { clock, memory, watch, store } = connected();
    const open = vi.spyOn(memory.hub, 'open');
    const quiet = watch('quiet');
    await clock.advance(1_500);
    const progress = vi.spyOn(open.mock.results[0]!.value, 'progress');
    quiet.reports = 0;
    const revision = await store.put('other', '');
    await clock.advance(5_000);
    expect(quiet).toMatchObject({ revision, reports: 1 });
    expect(progress).toHaveBeenCalledOnce();
  });

  it('track the current revision while idle, so that they can resume after a failure even if history was compacted', async () => {
    const { clock, member, watch, store } = connected();
    const quiet = watch('quiet');
    const revision = await store.put('other', '').then(() => store.put('other', ''));
    await clock.advance(1_500);
    member.isDown = true;
    await clock.advance(1_000);
    expect(quiet).toMatchObject({ seen: ['unreachable'], revision });
  });

  it('check whether the cluster was restored if the member restarted or is behind', async () => {
    const { clock, watch, restart } = connected();
    const [current, ahead] = [watch('k'), watch('k', 100)];
    await clock.advance(1_500);
    expect([current.seen, ahead.seen]).toEqual([[], ['verify']]);
    restart();
    await clock.advance(1_000);
    expect(current.seen).toContain('verify');
  });
});
