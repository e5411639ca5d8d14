/** The member's side of waiting: the sessions that hold multiplexed waits, and the polls behind them. */
import { describe, expect, it } from 'vitest';
import { CancelController } from '../../../src/base/cancel-signal.ts';
import { QuorateError } from '../../../src/base/errors.ts';
import { LongPolls } from '../../../src/kv/store/long-polls.ts';
import { WaitSessions, type WaitSink } from '../../../src/kv/store/wait-sessions.ts';
import {
  decodeMessage,
  encodeMessage,
  messageKinds,
} from '../../../src/primitives/native/protocol.ts';
import type { WaitsRequest, WaitsResponse } from '../../../src/primitives/native/wait-protocol.ts';
import { ManualClock } from '../../../src/store/backends/memory/manual-clock.ts';
import { numbers, rejects } from '../support/rig.ts';

const one = Uint8Array.of(1);

/**
 * Creates wait sessions on a fake source. A wait's subject sets its behavior: a number ends it at
 * once with a result of that size, `throw` throws, and any other name leaves it open.
 */
function sessions() {
  const clock = new ManualClock(0);
  const all = new WaitSessions(clock, 5_000);
  const sinks = new Map<unknown, WaitSink>();
  const cancelled: unknown[] = [];
  const signal = new CancelController();
  const start = (subject: unknown, sink: WaitSink) => {
    if (subject === 'throw') throw new TypeError('bug');
    if (typeof subject === 'number') sink.end(new Uint8Array(subject));
    sinks.set(subject, sink);
    return () => void cancelled.push(subject);
  };
  const send = async (sequence: number, more: Partial<WaitsRequest> = {}) => {
    const header = { session: 's', sequence, waitMs: 1_000, added: [], removed: [], ...more };
    const response = await all.handle(encodeMessage(messageKinds.waits, JSON.stringify(header)), {
      identity: '',
      signal,
      openSource: () => ({ start, position: () => 'here' }),
    });
    const { header: reply, blobs } = decodeMessage<WaitsResponse<string>>(response);
    return { ...reply, sizes: blobs.map(({ length }) => length), atMs: clock.monotonicMs() };
  };
  return { all, sinks, cancelled, signal, send, pass: (ms: number) => clock.advance(ms) };
}

const adding = (...subjects: unknown[]) => ({
  added: subjects.map((subject, id): [number, unknown] => [id, subject]),
});
const empty = { ended: [], failed: [], sizes: [], position: 'here', atMs: 0 };

describe("a member's session that serves many waits of one client through one long poll", () => {
  it('holds a request for its waitMs, up to a maximum, or until the next one arrives', async () => {
    const t = sessions();
    const replies = [t.send(0, { waitMs: 0 }), t.send(1), t.send(2, { waitMs: 60_000 })];
    await t.pass(6_000);
    replies.push(t.send(3));
    await t.pass(1_000);
    expect(await Promise.all(replies)).toEqual(
      [0, 0, 5_000, 7_000].map((atMs) => ({ ...empty, atMs })),
    );
  });

  it('sends all waits that end in one event-loop turn in one response, and ignores a second outcome for the same wait', async () => {
    const t = sessions();
    const reply = t.send(0, adding('a', 'b', 'c'));
    const error = new QuorateError('access-denied', 'denied', { details: { key: 'k' } });
    for (const sink of [t.sinks.get('a')!, t.sinks.get('a')!]) sink.end(one);
    t.sinks.get('a')!.fail(error);
    t.sinks.get('b')!.fail(error);
    t.sinks.get('b')!.end(one);
    const failed = [[1, { code: 'access-denied', message: 'denied', details: { key: 'k' } }]];
    expect(await reply).toEqual({ ...empty, ended: [0], sizes: [1], failed });
    const next = t.send(1);
    t.sinks.get('c')!.fail(error);
    expect(await next).toMatchObject({ ended: [], sizes: [], failed: [[2, {}]], atMs: 0 });
    expect(t.cancelled).toEqual(['a', 'b', 'c']);
  });

  it('keeps a result that arrives between two requests', async () => {
    const t = sessions();
    await t.send(0, { ...adding('a'), waitMs: 0 });
    t.sinks.get('a')!.end(one);
    expect(await t.send(1)).toEqual({ ...empty, ended: [0], sizes: [1] });
  });

  it('fails a wait whose source throws, and cleans up after one that ends synchronously', async () => {
    const t = sessions();
    const failure = { code: 'peer-failed', message: 'a wait failed unexpectedly: TypeError: bug' };
    expect(await t.send(0, adding('throw', 3))).toMatchObject({ failed: [[0, failure]] });
    expect(t.cancelled).toEqual([3]);
  });

  it('cancels a wait that is removed, or whose id is used again', async () => {
    const t = sessions();
    await t.send(0, { ...adding('a', 'b', 'c'), waitMs: 0 });
    await t.send(1, { ...adding('new'), removed: [1, 7], waitMs: 0 });
    expect(t.cancelled).toEqual(['b', 'a']);
    t.all.endAll();
    expect(t.cancelled).toEqual(['b', 'a', 'c', 'new']);
  });

  it('starts no more waits, and reports no progress, while 1 MiB of results has not been fetched', async () => {
    const t = sessions();
    const first = await t.send(0, adding(2 ** 20 - 1, 1, 2, 3));
    expect([first.ended, first.position]).toEqual([[0, 1], undefined]);
    expect(await t.send(1, { removed: [2] })).toEqual({ ...empty, ended: [3], sizes: [3] });
  });

  it('starts at most 500 waits per request, and responds without waiting if more remain', async () => {
    const t = sessions();
    const added = (from: number) => numbers(500).map((at) => [from + at, `${from + at}`] as const);
    await t.send(0, { added: [[9_999, 2 ** 20], ...added(0).slice(1)] as WaitsRequest['added'] });
    const reply = await t.send(1, { added: added(500) as WaitsRequest['added'] });
    expect([t.sinks.size, reply.atMs, reply.position]).toEqual([501, 0, undefined]);
    await rejects(t.send(2, { removed: numbers(501) }), 'malformed-message');
  });

  it('applies a request that arrives after its successor and answers it at once, while the successor stays pending', async () => {
    const t = sessions();
    await t.send(0, { waitMs: 0 });
    const later = t.send(2);
    expect(await t.send(1, adding('a'))).toEqual({ ended: [], failed: [], sizes: [], atMs: 0 });
    await t.pass(1_000);
    expect([await later, t.sinks.size]).toEqual([{ ...empty, atMs: 1_000 }, 1]);
  });

  it('is dropped ten seconds after its last response', async () => {
    const t = sessions();
    await t.send(0, { ...adding('a'), waitMs: 0 });
    await t.pass(9_999);
    void t.send(1);
    await t.pass(10_999);
    await t.send(2, { waitMs: 0 });
    await t.pass(9_999);
    expect(t.cancelled).toEqual([]);
    await t.pass(1);
    expect(t.cancelled).toEqual(['a']);
    expect(await t.send(3)).toMatchObject({ ended: [], failed: [], isLost: true });
  });

  it('ends if its client disconnects while a request is pending, but not if it disconnects after the response', async () => {
    const [waiting, answered] = [sessions(), sessions()];
    const reply = waiting.send(0, adding('a'));
    void answered.send(0, adding('a'));
    await answered.pass(1_000);
    for (const t of [waiting, answered]) t.signal.fire(undefined);
    expect([await reply, waiting.cancelled]).toEqual([{ ...empty, isLost: true }, ['a']]);
    expect(answered.cancelled).toEqual([]);
  });
});

describe('long polls', () => {
  function polls() {
    const clock = new ManualClock(0);
    const all = new LongPolls(clock);
    const state = { isReady: false, checks: 0, ended: [] as unknown[] };
    const poll = (wakesOne = false) => ({
      channel: 'c',
      wakesOne,
      check: () => {
        state.checks++;
        return state.isReady ? one : undefined;
      },
    });
    const add = (name: string, wakesOne = false) => {
      const end = () => void state.ended.push(`${name} at ${clock.monotonicMs()}`);
      return all.add(poll(wakesOne), { end, fail: end });
    };
    return { all, state, poll, add, pass: (ms: number) => clock.advance(ms) };
  }

  it('recheck their condition at most once per event-loop turn, only when their channel is notified, and not after they end', async () => {
    const t = polls();
    t.add('a');
    t.add('b')();
    for (const channels of [['other'], ['c', 'c']]) {
      for (const channel of channels) t.all.notify(channel);
      await t.pass(0);
    }
    t.state.isReady = true;
    t.add('c');
    for (const _ of numbers(2)) {
      t.all.notify('c');
      await t.pass(0);
    }
    expect(t.state).toMatchObject({ checks: 5, ended: ['c at 0', 'a at 0'] });
  });

  it('wake one worker, and the next every 50 ms while there is work', async () => {
    const t = polls();
    for (const name of 'abc') t.add(name, true);
    t.all.notify('c');
    await t.pass(100);
    expect(t.state.checks).toBe(4);
    t.state.isReady = true;
    t.all.notify('c');
    await t.pass(1_000);
    expect(t.state.ended).toEqual(['a at 100', 'b at 150', 'c at 200']);
  });

  it('that are not multiplexed end on abort or on an error, and are not checked again', async () => {
    const t = polls();
    const signal = new CancelController();
    const waiting = t.all.wait(t.poll(), 1_000, signal);
    signal.fire(undefined);
    expect(await waiting).toBeUndefined();
    t.all.notify('c');
    await t.pass(0);
    expect(t.state.checks).toBe(1);
    const broken = { ...t.poll(), check: () => expect.unreachable('broken') };
    await expect(t.all.wait(broken, 1_000)).rejects.toThrow('broken');
  });
});
