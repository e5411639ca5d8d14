/** Assignments that would not be stored fail their command, also outside strict mode. */
import { expect, it } from 'vitest';
import { cell, list, machine, map } from '../../../src/store.ts';
import { rejects, rig } from '../support/rig.ts';

it.each(['', '"use strict";'])('rejects assignments that it would not store: %j', async (mode) => {
  const { commands, queries } = await rig().store.machine(
    'm',
    machine({
      state: { rows: map(), line: list(), limit: cell(1), count: 0 },
      commands: { run: (state, code: string) => void new Function('state', mode + code)(state) },
      queries: { values: ({ limit, count }) => [limit.value, count] },
    }),
  );
  const targets = ['rows[7]', 'line[0]', 'line.length', 'limit.max', 'rows', 'limit', 'unknown'];
  for (const target of targets)
    await rejects(commands.run(`state.count++; state.${target} = 0`), 'read-only', 'cannot assign');
  await commands.run('state.limit.value = 2; state.count += 3');
  expect(await queries.values()).toEqual([2, 3]);
});

it('lets a query return a state of plain values', async () => {
  const state = { count: 1, names: ['ada'] };
  const definition = machine({ state, commands: { none() {} }, queries: { all: (all) => all } });
  const { queries } = await rig().store.machine('m', definition);
  expect(await queries.all()).toEqual(state);
});
