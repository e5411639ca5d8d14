/** Pre-filling of plain values before `migrate`: the opt-out, and replay. */
import { expect, onTestFinished, test } from 'vitest';
import { machine, testCluster } from '../../src/index.ts';
import { encodeEntry } from '../../src/machine/command-wire.ts';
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
  const cluster = await testCluster({ members: 1 });
  onTestFinished(() => cluster.close());
  const [old] = await cluster.group('sums', first);
  await old!.commands.add(100);
  const group = await (await cluster.restart(0)).group('sums', to);
  await until('the migration', () => group.machine.activeVersion === to.version);
  return { total: await group.queries.total() };
}

test.each([
  [{}, { total: 200 }],
  [{ prefill: true }, { total: 200 }],
  [{ prefill: false }, { total: 100 }],
])(
  "migrate() starts from the previous version's values unless `prefill` is false: %j",
  async (choice, expected) => {
    expect(await migrate(next(first, choice))).toEqual(expected);
  },
);

test("each migration uses its own version's `prefill` option when an upgrade spans several machine versions", async () => {
  const fourth = [false, true, false].reduce((from, prefill) => next(from, { prefill }), first);
  expect(await migrate(fourth)).toEqual({ total: 200 });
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
