/** A typed machine in isolation: commands, rollback, snapshots, hashes and changes. */
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { type Change, machine, map, Refusal } from '../../src/index.ts';
import { counters, everything } from './counters.ts';
import { chunksOf, Driven } from './manual-driver.ts';

describe('commands', () => {
  test('change the state and return a result', () => {
    const driven = new Driven(counters);
    expect(driven.run('inc', { key: 1n, by: 5n })).toBe(5n);
    expect(driven.run('inc', { key: 1n, by: 2n })).toBe(7n);
    expect(driven.ask('get', 1n)).toBe(7n);
    expect(driven.ask('get', 2n)).toBeUndefined();
  });

  test('leave the state unchanged and return their own error code when they throw a Refusal', () => {
    const driven = new Driven(everything);
    for (const name of ['a', 'b', 'c']) driven.run('add', name);
    const before = { hash: driven.machine.hash(), snapshot: driven.snapshot() };
    const outcome = driven.outcome('addAndFail', 'd');
    expect(outcome.ok).toBe(false);
    const error = outcome.ok ? undefined : outcome.error;
    expect(error).toBeInstanceOf(Refusal);
    expect(error).toMatchObject({
      code: 'not-today',
      message: 'd must wait',
      details: { until: 7n },
    });
    const encoded = driven.machine.encodeOutcome(outcome);
    expect(driven.machine.decodeOutcome(encoded)).toEqual(outcome);
    expect(driven.machine.hash()).toBe(before.hash);
    driven.index--;
    // Only the last index has changed.
    expect(driven.snapshot().slice(1)).toEqual(before.snapshot.slice(1));
    expect(driven.ask('names')).toEqual(['a', 'b', 'c']);
    expect(driven.ask('queue')).toEqual([1n, 2n, 3n]);
    expect(driven.ask('last')).toBe('c');
    expect(driven.ask('count')).toBe(3);
  });

  test('fail with command-failed when they throw a value that is not an Error', () => {
    const driven = new Driven(everything);
    const codes = [{ code: 'x' }, 'words', 7n].map((what) => driven.outcome('throwing', what));
    for (const outcome of codes) {
      expect(outcome).toMatchObject({ ok: false, error: { code: 'command-failed' } });
    }
  });

  test('fail and change nothing when they are async functions', () => {
    const waiting = machine({
      state: { values: map<string, number>() },
      commands: {
        async wait({ values }) {
          values.set('a', 1);
          await Promise.reject(new Error('nobody hears this'));
        },
      },
      queries: { size: ({ values }) => values.size },
    });
    const driven = new Driven(waiting);
    expect(driven.outcome('wait')).toMatchObject({ error: { message: 'a command cannot wait' } });
    expect(driven.ask('size')).toBe(0);
  });

  test('are rejected when the name is unknown, the log entry is malformed, or the state would exceed a size limit', () => {
    const driven = new Driven(everything);
    expect(() => driven.machine.encode('nothing', 1)).toThrow('no command nothing');
    expect(driven.apply(Uint8Array.of(9, 9))).toMatchObject({
      ok: false,
      error: { code: 'malformed-message' },
    });
    for (const name of 'abcde') driven.run('add', name);
    expect(driven.outcome('add', 'f')).toMatchObject({ error: { code: 'over-quota' } });
    expect(driven.ask('count')).toBe(5);
    expect(driven.outcome('grow', 10_000)).toMatchObject({
      error: { code: 'plain-state-too-large' },
    });
    expect(driven.ask('settings')).toMatchObject({ colours: ['red'] });
  });

  test('cannot change a collection by mutating a value that they read from it', () => {
    const driven = new Driven(everything);
    driven.run('add', 'a');
    const { hash } = { hash: driven.machine.hash() };
    // Mutating a value that was read has no effect: it is a copy if it contains a date, else
    // frozen.
    expect(driven.outcome('careless', 'a')).toMatchObject({ ok: true });
    expect(driven.ask('of', 'a')).toMatchObject({ tags: ['a'] });
    const given = driven.ask('of', 'a') as { since: Date };
    given.since.setTime(0);
    const settings = driven.ask('settings') as { colours: string[] };
    settings.colours.push('blue');
    expect(driven.ask('of', 'a')).toMatchObject({ since: new Date(1_700_000_000_001) });
    expect(driven.ask('settings')).toMatchObject({ colours: ['red'] });
    expect(driven.machine.hash()).toBe(hash);

    const frozen = machine({
      state: { lists: map<string, number[]>() },
      commands: {
        begin: ({ lists }, numbers: number[]) => void lists.set('a', numbers),
        careless: ({ lists }) => lists.get('a')?.push(7),
      },
    });
    const other = new Driven(frozen);
    other.run('begin', [1]);
    expect(other.outcome('careless')).toMatchObject({ error: { code: 'command-failed' } });
  });

  test('have their input checked by a schema before they are proposed', async () => {
    const driven = new Driven(everything);
    expect(driven.run('checked', { name: ' Ada ' })).toBe('Ada is 7');
    expect(() => driven.machine.encode('checked', { name: ' ' })).toThrow(
      expect.objectContaining({
        code: 'invalid-input',
        details: { issues: [expect.objectContaining({ path: ['name'] })] },
      }),
    );
  });

  test('get the same time, random numbers and ids on every replica', () => {
    const [one, other] = [new Driven(everything), new Driven(everything)];
    const drawn = one.run('ids', 3) as { ids: string[]; dice: number[] };
    expect(other.run('ids', 3)).toEqual(drawn);
    const next = one.run('ids', 3) as typeof drawn;
    expect(new Set([...drawn.ids, ...next.ids]).size).toBe(6);
    expect([...drawn.ids, ...next.ids].toSorted()).toEqual([...drawn.ids, ...next.ids]);
    expect(next.dice).not.toEqual(drawn.dice);
    for (const id of drawn.ids) expect(id).toMatch(/^[0-9A-HJKMNP-TV-Z]{26}$/);
  });
});

test('a command gets the same ids, random numbers and time when it destructures its context argument', () => {
  const drawing = machine({
    state: {},
    commands: {
      whole: (_state, _input: undefined, context) => ({
        ids: [context.id(), context.id()],
        dice: [context.random.below(6), context.random.fraction(), context.random.uint32()],
        at: [context.time, context.timeMs, context.index, context.term],
      }),
      apart(_state, _input: undefined, { id, random, time, timeMs, index, term }) {
        const { below, fraction, uint32 } = random;
        return {
          ids: [id(), id()],
          dice: [below(6), fraction(), uint32()],
          at: [time, timeMs, index, term],
        };
      },
    },
  });
  const drawn = new Driven(drawing).run('apart');
  expect(drawn).toEqual(new Driven(drawing).run('whole'));
  // Every release must generate these same values, because logs are replayed.
  expect(drawn).toMatchObject({
    ids: ['01HF7YAT010000000000100000', '01HF7YAT010000000000100001'],
    dice: [4, 0.3118657457288885, 2808033020],
  });
});

test('a query throws read-only when it tries to change the state', () => {
  const driven = new Driven(everything);
  expect(() => driven.ask('sneaky')).toThrow(expect.objectContaining({ code: 'read-only' }));
  driven.run('add', 'a');
  expect(driven.ask('between', { from: 1, to: 2 })).toEqual(['a']);
  expect(driven.ask('between', { from: 2, to: 9 })).toEqual([]);
});

describe('snapshots', () => {
  test('restore the same state wherever their bytes are split into chunks', () => {
    const driven = new Driven(everything);
    for (const name of ['a', 'b', 'c']) driven.run('add', name);
    driven.run('take');
    const chunks = driven.snapshot();
    const bytes = Uint8Array.from(chunks.flatMap((chunk) => [...chunk]));
    for (const size of [1, 7, bytes.length]) {
      const cut = [];
      for (let at = 0; at < bytes.length; at += size) cut.push(bytes.slice(at, at + size));
      const restored = new Driven(everything).restore(cut);
      expect(restored.machine.hash()).toBe(driven.machine.hash());
      expect(restored.ask('queue')).toEqual([2n, 3n]);
      expect(restored.ask('settings')).toEqual(driven.ask('settings'));
      expect(restored.run('add', 'd')).toBe(4);
    }
  });

  test('contain the state from when they began, even if commands run while they are being read', () => {
    const driven = new Driven(counters);
    for (let key = 0n; key < 20_000n; key++) driven.run('inc', { key, by: 1n });
    const hash = driven.machine.hash();
    const walk = driven.machine.snapshot();
    const first = walk.next().value as Uint8Array;
    for (let key = 0n; key < 20_000n; key += 3n) driven.run('inc', { key, by: 1n });
    const restored = new Driven(counters).restore([first, ...chunksOf(walk)]);
    expect(restored.machine.hash()).toBe(hash);
    expect(restored.ask('get', 9n)).toBe(1n);
    expect(driven.ask('get', 9n)).toBe(2n);
  });

  test('are rejected if corrupt or truncated', () => {
    const driven = new Driven(counters);
    driven.run('inc', { key: 1n, by: 1n });
    const chunks = driven.snapshot();
    expect(() => new Driven(counters).restore(chunks.slice(0, -1))).toThrow('is truncated');
    const bytes = chunks.map((chunk) => chunk.slice());
    const [, entries] = bytes;
    entries![entries!.length - 1]! ^= 1;
    expect(() => new Driven(counters).restore(bytes)).toThrow();
    expect(() => new Driven(everything).restore(chunks)).toThrow(
      'the stored state has values: map',
    );
  });
});

test('replicas with the same state have the same hash, and different states differ', async () => {
  const name = fc.constantFrom('a', 'b', 'c', 'd', 'e', 'f');
  const step = fc.tuple(fc.constantFrom('add', 'addAndFail', 'take', 'snapshot'), name);
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 40 }), (steps) => {
      const one = new Driven(everything);
      let other = new Driven(everything);
      for (const [what, input] of steps) {
        if (what === 'snapshot') other = new Driven(everything).restore(other.snapshot());
        else expect(one.outcome(what, input)).toEqual(other.outcome(what, input));
        expect(other.machine.hash()).toBe(one.machine.hash());
      }
      expect(other.snapshot()).toEqual(one.snapshot());
      const { hash } = { hash: one.machine.hash() };
      one.run('take');
      one.outcome('add', 'z');
      if (one.ask('last') === 'z') expect(one.machine.hash()).not.toBe(hash);
    }),
    { numRuns: 60 },
  );
});

describe("the state changes in a machine's history", () => {
  test('are grouped by the log index of their command, and list each changed key once', () => {
    const driven = new Driven(everything);
    driven.run('add', 'a');
    driven.outcome('addAndFail', 'b');
    driven.run('take');
    const first = driven.machine.history.after(0)!;
    expect(first).toMatchObject({ index: 1, command: 'add' });
    const parts = first.changes.map(({ part, removed }: Change) => `${part} ${removed}`);
    expect(parts.toSorted()).toEqual(
      ['byName', 'byTime', 'count', 'last', 'names', 'queue', 'settings'].map((p) => `${p} false`),
    );
    expect(driven.machine.history.after(1)).toMatchObject({
      index: 3,
      changes: [{ part: 'queue', key: 0, removed: true }],
    });
    expect(driven.machine.history.after(3)).toBeUndefined();
  });

  test('are copies, so a reader that mutates a Uint8Array key or value does not affect the state', () => {
    const blobs = machine({
      state: { values: map<Uint8Array, Uint8Array>() },
      commands: { put: ({ values }, key: Uint8Array) => void values.set(key, key) },
      queries: { has: ({ values }, key: Uint8Array) => values.has(key) },
    });
    const driven = new Driven(blobs);
    driven.run('put', Uint8Array.of(7));
    const told = () => driven.machine.history.after(0)!.changes[0] as Change;
    for (const bytes of [told().key, told().value]) (bytes as Uint8Array).fill(0);
    expect(told()).toMatchObject({ key: Uint8Array.of(7), value: Uint8Array.of(7) });
    expect(driven.ask('has', Uint8Array.of(7))).toBe(true);
  });

  test('cannot be read (changes-compacted) once they are no longer retained', () => {
    const small = machine({
      state: { values: map<number, number>() },
      commands: { put: ({ values }, key: number) => void values.set(key, key) },
      changesKeptMax: 3,
    });
    const driven = new Driven(small);
    for (let i = 1; i <= 10; i++) driven.run('put', i);
    expect(driven.machine.history.after(7)).toMatchObject({ index: 8 });
    expect(() => driven.machine.history.after(6)).toThrow(
      expect.objectContaining({ code: 'changes-compacted' }),
    );
    const restored = new Driven(small).restore(driven.snapshot());
    expect(() => restored.machine.history.after(9)).toThrow('after index 10');
    expect(restored.machine.history.after(10)).toBeUndefined();
  });

  test('cannot be read (changes-compacted) when changesKeptMax is 0', () => {
    const silent = machine({
      state: { values: map<number, number>() },
      commands: { put: ({ values }, key: number) => void values.set(key, key) },
      changesKeptMax: 0,
    });
    const driven = new Driven(silent);
    expect(driven.machine.history.after(0)).toBeUndefined();
    driven.run('put', 1);
    expect(() => driven.machine.history.after(0)).toThrow(
      expect.objectContaining({ code: 'changes-compacted' }),
    );
    expect(driven.machine.history.after(1)).toBeUndefined();
  });
});
