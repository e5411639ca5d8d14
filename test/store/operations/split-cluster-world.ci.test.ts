/** The health of instances whose peers belong to another cluster, and of quarantined members. */
import { expect, it } from 'vitest';
import { machine } from '../../../src/machine/definition.ts';
import { map } from '../../../src/machine/parts.ts';
import { type Instance, MembershipWorld, peersOf } from '../support/simulation/membership-world.ts';

const peers = peersOf('abc');

async function statuses(w: MembershipWorld, instances: readonly Instance[]): Promise<string[]> {
  const results = await w.run(Promise.all(instances.map(({ store }) => store.health())));
  return results.map(({ status }) => status);
}

it('health() reports an error when configured peers have each formed their own cluster, and ok once they form a single one', async () => {
  const w = new MembershipWorld();
  for (const name of 'abc') await w.run((await w.run(w.start(name))).store.close());
  const instances = await w.cluster('abc');
  await w.pass(3_000);
  expect(await statuses(w, instances)).toEqual(['error', 'error', 'error']);
  for (const name of 'abc')
    expect(w.errors).toContainEqual(expect.stringMatching(`^${name}: .*different cluster`));
  const operator = await w.operator('a');
  expect(await w.run(operator.health())).toMatchObject({ healthy: false });
  expect(await w.run(operator.store.health())).toMatchObject({
    status: 'error',
    message: expect.stringContaining('b at b:7000, c at c:7000'),
  });
  const logged = w.errors.length;
  await w.pass(30_000);
  expect(await statuses(w, instances)).toEqual(['error', 'error', 'error']);
  expect(w.errors).toHaveLength(logged);

  for (const name of 'bc') w.world.node(name).crash();
  for (const name of 'bc') w.world.node(name).volume.wipe();
  const joined = await w.run(Promise.all([...'bc'].map((name) => w.start(name, { peers }))));
  await w.pass(3_000);
  expect(await statuses(w, [instances[0]!, ...joined])).toEqual(['ok', 'ok', 'ok']);
  expect(await w.names(instances[0]!)).toEqual(['a', 'b', 'c']);
  expect(await w.run(operator.health())).toMatchObject({ healthy: true });
});

it('health() stays ok when a process of another cluster connects to a member', async () => {
  const w = new MembershipWorld();
  const instances = await w.cluster('abc');
  await w.run((await w.run(w.start('x'))).store.close());
  const stray = await w.run(w.start('x', { peers: peersOf('abx') }));
  await w.pass(10_000);
  expect(await statuses(w, [...instances, stray])).toEqual(['ok', 'ok', 'ok', 'error']);
  expect(w.errors.filter((line) => !line.startsWith('x:'))).toEqual([]);
});

it.each([
  ['is down', '', ''],
  ['was replaced', 'c', 'd'],
  ['was replaced with another one', 'bc', 'de'],
  ['was removed with another one', 'bc', ''],
])(
  'health() stays ok if a member of another cluster now has the address of a peer that %s',
  async (_, gone, added) => {
    const w = new MembershipWorld();
    const [a] = (await w.cluster('abc')) as [Instance];
    for (const name of added) await w.run(w.start(name, { join: ['a:7000'] }));
    for (const name of gone) await w.run(a.member.removeMember(name));
    await w.pass(1_000);
    w.world.node('c').crash();
    w.world.node('c').volume.wipe();
    const foreign = await w.run(w.start('c', { name: 'other' }));
    await w.pass(15_000);
    expect(await statuses(w, [a, foreign])).toEqual(['ok', 'ok']);
    expect(w.errors.filter((line) => line.includes('different cluster'))).toEqual([]);
  },
);

it('reports a member whose state has diverged as corrupt, locally and to an operator elsewhere', async () => {
  const w = new MembershipWorld();
  const instances = await w.cluster('abc');
  const groups = await w.run(
    Promise.all(
      instances.map(({ member }, at) =>
        member.group(
          'registers',
          machine({
            state: { values: map<string, number>() },
            commands: {
              write: ({ values }, value: number) => void values.set('k', at === 2 ? -1 : value),
            },
          }),
        ),
      ),
    ),
  );
  for (let value = 0; value < 50; value++) await w.run(groups[0]!.commands.write(value));
  await w.pass(3_000);
  expect(await statuses(w, instances)).toEqual(['ok', 'ok', 'corrupt']);
  const { kv } = instances[2]!;
  expect(await w.run(kv.health())).toBe('corrupt');
  expect(await w.run(kv.health({ excludeAlarms: true }))).not.toBe('corrupt');
  const { health, remove } = await w.operator('a');
  expect(await w.run(health())).toMatchObject({
    healthy: false,
    problems: ['group registers is quarantined'],
  });
  await w.run(remove('c'));
  expect(await w.run(health())).toMatchObject({ healthy: true });
});
