/** The client's side of multiplexed waits, against a member whose responses the test writes. */
import { expect, it } from 'vitest';
import { CancelController } from '../../../src/base/cancel-signal.ts';
import { SeededRandom } from '../../../src/base/seeded-random.ts';
import { decodeMessage, encodeMessage } from '../../../src/primitives/native/protocol.ts';
import type { WaitsRequest, WaitsResponse } from '../../../src/primitives/native/wait-protocol.ts';
import {
  WaitMultiplexer,
  type WaitMultiplexerInit,
} from '../../../src/store/backends/calls/wait-multiplexer.ts';
import { ManualClock } from '../../../src/store/backends/memory/manual-clock.ts';
import { numbers } from '../support/rig.ts';

function multiplexer(reportsProgress = false) {
  const clock = new ManualClock(0);
  const closed = new CancelController();
  const sent: WaitsRequest[] = [];
  const calls: {
    limits: Parameters<WaitMultiplexerInit['send']>[1];
    resolve(response: Uint8Array): void;
    reject(error: unknown): void;
  }[] = [];
  const waits = new WaitMultiplexer<number>({
    clock,
    closed,
    reportsProgress,
    random: new SeededRandom(1),
    waitMs: 4_000,
    send: (request, limits) => {
      sent.push(decodeMessage<WaitsRequest>(request).header);
      return new Promise((resolve, reject) => calls.push({ limits, resolve, reject }));
    },
  });
  const ends: Record<string, unknown> = {};
  const progress: unknown[] = [];
  const pass = (ms = 0) => clock.advance(ms);
  const wait = (name: string) => {
    const signal = new CancelController();
    const note = (end: unknown) => Object.assign(ends, { [name]: end });
    waits.wait(JSON.stringify(name), signal, (at) => progress.push([name, at])).then(note, note);
    return signal;
  };
  const respond = (at: number, header: Partial<WaitsResponse<number>>, ...blobs: Uint8Array[]) => {
    const json = JSON.stringify({ ended: [], failed: [], ...header });
    calls[at]!.resolve(encodeMessage(0, json, blobs));
    return pass();
  };
  return { closed, sent, calls, ends, progress, pass, wait, respond };
}

const one = Uint8Array.of(1);

it('each long-poll request carries only the added and removed waits, with at most two in flight and none when there are no waits', async () => {
  const t = multiplexer();
  const a = t.wait('a');
  t.wait('never sent').fire('no');
  for (const name of 'bc') {
    await t.pass();
    t.wait(name);
  }
  a.fire('stop');
  await t.pass();
  expect(t.sent).toHaveLength(2);
  await t.respond(0, { ended: [1] }, one);
  await t.respond(1, { ended: [3] }, one);
  await t.respond(2, {});
  await t.respond(3, { ended: [4] }, one);
  const common = { session: expect.stringMatching(/^\w+\.\w+\.\w+$/), waitMs: 4_000, removed: [] };
  expect(t.sent).toEqual([
    { ...common, sequence: 0, added: [[1, 'a']] },
    { ...common, sequence: 1, added: [[3, 'b']] },
    { ...common, sequence: 2, added: [[4, 'c']], removed: [1] },
    { ...common, sequence: 3, added: [] },
  ]);
  expect(t.ends).toMatchObject({ a: { code: 'aborted' }, b: { result: one }, c: { result: one } });
  expect(t.calls[0]!.limits.timeoutMs).toBe(11_000);
});

it('the request that removes the last wait asks the member to respond at once instead of long-polling', async () => {
  const t = multiplexer();
  const signal = t.wait('a');
  await t.pass();
  signal.fire('stop');
  await t.pass();
  expect(t.sent[1]).toMatchObject({ waitMs: 0, added: [], removed: [1] });
});

it.each([
  [501, 0, [500, 1]],
  [5, 16_382, [5]],
  [5, 16_383, [4, 1]],
])(
  'splits %i waits of %i characters each into requests with %j waits',
  async (count, length, sizes) => {
    const t = multiplexer();
    const signals = numbers(count).map(() => t.wait('x'.repeat(length)));
    await t.pass();
    expect(t.sent.map(({ added }) => added.length)).toEqual(sizes);
    for (const signal of signals) signal.fire('stop');
    await t.respond(0, {});
    expect(t.sent.at(-1)!.removed).toHaveLength(Math.min(count, 500));
  },
);

it.each([false, true])(
  "a response's progress position applies only to waits that the member knew of when it responded (progress callbacks: %s)",
  async (reports) => {
    const t = multiplexer(reports);
    for (const name of 'ab') {
      t.wait(name);
      await t.pass();
    }
    await t.respond(0, { position: 10 });
    t.wait('c');
    await t.pass();
    // Respond out of order: request 1 is still in flight, and may have results before position 30.
    await t.respond(2, { position: 30 });
    const error = { code: 'access-denied', message: 'denied' } as const;
    await t.respond(1, { ended: [1], failed: [[2, error]] }, new Uint8Array());
    const { session } = t.sent[0]!;
    expect(t.ends).toEqual({
      a: { session, position: 10 },
      b: { session, error: expect.any(Error) },
    });
    expect(t.progress).toEqual(reports ? numbers(2).map(() => ['a', 10]) : []);
  },
);

it('replaces a lost long-poll session without delay, but backs off if it is lost again before a success', async () => {
  const t = multiplexer();
  const isReplacedAtOnce = async (lose: () => unknown) => {
    await lose();
    const before = t.sent.length;
    t.wait('a');
    await t.pass();
    const isAtOnce = t.sent.length > before;
    await t.pass(5_000);
    expect(t.sent.slice(before)).toMatchObject([{ sequence: 0 }]);
    return isAtOnce;
  };
  const respond = (header: Partial<WaitsResponse<number>>) => t.respond(t.sent.length - 1, header);
  const lose = () => respond({ isLost: true, position: 7 });
  t.wait('a');
  await t.pass();
  expect(await isReplacedAtOnce(lose)).toBe(true);
  expect(t.ends.a).toEqual({ session: t.sent[0]!.session, position: 7, isLost: true });
  await respond({ failed: [[99, { code: 'no-leader', message: '' }]] });
  expect(await isReplacedAtOnce(lose)).toBe(false);
  await respond({});
  expect(await isReplacedAtOnce(lose)).toBe(true);
  await respond({});
  const error = new Error('reset');
  expect(await isReplacedAtOnce(() => t.calls.at(-1)!.reject(error))).toBe(false);
  expect(t.ends.a).toMatchObject({ isLost: true, error });
});

it.each(['resolve', 'reject'] as const)(
  'ignores a request that completes late (%s) after its long-poll session was lost and replaced',
  async (late) => {
    const t = multiplexer();
    for (const name of 'ab') {
      t.wait(name);
      await t.pass();
    }
    await t.respond(0, { isLost: true });
    t.wait('c');
    await t.pass();
    if (late === 'resolve') await t.respond(1, { isLost: true });
    else t.calls[1]!.reject(new Error('aborted'));
    await t.pass();
    await t.respond(2, {});
    expect(t.sent[3]).toMatchObject({ session: t.sent[2]!.session, sequence: 1 });
    expect(t.calls.map(({ limits }) => limits.signal?.aborted)).toEqual([true, true, false, false]);
  },
);

it('aborts its request and rejects its waits when the store closes', async () => {
  const t = multiplexer();
  t.wait('a');
  await t.pass();
  t.closed.fire(undefined);
  await t.pass();
  expect([t.sent.length, t.calls[0]!.limits.signal?.aborted]).toEqual([1, true]);
  expect(t.ends.a).toMatchObject({ code: 'closing' });
});
