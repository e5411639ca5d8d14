/** A member without `cluster` restarts with changed code, and the same `version`. */
import { expect, test } from 'vitest';
import { decodeHashes, encodeHashes } from '../../../src/engine/guards/logged-hashes.ts';
import { type AnyDefinition, machine } from '../../../src/machine/definition.ts';
import { cell, list, map, orderedMap, set } from '../../../src/machine/parts.ts';
import { openMemberOn } from '../../../src/member/open-member.ts';
import { silentLogger } from '../../../src/ports/logger.ts';
import { ClusterWorld, tuning } from '../../cluster/rigs/cluster-world.ts';
import type { Ledger } from '../../cluster/rigs/machine-fleet.ts';

type State = { cents: number; count: number };
const parts = {
  state: { cents: 0, note: '' },
  commands: { deposit: (state: State, cents: number) => (state.cents += cents), unused: () => 1 },
  queries: { balance: (state: State) => state.cents },
};
const define = (edit: object = {}) =>
  (machine as (given: object) => AnyDefinition)({ ...parts, ...edit });
const depositing = (deposit: (state: State, cents: number) => unknown) => ({
  commands: { deposit },
});

/** Deposits 10 and closes at once. Then it returns the balance, or the error, of a run of each program. */
async function balances(...programs: AnyDefinition[]): Promise<unknown[]> {
  const cluster = new ClusterWorld();
  const { ports } = cluster.world.node('a');
  const run = async (definition: AnyDefinition, use: (group: Ledger) => Promise<unknown>) => {
    const options = { name: 'a', dataDir: '', logger: silentLogger };
    const member = await openMemberOn(ports, options, tuning);
    try {
      const group = await member.group('account', definition);
      await member.ready();
      return await use(group as object as Ledger);
    } catch (error) {
      return error;
    } finally {
      await member.close();
    }
  };
  await cluster.run(run(define(), ({ commands }) => commands.deposit!(10)));
  const found = [];
  for (const each of programs)
    found.push(await cluster.run(run(each, ({ queries }) => queries.balance!())));
  return found;
}

test.each([
  ['an edited command', depositing((state, cents) => (state.cents += cents - 1))],
  ['a command that now throws', depositing(() => JSON.parse('!'))],
  ['a changed initial value that a command has used', { state: { cents: 5, note: '' } }],
])('%s is rejected, and the earlier code then has every write', async (_, edit) => {
  const rejected = { code: 'replica-diverged', message: expect.stringMatching(/cents.*`version`/) };
  expect(await balances(define(edit), define())).toMatchObject([rejected, 10]);
});

test.each([
  [
    'another result, and an unused command removed',
    depositing((state, cents) => {
      state.cents += cents;
    }),
  ],
  ['a new command', { commands: { ...parts.commands, more: () => 1 } }],
  ['new fields', { state: { ...parts.state, count: 0, seen: set() } }],
  [
    'a new field that a command writes',
    {
      state: { ...parts.state, count: 0 },
      ...depositing((state, cents) => {
        state.cents += cents;
        state.count++;
      }),
    },
  ],
  ['an unwritten field removed', { state: { cents: 0 } }],
  ['an unwritten field with another value', { state: { cents: 0, note: 'new' } }],
  ['an edit in a new version', { version: 2, from: define(), ...depositing(() => 0) }],
])('%s keeps working', async (_, edit) => {
  expect(await balances(define(edit), define(edit))).toEqual([10, 10]);
});

test('ready() takes `timeoutMs: null` for no timeout', async () => {
  const cluster = new ClusterWorld();
  const options = { name: 'a', dataDir: '', logger: silentLogger };
  const member = await cluster.run(openMemberOn(cluster.world.node('a').ports, options, tuning));
  const { commands } = (await cluster.run(member.group('account', define()))) as object as Ledger;
  await cluster.run(commands.deposit!(10));
  await cluster.run(member.ready({ timeoutMs: null as never }));
  await cluster.run(member.close());
});

test('a field that has returned to its initial value counts as written', () => {
  const account = define().create();
  for (const [at, cents] of [10, -10].entries())
    account.apply(account.encode('deposit', cents) as Uint8Array, {
      index: at + 2,
      term: 1,
      timeMs: 0,
    });
  expect(account.fieldHashes().map(({ isInitial }) => isInitial)).toEqual([false, true]);
});

test('the logged hashes never change, because stored logs hold them', () => {
  const filled = machine({
    state: {
      plain: { n: 1 },
      unwritten: 0,
      byName: map<string, bigint>(),
      ordered: orderedMap<number, Date>(),
      members: set<string>(),
      queue: list<Uint8Array>(),
      one: cell('a'),
    },
    commands: {
      fill(state) {
        state.plain = { n: -0.5 };
        state.byName.set('é', 2n ** 70n);
        state.ordered.set(7, new Date(5));
        state.members.add('x');
        state.queue.push(Uint8Array.of(1, 2));
        state.one.value = 'b';
      },
    },
  }).create();
  filled.apply(filled.encode('fill', undefined) as Uint8Array, { index: 2, term: 1, timeMs: 0 });
  const logged = { index: 3, fields: filled.fieldHashes() };
  const bytes = encodeHashes(logged);
  expect(decodeHashes(bytes)).toEqual(logged);
  expect(Buffer.from(bytes).toString('base64')).toMatchInlineSnapshot(
    `"AwcGYnlOYW1lisKox+3+gwYAAAdvcmRlcmVk9sXe4oaiiQcAAAdtZW1iZXJz7fnqp6WDgQYAAAVxdWV1Zeak3Zq9mcoGAAADb25l87yt54GbFwAABXBsYWlu2oCxz/KkjAIAAAl1bndyaXR0ZW6kkP6G/uXQBAEA"`,
  );
});
