/** Two processes with one identity: the established one stays, and the copy stops permanently. */
import { expect, it } from 'vitest';
import type { QuorateError } from '../../../src/base/errors.ts';
import { openMemberOn } from '../../../src/member/open-member.ts';
import { MemberWorld } from './member-world.ts';

async function cluster(): Promise<MemberWorld> {
  const world = new MemberWorld({ seed: 801, thinkMs: 1_000, clientsPerMember: 1 });
  await world.allRunning();
  await world.pass(5_000);
  return world;
}

function copyOf(world: MemberWorld, name: string) {
  const node = world.node('copy');
  const ends: (QuorateError | null)[] = [];
  node.volume.restore(world.node(name).volume.backup());
  const options = {
    name,
    dataDir: '',
    listen: '0.0.0.0:7000',
    advertise: 'copy:7000',
    join: ['a:7000'],
    clusterToken: 'world',
  };
  node.run((ports) => {
    void openMemberOn(ports, options)
      .then(
        ({ closed }) => closed,
        (error) => error,
      )
      .then((end) => ends.push(end));
  });
  return { node, ends };
}

const addressOf = (world: MemberWorld, name: string) =>
  world.running('b')!.engine.system.state.members.find((each) => each.name === name)!.address;

it.each(['a', 'c'])(
  "a second process on a copy of %s's disk is rejected, even once the original is down",
  async (name) => {
    const world = await cluster();
    // Pausing the original briefly only delays the rejection of the copy.
    world.node(name).pause();
    const { node, ends } = copyOf(world, name);
    await world.pass(1_000);
    world.node(name).resume();
    await world.until(() => ends.length === 1, 2_000);
    expect(addressOf(world, name)).toBe(`${name}:7000`);
    await world.finish();

    world.crash(name, 'kept');
    node.crash();
    node.restart();
    await world.until(() => ends.length === 2, 2_000);
    const rejected = {
      code: 'duplicate-member',
      message: expect.stringContaining(`member ${name}`),
    };
    expect(ends).toMatchObject([rejected, rejected]);
  },
);

it("a copy of a member's disk can start at a new address after the original has lost power", async () => {
  const world = await cluster();
  world.crash('a');
  const { ends } = copyOf(world, 'a');
  await world.until(() => addressOf(world, 'a') === 'copy:7000', 12_000);
  expect(ends).toEqual([]);
});

it('a member keeps running, and a process on a copy of its disk stops, even if a peer connects to the copy first', async () => {
  const world = await cluster();
  const { network } = world.world;
  world.clientsActive = false;
  network.partition(['a'], ['c']);
  await world.pass(5_000);
  const { ends } = copyOf(world, 'a');
  network.partition(['copy'], ['b']);
  const { peers, self } = world.running('a')!.engine;
  await world.until(() => world.running('c')!.engine.peers.isUp(self), 2_000);
  network.heal();
  network.partition(['copy'], ['b']);
  await world.until(
    () => peers.status().some(({ lastError }) => lastError?.code === 'duplicate-member'),
    10_000,
  );
  network.heal();
  await world.until(() => ends.length === 1, 20_000);
  await world.finish();
});
