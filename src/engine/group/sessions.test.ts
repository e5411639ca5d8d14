import { describe, expect, it } from 'vitest';
import { ByteReader } from '../../base/binary.ts';
import { noGuards } from './envelope.ts';
import type { Machine } from './machine.ts';
import { decodeOutcome, encodeOutcome } from './outcome-codec.ts';
import { type SessionLimits, Sessions } from './sessions.ts';
import { decodeKeptState, encodeKeptState, GroupState } from './state.ts';

const limits: SessionLimits = {
  sessionsMax: 3,
  bytesMax: 10_000,
  answersPerSessionMax: 4,
  answerBytesMax: 100,
  forgottenMax: 2,
};

const answer = (n: number): Uint8Array => Uint8Array.of(n);

function encoded(sessions: Sessions): Uint8Array {
  const parts = sessions.encode();
  const bytes: number[] = [];
  for (let part = parts.next(); part.done !== true; part = parts.next()) bytes.push(...part.value);
  return Uint8Array.from(bytes);
}

describe('client sessions for deduplication', () => {
  it('return the cached result for a retry, and recognize a new command', () => {
    const sessions = new Sessions(limits);
    const first = { client: 'a', sequence: 1 };
    expect(sessions.lookUp(first)).toEqual({ type: 'new' });
    sessions.keep(first, answer(7));
    expect(sessions.lookUp(first)).toEqual({ type: 'answered', answer: answer(7) });
    expect(sessions.lookUp({ client: 'a', sequence: 3 })).toEqual({ type: 'new' });
    expect(sessions.lookUp({ client: 'a', sequence: 2 })).toEqual({ type: 'new' });
  });

  it('report an evicted command as expired, never as new', () => {
    const sessions = new Sessions(limits);
    for (let n = 1; n <= 6; n++) sessions.keep({ client: 'a', sequence: n }, answer(n));
    expect(sessions.lookUp({ client: 'a', sequence: 2 })).toEqual({ type: 'expired' });
    expect(sessions.lookUp({ client: 'a', sequence: 3 }).type).toBe('answered');
    for (const client of ['b', 'c', 'd']) sessions.keep({ client, sequence: 1 }, answer(1));
    expect(sessions.size).toBe(3);
    expect(sessions.lookUp({ client: 'a', sequence: 1 })).toEqual({ type: 'expired' });
    expect(sessions.lookUp({ client: 'a', sequence: 7 })).toEqual({ type: 'expired' });
  });

  it("report the session as expired when an unknown client's first sequence number is not 1", () => {
    expect(new Sessions(limits).lookUp({ client: 'a', sequence: 2 })).toEqual({ type: 'expired' });
  });

  it('evict the least recently used session, counting a retry as use', () => {
    const sessions = new Sessions(limits);
    for (const client of ['a', 'b', 'c']) sessions.keep({ client, sequence: 1 }, answer(1));
    sessions.lookUp({ client: 'a', sequence: 1 });
    sessions.keep({ client: 'd', sequence: 1 }, answer(1));
    expect(sessions.lookUp({ client: 'a', sequence: 1 }).type).toBe('answered');
    expect(sessions.lookUp({ client: 'b', sequence: 1 }).type).toBe('expired');
  });

  it('stay within the byte limit', () => {
    const sessions = new Sessions({ ...limits, sessionsMax: 1000 });
    for (let n = 0; n < 500; n++) sessions.keep({ client: `c${n}`, sequence: 1 }, answer(1));
    expect(sessions.bytes).toBeLessThanOrEqual(limits.bytesMax);
    expect(sessions.size).toBeGreaterThan(10);
  });

  it('are encoded as they were when encode() was called, and decode to an identical session table', () => {
    const sessions = new Sessions(limits);
    for (const client of ['a', 'b', 'c', 'd', 'e'])
      sessions.keep({ client, sequence: 1 }, answer(9));
    const bytes = encoded(sessions);
    const later = sessions.encode();
    sessions.keep({ client: 'f', sequence: 1 }, answer(1));
    const copy = new Sessions(limits);
    copy.decode(new ByteReader(bytes));
    expect(encoded(copy)).toEqual(bytes);
    expect(copy.lookUp({ client: 'a', sequence: 1 }).type).toBe('expired');
    const parts: number[] = [];
    for (let part = later.next(); part.done !== true; part = later.next()) {
      parts.push(...part.value);
    }
    expect(Uint8Array.from(parts)).toEqual(bytes);
  });
});

/** A machine that counts the commands it applies. */
function counter(): Machine & { count: number; times: number[] } {
  return {
    count: 0,
    times: [],
    apply(_command, { timeMs }) {
      this.count++;
      this.times.push(timeMs);
      return { ok: true, value: this.count };
    },
    snapshot: () => [].values(),
    restore: () => ({ chunk: () => {}, finish: () => {} }),
  };
}

const command = { kind: 'command', origin: 1, sequence: 1, timeMs: 5, guards: noGuards } as const;
const body = Uint8Array.of(1);

describe('the term and session checks on applied commands', () => {
  it('apply a command only once per session and sequence number', () => {
    const [machine, state] = [counter(), new GroupState()];
    const guards = { requiredTerm: 0, session: { client: 'a', sequence: 1 } };
    const first = state.apply(machine, { ...command, guards, body }, 2, 1);
    expect(state.apply(machine, { ...command, guards, body }, 3, 2)).toEqual(first);
    expect(machine.count).toBe(1);
  });

  it('reject a command with a stale term, and allow a retry with the same sequence', () => {
    const [machine, state] = [counter(), new GroupState()];
    const session = { client: 'a', sequence: 1 };
    const stale = state.apply(
      machine,
      { ...command, guards: { requiredTerm: 3, session }, body },
      2,
      4,
    );
    expect(stale).toMatchObject({ ok: false, error: { code: 'stale-term' } });
    expect(machine.count).toBe(0);
    const guards = { requiredTerm: 4, session };
    expect(state.apply(machine, { ...command, guards, body }, 3, 4)).toMatchObject({ ok: true });
  });

  it('give the state machine a timestamp that never decreases', () => {
    const [machine, state] = [counter(), new GroupState()];
    for (const [i, timeMs] of [5, 9, 7, 12].entries()) {
      state.apply(machine, { ...command, timeMs, body }, i + 1, 1);
    }
    expect(machine.times).toEqual([5, 9, 9, 12]);
  });

  it('still deduplicate after their state is encoded and decoded with the configuration', () => {
    const [machine, state] = [counter(), new GroupState()];
    const guards = { requiredTerm: 0, session: { client: 'a', sequence: 1 } };
    state.apply(machine, { ...command, guards, body }, 2, 1);
    const configuration = {
      voters: [1, 2],
      votersOutgoing: [3],
      learners: [],
      learnersNext: [],
      autoLeave: true,
    };
    const copy = new GroupState();
    const kept = encodeKeptState(3, configuration, state);
    expect(() => decodeKeptState(4, kept, copy)).toThrow('deleted group');
    expect(decodeKeptState(3, kept, copy)).toEqual(configuration);
    expect(copy.timeMs).toBe(5);
    copy.apply(machine, { ...command, guards, body }, 3, 1);
    expect(machine.count).toBe(1);
  });
});

describe('the result codec', () => {
  it('round-trips every supported type', () => {
    const value = [
      undefined,
      null,
      true,
      -0.5,
      2n ** 70n,
      -1n,
      'é',
      Uint8Array.of(1),
      { a: { b: [] } },
    ];
    const outcome = { ok: true, value } as const;
    expect(decodeOutcome(encodeOutcome(outcome))).toEqual(outcome);
  });

  it('rejects values that would not round-trip', () => {
    for (const value of [() => 1, Symbol('a'), new Date(), new Map()]) {
      expect(() => encodeOutcome({ ok: true, value })).toThrow('cannot serialize');
    }
  });
});
