/** A machine's plain values carry over to a new version, as its collections do. */
import { describe, expect, test } from 'vitest';
import { cell, machine, map } from '../../src/index.ts';
import { encodeEntry } from '../../src/machine/command-wire.ts';
import { Driven } from './manual-driver.ts';

const activate = (version: number) => encodeEntry({ type: 'activate', version, keepsPlain: true });
const activateAsFirstReleased = (version: number) => encodeEntry({ type: 'activate', version });

const first = machine({
  state: { seatsLeft: 2, guests: ['host'], orders: map<string, number>(), open: cell(true) },
  commands: {
    buy(state, name: string) {
      if (state.seatsLeft === 0) throw new Error('sold out');
      state.seatsLeft -= 1;
      state.guests.push(name);
      state.orders.set(name, 1);
      return state.seatsLeft;
    },
  },
  queries: { left: ({ seatsLeft }) => seatsLeft },
});

const second = machine({
  version: 2,
  from: first,
  state: { ...first.state, price: 10 },
  commands: {
    buy(state, name: string) {
      if (state.seatsLeft === 0) throw new Error('sold out');
      state.seatsLeft -= 1;
      state.guests.push(name);
      state.orders.set(name, state.price);
      return state.seatsLeft;
    },
  },
  queries: {
    left: ({ seatsLeft }) => seatsLeft,
    guests: ({ guests }) => guests.join(),
    price: ({ price }) => price,
  },
});

describe('a newly activated state machine version', () => {
  test('keeps the non-collection state of the previous version', () => {
    const driven = new Driven(second);
    driven.run('buy', 'Ada');
    driven.run('buy', 'Bob');
    expect(driven.apply(activate(2))).toEqual({ ok: true, value: 2 });
    expect(driven.ask('left')).toBe(0);
    expect(driven.ask('guests')).toBe('host,Ada,Bob');
    expect(driven.ask('price')).toBe(10);
    expect(driven.outcome('buy', 'Eve')).toMatchObject({ ok: false });
    const again = new Driven(second).restore(driven.snapshot());
    expect(again.ask('guests')).toBe('host,Ada,Bob');
    expect(again.machine.hash()).toBe(driven.machine.hash());
  });

  test('resets non-collection state to its initial values when Quorate 0.1 wrote the log entry that activates it', () => {
    const driven = new Driven(second);
    driven.run('buy', 'Ada');
    driven.run('buy', 'Bob');
    driven.apply(activateAsFirstReleased(2));
    expect(driven.ask('left')).toBe(2);
    expect(driven.ask('guests')).toBe('host');
  });

  test('passes non-collection state to the migration of each intermediate version', () => {
    const third = machine({
      version: 3,
      from: machine({
        version: 2,
        from: first,
        retired: ['orders', 'open'],
        state: { seatsLeft: 0, guests: [] as string[] },
        migrate(_before, state) {
          state.seatsLeft += 100;
          state.guests.push('of two');
        },
        commands: { buy: () => 'later' },
      }),
      state: { seatsLeft: 0, guests: cell('another kind'), count: 0 },
      migrate(before, state) {
        state.seatsLeft *= 2;
        state.count = before.guests.length;
      },
      commands: { buy: () => 'later' },
      queries: { all: ({ seatsLeft, guests, count }) => [seatsLeft, guests.value, count] },
    });
    const driven = new Driven(third);
    driven.run('buy', 'Ada');
    driven.apply(activate(3));
    expect(driven.ask('all')).toEqual([202, 'another kind', 3]);
  });

  test('leaves the state unchanged if its migration fails', () => {
    const failing = machine({
      version: 2,
      from: first,
      state: first.state,
      migrate(before, state) {
        state.guests.push('half done');
        before.guests.push('half done');
        throw new Error('not like this');
      },
      commands: { buy: () => 'later' },
    });
    const driven = new Driven(failing);
    driven.run('buy', 'Ada');
    const hash = driven.machine.hash();
    expect(driven.apply(activate(2))).toMatchObject({ ok: false });
    expect(driven.machine.hash()).toBe(hash);
    expect(driven.run('buy', 'Bob')).toBe(0);
  });
});
