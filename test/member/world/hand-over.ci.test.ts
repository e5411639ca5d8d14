/** When a leader closes gracefully, a successor takes over without an election timeout. */
import { expect, it } from 'vitest';
import type { Group } from '../../../src/member/groups/group.ts';
import type { Member } from '../../../src/member/member.ts';
import { openMemberOn } from '../../../src/member/open-member.ts';
import { World } from '../../../src/sim/world.ts';
import { Registers } from './registers.ts';
import { seedsOr } from './run.ts';

/** Shorter than the shortest election timeout. */
const soonMs = 900;

const names = ['a', 'b', 'c', 'd', 'e'];

it.each(seedsOr([621], [622, 623, 624]))(
  'when two leaders close in a row, each hands over to a running member, seed %i',
  async (seed) => {
    const world = new World({ seed, trap: true });
    const peers = names.map((name) => ({ name, address: `${name}:7000` }));
    const open = new Map<string, { readonly member: Member; readonly group: Group<Registers> }>();
    for (const name of names) {
      world.node(name).run(async (ports) => {
        const member = await openMemberOn(ports, { name, dataDir: '', peers });
        const group = await member.group('g', new Registers(() => {}));
        open.set(name, { member, group });
      });
    }
    const leader = () => [...open].find(([, { group }]) => group.status().role === 'leader')?.[0];
    await world.settleUntil(() => open.size === names.length && leader() !== undefined, {
      limitMs: 60_000,
    });
    // Two of five may stop, because the others are still a majority.
    for (let gone = 0; gone < 2; gone++) {
      const closing = leader()!;
      const { member } = open.get(closing)!;
      let isClosed = false;
      const sinceMs = world.nowMs;
      world.node(closing).run(async () => {
        await member.close();
        isClosed = true;
      });
      open.delete(closing);
      await world.settleUntil(() => isClosed && leader() !== undefined, { limitMs: 60_000 });
      expect(world.nowMs - sinceMs).toBeLessThan(soonMs);
    }
  },
);

it('transferLeadership() finds a target right after check-quorum has reset every follower to inactive', async () => {
  const world = new World({ seed: 1, trap: true });
  const peers = names.slice(0, 3).map((name) => ({ name, address: `${name}:7000` }));
  const open: { readonly member: Member; readonly group: Group<Registers> }[] = [];
  for (const { name } of peers) {
    world.node(name).run(async (ports) => {
      const member = await openMemberOn(ports, { name, dataDir: '', peers });
      open.push({ member, group: await member.group('g', new Registers(() => {})) });
    });
  }
  const limits = { limitMs: 60_000 };
  const leader = () => open.find(({ group }) => group.status().role === 'leader');
  await world.settleUntil(() => open.length === 3 && leader() !== undefined, limits);
  const { member, group } = leader()!;
  const activeMembers = () =>
    [...member.engine.replicas()]
      .at(-1)!
      .raft.status()
      .progress.filter(({ active }) => active).length;
  await world.settleUntil(() => activeMembers() === 3, limits);
  // Keep reading: an idle group would quiesce, which suspends check-quorum.
  const read = (): void => void group.read(() => {}).then(() => world.after(50, 'read', read));
  read();
  await world.settleUntil(() => activeMembers() === 1, limits);
  const transfer = Promise.allSettled([group.transferLeadership()]);
  await world.settleTo(world.nowMs + soonMs);
  expect(await transfer).toMatchObject([{ status: 'fulfilled' }]);
});
