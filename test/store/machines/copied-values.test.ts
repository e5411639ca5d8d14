/** Values are read as copies. */
import { expect, it } from 'vitest';
import { cell, list, machine, map } from '../../../src/store.ts';
import { rejects, rig } from '../support/rig.ts';

it('fails a command that changes a copied value without storing it', async () => {
  const shop = await rig().store.machine(
    'shop',
    machine({
      state: { orders: map<string, { at: Date; isPaid: boolean }>() },
      commands: {
        place: ({ orders }) => void orders.set('a', { at: new Date(0), isPaid: false }),
        pay({ orders }, stores: boolean) {
          const order = Object.assign(orders.get('a')!, { isPaid: true });
          if (stores) orders.set('a', order);
        },
      },
      queries: { isPaid: ({ orders }) => orders.get('a')!.isPaid },
    }),
  );
  await shop.commands.place();
  await expect(shop.commands.pay(false)).rejects.toMatchObject({ code: 'read-only' });
  expect(await shop.queries.isPaid()).toBe(false);
  await shop.commands.pay(true);
  expect(await shop.queries.isPaid()).toBe(true);
});

async function openShows(mode: string) {
  const run = (state: unknown, code: string) =>
    new Function('state', `${mode} const { shows, line, top } = state; ${code}`)(state);
  const { commands, queries } = await rig().store.machine(
    'm',
    machine({
      state: { shows: map(), line: list(), top: cell({ free: 1 }), plain: { free: 1 } },
      commands: { run },
      queries: { run },
    }),
  );
  await commands.run('shows.set(["a"], { free: 1, rows: [{ n: 1 }] }); line.push({ free: 1 })');
  return { command: commands.run, query: queries.run };
}

it.each(['', '"use strict";'])('stores a change or rejects it: %j', async (mode) => {
  const { command, query } = await openShows(mode);
  for (const change of [
    'shows.get(["a"]).free--',
    'shows.get(["a"]).rows[0].n++',
    'shows.get(["a"]).rows.pop()',
    'shows.get(["a"]).more = undefined',
    'delete shows.get(["a"]).free',
    'for (const show of shows.values()) show.free--',
    'const show = shows.get(["a"]); show.free--; shows.set(["b"], show)',
    'line.at(0).free--',
    'top.value.free--',
  ])
    await rejects(command(change), 'read-only', 'did not store it');
  await command('const show = shows.get(["a"]); show.free--; shows.set(["a"], show)');
  await command('const first = line.shift(); first.free = 5; line.push(first)');
  await command('line.at(0).free++; line.set(0, { ...line.at(0) })');
  expect(await query('return [shows.get(["a"]).free, line.at(0).free]')).toEqual([0, 6]);
  expect(await command('return shows.get(["a"]) === [...shows.values()][0]')).toBe(true);
  await command('line.at(0).free++; line.clear()');

  // A query may shape its result, which changes nothing.
  expect(await query('const show = shows.get(["a"]); delete show.rows; return show')).toEqual({
    free: 0,
  });
  expect(await query('return [++state.plain.free, ++top.value.free]')).toEqual([2, 2]);
  expect(await query('return [state.plain.free, shows.get(["a"]).rows.length]')).toEqual([1, 1]);
});
