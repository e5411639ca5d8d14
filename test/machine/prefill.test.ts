/** Pre-filling of plain values before `migrate`: the opt-out, the warning, and replay. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { machine, testCluster } from '../../src/index.ts';
import { encodeEntry } from '../../src/machine/command-wire.ts';
import { silentLogger } from '../../src/ports/logger.ts';
import { until } from '../processes/waiting.ts';
import { Driven } from './manual-driver.ts';

const state = { total: 0, copied: 0 };
const commands = {
  add(values: typeof state, amount: number) {
    values.total += amount;
    values.copied += amount;
  },
};
const queries = { total: ({ total }: typeof state) => total };
const first = machine({ state, commands, queries });

function next(from: typeof first, choice: { prefill?: boolean }): typeof first {
  return machine({
    ...choice,
    version: from.version + 1,
    from,
    state,
    commands,
    queries,
    migrate(before, after) {
      after.total += before.total;
      after.copied = before.copied;
    },
  });
}

async function migrate(to: typeof first) {
  const warn = vi.fn();
  const cluster = await testCluster({ members: 1, options: { logger: { ...silentLogger, warn } } });
  onTestFinished(() => cluster.close());
  const [old] = await cluster.group('sums', first);
  await old!.commands.add(100);
  const group = await (await cluster.restart(0)).group('sums', to);
  await until('the migration', () => group.machine.activeVersion === to.version);
  const warned = warn.mock.calls.flatMap(([{ field }]) => field ?? []);
  return { total: await group.queries.total(), warned };
}

test.each([
  [{}, { total: 200, warned: ['total'] }],
  [{ prefill: true }, { total: 200, warned: [] }],
  [{ prefill: false }, { total: 100, warned: [] }],
])(
  "migrate() starts from the previous version's values unless `prefill` is false, and changing one logs a warning if `prefill` is unset: %j",
  async (choice, expected) => {
    expect(await migrate(next(first, choice))).toEqual(expected);
  },
);

test("each migration uses its own version's `prefill` option when an upgrade spans several machine versions", async () => {
  const fourth = [false, true, false].reduce((from, prefill) => next(from, { prefill }), first);
  expect(await migrate(fourth)).toEqual({ total: 200, warned: [] });
});

test.each([true, false])(
  'a replayed migration uses the `prefill` value in the log (%s) when the machine definition now has the opposite one',
  (keepsPlain) => {
    const driven = new Driven(next(first, { prefill: !keepsPlain }));
    driven.run('add', 100);
    driven.apply(encodeEntry({ type: 'activate', version: 2, keepsPlain }));
    expect(driven.ask('total')).toBe(keepsPlain ? 200 : 100);
  },
);
