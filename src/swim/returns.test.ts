/**
 * Members that rejoin a cluster in which some retain dead members longer than others. Current
 * memberlist forgets them after gossipToTheDeadMs, and Serf starts every run at incarnation 1.
 */
import { describe, expect, it } from 'vitest';
import { GossipWorld, type WorldMember } from '../../bench/gossip/gossip-world.ts';
import { lanSettings } from './presets.ts';

/** Like current memberlist, retains dead members only while it gossips to them. */
const forgetful = {
  ...lanSettings,
  deadRetentionMs: lanSettings.gossipToTheDeadMs,
  deadNodeReclaimMs: 0,
};

/**
 * A cluster of two members that forget dead members early, two that do not, and `guest`, the member
 * that will leave and return.
 */
function mixedCluster(seed: number): { world: GossipWorld; guest: WorldMember } {
  const world = new GossipWorld({ seed });
  world.add('f0', { settings: forgetful });
  world.add('f1', { settings: forgetful });
  world.add('q0');
  world.add('q1');
  const guest = world.add('guest', { settings: forgetful });
  world.joinAll();
  expect(world.runUntil(() => world.agree(), 10_000)).toBe(true);
  return { world, guest };
}

/** Returns the guest's membership events that the others emitted since the last call. */
function changesOfGuest(world: GossipWorld): string[] {
  return world.members.flatMap(({ name, seen }) =>
    seen.splice(0).flatMap((effect) => {
      if (effect.type !== 'member' || name === 'guest' || effect.member.name !== 'guest') return [];
      return [effect.change];
    }),
  );
}

describe('a member that left and rejoins with a low incarnation', () => {
  // Rejoin while all members remember it, about when the first forget it, and when only some
  // remember.
  it.each([2_000, 32_000, 60_000, 200_000])(
    'stays in the cluster when it was away for %d ms',
    (awayMs) => {
      const { world, guest } = mixedCluster(awayMs);
      // Give the first run a higher incarnation than the second will have.
      for (const zone of ['a', 'b', 'c']) {
        world.command(guest, { type: 'set-tags', tags: new Map([['zone', zone]]) });
      }
      world.command(guest, { type: 'leave', request: 1 });
      world.run(8_000);
      expect([...new Set(changesOfGuest(world))]).toEqual(expect.arrayContaining(['leave']));
      world.crash(guest);
      world.run(awayMs);
      changesOfGuest(world);
      world.start(guest, { incarnation: 1 });
      world.join(guest, world.members[0]!);
      expect(world.runUntil(() => world.agree(), 3_000)).toBe(true);
      world.run(90_000);
      expect(world.agree()).toBe(true);
      expect(changesOfGuest(world).filter((change) => change !== 'update')).toEqual(
        new Array(4).fill('join'),
      );
    },
  );
});

describe('a member that crashed and rejoins at another address', () => {
  // Restart before the crash is detected, while the member is suspected, once it is declared dead,
  // and after some members have forgotten it.
  it.each([100, 3_000, 12_000, 50_000])(
    'is accepted by all members within seconds when it was down for %d ms',
    (awayMs) => {
      const { world, guest } = mixedCluster(awayMs);
      world.crash(guest);
      world.run(awayMs);
      const again = world.add('guest', { address: { host: '10.9.9.9', port: 7946 } });
      world.join(again, world.members[0]!);
      expect(world.runUntil(() => world.agree(), 4_000)).toBe(true);
      world.run(60_000);
      expect(world.agree()).toBe(true);
      for (const { core } of world.members.slice(0, 4)) {
        expect(core!.member('guest')!.address.host).toBe('10.9.9.9');
      }
    },
  );

  it('is admitted even if the old address is unreachable rather than closed', () => {
    const { world, guest } = mixedCluster(1);
    world.partition([guest]);
    const again = world.add('guest', { address: { host: '10.9.9.9', port: 7946 } });
    world.join(again, world.members[0]!);
    expect(world.runUntil(() => again.core!.members().length === 5, 1_000)).toBe(true);
    world.crash(guest);
    expect(world.runUntil(() => world.agree(), 5_000)).toBe(true);
  });
});
