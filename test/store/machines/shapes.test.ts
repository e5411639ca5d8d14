/** Releases that declare different fields and properties share one machine. */
import { describe, expect, it } from 'vitest';
import { cell, machine, map } from '../../../src/store.ts';
import { rejects, rig } from '../support/rig.ts';

function releases() {
  const t = rig();
  const run = (state: unknown, code: string) => new Function('state', code)(state);
  const open = async (state: Record<string, unknown>, retired: string[] = []) => {
    const definition = machine({ state, retired, commands: { run }, queries: { run } });
    const { commands, queries } = await t.store.machine('m', definition);
    return { command: commands.run, query: queries.run };
  };
  return { ...t, open };
}

describe('a renamed field', () => {
  const [seats, bookings, notes] = [map(), map(), map()];

  it('does not open, however often that is tried, but a rollback does', async () => {
    const { open } = releases();
    await (await open({ seats })).command('state.seats.set(7, "ada")');
    await (await open({ seats, notes })).command('state.notes.set(7, "aisle")');
    expect(await (await open({ seats })).query('return state.seats.size')).toBe(1);
    for (const state of [
      { bookings, notes },
      { bookings, notes, count: 0 },
    ])
      await rejects(open(state), 'wrong-machine', 'seats', 'bookings', 'retired');
    await open({ bookings, notes }, ['seats']);
    await open({ bookings, notes });
    expect(await (await open({ seats, notes })).query('return state.seats.size')).toBe(1);
  });

  it('fails once older code fills the field that was empty at its open', async () => {
    const { open } = releases();
    const old = await open({ seats, notes, count: 0 });
    const renamed = await open({ bookings, notes, count: 0 });
    await old.command('state.seats.set(7, "ada")');
    await rejects(renamed.command('state.bookings.set(7, "bob")'), 'wrong-machine');
    await rejects(renamed.query('return state.bookings.has(7)'), 'wrong-machine');
    await renamed.command('state.count++');
    await rejects(open({ bookings, notes, count: 0 }), 'wrong-machine');
    await open({ seats, bookings, notes, count: 0 });
    await open({ bookings, notes, count: 0 });
  });

  it('is noticed after a deletion, which forgets the earlier fields', async () => {
    const { open, store } = releases();
    const old = await open({ seats });
    await old.command('state.seats.set(7, "ada")');
    await store.deleteMachine('m');
    await (await open({ bookings })).command('state.bookings.set(7, "bob")');
    await rejects(old.command('state.seats.set(7, "ada")'), 'wrong-machine');
  });
});

describe.each([
  ['plain value', (value: unknown) => value, 'state.totals'],
  ['cell', cell, 'state.totals.value'],
])('a property that a %s gains', (_, declare, totals) => {
  const first = { totals: declare({ cents: 0, roles: { admin: true } }) };
  const second = { totals: declare({ cents: 0, tax: 1, roles: { admin: true, guest: true } }) };
  const change = (code: string) => `const value = ${totals}; ${code}; ${totals} = value`;

  it('gets its initial value, also after older code has replaced the whole', async () => {
    const { open } = releases();
    const old = await open(first);
    await old.command(change('value.cents = 5; delete value.roles.admin'));
    const now = await open(second);
    const expected = { cents: 5, tax: 1, roles: { guest: true } };
    expect(await old.query(`return ${totals}`)).toEqual(expected);
    await old.command(`${totals} = { cents: 6, roles: {} }`);
    expect(await now.query(`return ${totals}`)).toEqual({ ...expected, cents: 6 });
    await now.command(change('value.tax += 19'));
    expect(await old.query(`return ${totals}.tax`)).toBe(20);
  });

  it('stays deleted', async () => {
    const { open } = releases();
    const old = await open(first);
    const now = await open(second);
    await now.command(change('delete value.roles.guest'));
    await old.command(change('value.cents++'));
    expect(await (await open(second)).query(`return ${totals}.roles`)).toEqual({ admin: true });
  });
});
