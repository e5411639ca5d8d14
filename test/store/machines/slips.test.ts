/** Mistakes that a machine rejects. */
import * as fc from 'fast-check';
import * as v from 'valibot';
import { describe, expect, it } from 'vitest';
import { compareKeys, type Key } from '../../../src/machine/key.ts';
import type { StateOf } from '../../../src/machine/shape.ts';
import { cell, list, machine, orderedMap, Refusal } from '../../../src/store.ts';
import { numbers, rejects, rig } from '../support/rig.ts';

const shape = { entries: orderedMap<Key, unknown>(), log: list(), one: cell<unknown>(0) };
type State = StateOf<typeof shape>;

async function open() {
  const t = rig();
  let generated = 0;
  const definition = machine({
    state: shape,
    inputs: {
      stamp: v.object({ user: v.string(), id: v.optional(v.number(), () => ++generated) }),
    },
    commands: {
      echo: (_, input: unknown) => input,
      stamp: (_, input) => input,
      run: (state, at: number) => scripts[at]!(state),
    },
    queries: {
      range: ({ entries }, options: unknown) =>
        [...entries.range(options as never)].map(([key]) => key),
    },
  });
  const scripts: ((state: State) => unknown)[] = [];
  const shop = await t.store.machine('shop', definition);
  return {
    ...t,
    ...shop,
    definition,
    run: (script: (state: State) => unknown) => shop.commands.run(scripts.push(script) - 1),
  };
}

describe('an idempotency key', () => {
  const options = { idempotencyKey: 'order-1' };

  it('with another input is rejected, in the same commit and after a load', async () => {
    const t = await open();
    const [first, second] = [t.commands.echo('ada', options), t.commands.echo('bob', options)];
    const neighbour = t.commands.echo('bob', { idempotencyKey: 'order-2' });
    await rejects(second, 'invalid-input', 'reused');
    expect([await first, await neighbour]).toEqual(['ada', 'bob']);
    const { commands } = await t.other.machine('shop', t.definition);
    await rejects(commands.echo('bob', options), 'invalid-input', 'reused');
    expect(await commands.echo('ada', options)).toBe('ada');
  });

  it('tells empty containers apart', async () => {
    const { commands } = await open();
    await commands.echo({ items: [] }, options);
    for (const items of [{}, new Map(), new Set()])
      await rejects(commands.echo({ items }, options), 'invalid-input');
  });

  it('recognizes reordered properties, and an input before or after its schema', async () => {
    const { commands } = await open();
    await commands.echo({ a: [1, 2], b: new Set('xy') }, options);
    await commands.echo({ b: new Set('yx'), c: undefined, a: [1, 2] }, options);
    await rejects(commands.echo({ a: [2, 1], b: new Set('xy') }, options), 'invalid-input');
    expect(await commands.stamp({ user: 'ada' }, options)).toEqual({ user: 'ada', id: 1 });
    expect(await commands.stamp({ user: 'ada' }, options)).toEqual({ user: 'ada', id: 1 });
    await commands.stamp({ user: 'ada', id: 1, sentAt: 5 } as never, options);
    await rejects(commands.stamp({ user: 'bob' }, options), 'invalid-input');
  });
});

describe('a change after set()', () => {
  const stores = {
    map: (state: State, value: object) => state.entries.set('a', value),
    list: (state: State, value: object) => state.log.push(value),
    cell: (state: State, value: object) => (state.one.value = value),
  };

  it.each(Object.entries(stores))('is rejected for a %s', async (_, store) => {
    const slip = (state: State) => {
      const value = { inner: { cents: 0 } };
      store(state, value);
      value.inner.cents++;
    };
    const t = await open();
    await rejects(t.run(slip), 'read-only', 'after storing it');
    expect(
      await t.run(({ entries, log, one }) => entries.size + log.length + Number(one.value)),
    ).toBe(0);
  });

  it('is accepted if the object is set again, or its entry is replaced or deleted', async () => {
    const t = await open();
    await t.run(({ entries }) => {
      const [scratch, replaced, deleted] = [{ n: 0 }, { n: 0 }, { n: 0 }];
      for (; scratch.n < 3;) entries.set(++scratch.n, scratch);
      entries.set('a', replaced).set('a', null).set('b', deleted).delete('b');
      replaced.n = deleted.n = 1;
    });
    expect(await t.run(({ entries }) => entries.get(2))).toEqual({ n: 2 });
  });

  it('is found if it begins late', async () => {
    const t = await open();
    const change = (by: number) => (state: State) => {
      const value = { n: 0 };
      state.entries.set('a', value);
      value.n += by;
    };
    await Promise.all(numbers(100).map(() => t.run(change(0))));
    await rejects(t.run(change(1)), 'read-only');
  });
});

describe('range()', () => {
  it.each([{ prefx: 'a' }, { prefix: 7 }, 'a'])('notices the options %o', async (options) => {
    const t = await open();
    await rejects(t.queries.range(options), 'invalid-config', 'entries');
    const caught = t.run(({ entries }) => {
      try {
        entries.range(options as never).next();
      } catch {}
    });
    await rejects(caught, 'invalid-config');
  });

  it('selects the keys with a prefix, within the other options', async () => {
    const t = await open();
    const text = fc.string({ unit: fc.constantFrom('a', 'b', '\0', '\uffff'), maxLength: 2 });
    const deepest = numbers(7).reduce<Key>((inner) => [inner], 'a');
    const part = fc.oneof(fc.constantFrom<Key>('a', 'aa', 1, ['a'], deepest));
    const prefix = fc.oneof(text, fc.array(part, { maxLength: 2 }));
    const key = fc.oneof(prefix, fc.constantFrom<Key>(1, true, new Uint8Array(0)));
    const sampled = await fc.sample(key, { numRuns: 500, seed: 1 });
    await t.run(({ entries }) => {
      for (const each of sampled) entries.set(each, null);
    });
    const keys = await t.queries.range({});
    const startsWith = (each: Key, start: string | Key[]) =>
      typeof start === 'string'
        ? typeof each === 'string' && each.startsWith(start)
        : Array.isArray(each) && compareKeys(each.slice(0, start.length), start) === 0;
    const ranges = fc.record(
      { prefix, from: key, to: key, reverse: fc.boolean(), limit: fc.nat(9) },
      { requiredKeys: ['prefix'] },
    );
    for (const range of await fc.sample(ranges, { numRuns: 300, seed: 1 })) {
      const found = keys.filter(
        (each) =>
          startsWith(each, range.prefix!) &&
          (range.from === undefined || compareKeys(each, range.from) >= 0) &&
          (range.to === undefined || compareKeys(each, range.to) < 0),
      );
      const expected = (range.reverse ? found.reverse() : found).slice(0, range.limit);
      expect(await t.queries.range(range)).toEqual(expected);
    }
  });
});

describe('a bug in a command', () => {
  const bug = (state: State) => (state.entries.get('missing') as { cents: number }).cents;

  it('is logged once with its stack, and is no Refusal', async () => {
    const t = await open();
    for (const _ of numbers(2)) {
      await expect(t.run(bug)).rejects.toBeInstanceOf(TypeError);
    }
    const err = expect.objectContaining({ stack: expect.stringContaining('slips.test') });
    expect(t.logged()).toEqual([{ err, machine: 'shop', command: 'run' }]);
  });

  it('is no Refusal if it throws text or is asynchronous', async () => {
    const t = await open();
    const raise = (error: unknown) => () => {
      throw error;
    };
    await expect(t.run(raise(new Refusal('taken', 'no')))).rejects.toBeInstanceOf(Refusal);
    expect(t.logged()).toEqual([]);
    for (const script of [raise('text'), async () => {}]) {
      const error = await t.run(script).catch((thrown) => thrown);
      expect([error instanceof Error, error instanceof Refusal]).toEqual([true, false]);
    }
  });
});
