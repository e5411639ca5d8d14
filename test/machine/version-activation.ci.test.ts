/**
 * Activating a machine version: the earlier log is compacted, and a failed migration is reported.
 */
import { afterEach, expect, test } from 'vitest';
import { connect } from '../../src/client.ts';
import { machine, map, type TestCluster, type TypedGroup, testCluster } from '../../src/index.ts';
import { silentLogger } from '../../src/ports/logger.ts';
import { until } from '../processes/waiting.ts';

let cluster: TestCluster | undefined;
afterEach(() => cluster?.close());

const places = ['memory', 'disk'] as const;

/** Versions 1 and 2 of a seat-booking machine, and a version 2 without `from` (its predecessor). */
function seatsIn(place: (typeof places)[number], { migrate = () => {}, next = 2 } = {}) {
  const state = { seats: map<string, number>(place === 'disk' ? { on: 'disk' } : {}) };
  const queries = { size: ({ seats }: { seats: { size: number } }) => seats.size };
  const take = ({ seats }: { seats: { set(key: string, value: number): void } }, name: string) =>
    void seats.set(name, 1);
  const one = machine({ state, commands: { take }, queries });
  const two = machine({
    version: next,
    from: one,
    migrate,
    state,
    commands: { reserve: take },
    queries,
  });
  const alone = machine({ version: 2, state, commands: { reserve: take }, queries });
  return { one, two, alone };
}

type Seats = ReturnType<typeof seatsIn>;

/** Upgrades one member after the other. */
async function restartAll<Definition extends Seats[keyof Seats]>(
  definition: Definition,
): Promise<TypedGroup<Definition>[]> {
  const groups: TypedGroup<Definition>[] = [];
  for (const index of [0, 1, 2]) {
    const member = await cluster!.restart(index);
    groups.push(await member.group('seats', definition));
  }
  return groups;
}

test.each(places)(
  "with state in %s, members can restart without the previous machine version's definition once all report `fromMayGo`",
  async (place) => {
    const { one, two, alone } = seatsIn(place);
    cluster = await testCluster({ options: { logger: silentLogger } });
    const [first] = await cluster.group('seats', one);
    for (const name of ['a', 'b', 'c']) await first!.commands.take(name);
    expect(first!.version).toEqual({ active: 1, fromMayGo: true });

    const upgraded = await restartAll(two);
    await until('all to say so', () => upgraded.every(({ version }) => version.fromMayGo));
    expect(upgraded.map(({ version }) => version.active)).toEqual([2, 2, 2]);
    const [last] = await restartAll(alone);
    expect(await last!.queries.size()).toBe(3);
    await last!.commands.reserve('d');
    expect(await last!.queries.size()).toBe(4);
  },
);

test("a call to a new command fails with the migration's error when the migration threw, and works once a later version fixes it", async () => {
  const migrate = (): never => {
    throw new Error('no seats in row 13');
  };
  const failing = seatsIn('memory', { migrate });
  cluster = await testCluster({ options: { logger: silentLogger } });
  const [first] = await cluster.group('seats', failing.one);
  await first!.commands.take('a');
  const stuck = await restartAll(failing.two);
  const expected = /waits for version 2 .*: the migration to version 2 failed: no seats in row 13/;
  for (const { commands, version } of stuck) {
    await until('the reason', async () => {
      const error: unknown = await commands.reserve('b').catch((reason: unknown) => reason);
      expect(error).toMatchObject({ code: 'version-not-active' });
      return expected.test((error as Error).message);
    });
    expect(version).toEqual({ active: 1, fromMayGo: false });
  }
  const { port } = cluster.members[0]!.address;
  const machines = { seats: failing.two };
  const client = connect({ endpoints: [`127.0.0.1:${port}`], machines, requestTimeoutMs: 60_000 });
  const refused = { code: 'version-not-active' };
  await expect(client.seats.commands.reserve('b')).rejects.toMatchObject(refused);
  await client.close();

  // The fixed machine gets a new version number, so that no member activates the failed version. It
  // migrates `from` the version that is still active.
  const mended = await restartAll(seatsIn('memory', { next: 3 }).two);
  await until('version 3', () => mended.every(({ version }) => version.fromMayGo));
  for (const { commands } of mended) await commands.reserve('c');
  for (const group of mended) {
    expect(await group.queries.size()).toBe(2);
    expect(group.machine.hash()).toBe(mended[0]!.machine.hash());
    expect(group.quarantine).toBeUndefined();
  }
});
