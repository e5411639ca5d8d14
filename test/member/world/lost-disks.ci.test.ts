/** Members that lose their disks rejoin under new ids, and never bootstrap a second cluster. */
import { describe, expect, it } from 'vitest';
import { openMemberOn } from '../../../src/member/open-member.ts';
import type { MemberOptions } from '../../../src/member/options.ts';
import { type Logger, silentLogger } from '../../../src/ports/logger.ts';
import { Faults } from './faults.ts';
import { MemberWorld } from './member-world.ts';
import { seedsOr } from './run.ts';

/** Creates a cluster whose members all start with the same options. */
function open(seed: number, options: Partial<MemberOptions> = {}): MemberWorld {
  const world = new MemberWorld({ seed, thinkMs: 150 });
  for (const name of world.names) {
    world.options.set(name, { secret: 'of all', replaceLostDisk: true, ...options });
  }
  return world;
}

function wipe(world: MemberWorld, name: string): void {
  if (world.node(name).running) world.crash(name);
  world.node(name).volume.wipe();
  world.restart(name);
}

/** Whether every member is running, and is a voter in all groups in each member's view. */
function isWhole(world: MemberWorld): boolean {
  const engines = world.names.map((name) => world.running(name)?.engine);
  return engines.every((engine) =>
    engines.every((other) => {
      if (engine === undefined || other === undefined) return false;
      const replicas = [...engine.replicas()];
      return replicas.every(({ configuration: { voters, votersOutgoing } }) => {
        return voters.includes(other.self) && voters.length === 3 && votersOutgoing.length === 0;
      });
    }),
  );
}

describe('a member whose disk is lost', () => {
  it.each(seedsOr([902], [901, 903]))(
    'rejoins under a new id despite faults, seed %i',
    async (seed) => {
      const world = open(seed);
      await world.until(() => isWhole(world), 60_000);
      const random = world.world.randomFor('wipes');
      for (const id of [4, 5]) {
        const faults = new Faults(world);
        faults.begin(1500);
        const name = world.names[random.below(3)]!;
        wipe(world, name);
        // The replacement happens during the faults, or is partway done when they end.
        await world.pass(8000 + 8000 * random.fraction());
        faults.heal();
        await world.until(() => isWhole(world), 120_000);
        expect(world.running(name)!.engine.self).toBe(id);
      }
      await world.finish();
      expect(world.history.count('done')).toBeGreaterThan(20);
    },
  );

  it('is replaced only after its old id has been unreachable for a grace period', async () => {
    const world = open(911);
    await world.until(() => isWhole(world), 60_000);
    wipe(world, 'c');
    const startedMs = world.world.nowMs;
    await world.until(() => isWhole(world), 60_000);
    expect(world.world.nowMs - startedMs).toBeGreaterThan(9000);
    await world.finish();
  });
});

describe('two of three members whose disks are lost', () => {
  it('do not bootstrap a new cluster, and log how to recover', async () => {
    const said: string[] = [];
    const say = (_: unknown, message?: string): void => void said.push(message ?? '');
    const logger: Logger = { ...silentLogger, warn: say, error: say, child: () => logger };
    const world = open(921, { logger });
    await world.until(() => isWhole(world), 60_000);
    const { clusterId } = world.running('a')!.engine;
    world.crash('a');
    wipe(world, 'b');
    wipe(world, 'c');
    // Only b and c are running, and with wiped disks they cannot know that there was a cluster.
    await world.pass(30_000);
    expect(
      said.some((line) => /cannot bootstrap or join a cluster yet.*a at a:7000/.test(line)),
    ).toBe(true);
    expect(said.join()).not.toContain('quorate recover');
    world.restart('a');
    await world.pass(30_000);
    expect(said.join()).toContain('quorate recover');
    expect(world.life('a')!.engine!.clusterId).toBe(clusterId);
    for (const name of ['b', 'c']) {
      expect(world.life(name)!.engine).toBeUndefined();
      expect(world.life(name)!.ended).toBeUndefined();
      expect(world.node(name).volume.files()).not.toContain('identity');
    }
  });
});

describe('a second process started with the name of a running member', () => {
  it('does not replace it or cause a report of lost quorum', async () => {
    const said: string[] = [];
    const say = (_: unknown, message?: string): void => void said.push(message ?? '');
    const logger: Logger = { ...silentLogger, warn: say, error: say, child: () => logger };
    const world = open(931, { logger });
    await world.until(() => isWhole(world), 60_000);
    // Wait out the startup period, in which a silent member may just not have connected yet.
    await world.pass(15_000);
    for (const name of world.names) {
      const peers = world.names.map((each) => {
        return { name: each, address: `${each}${each === name ? '-second' : ''}:7000` };
      });
      const options = { name, dataDir: '', peers, secret: 'of all', replaceLostDisk: true };
      world.world.node(`${name}-second`).run((ports) => {
        void openMemberOn(ports, { ...options, logger: silentLogger }, {});
      });
    }
    await world.pass(30_000);
    expect(said.join('\n')).not.toContain('lost');
    expect(isWhole(world)).toBe(true);
    expect(world.names.map((name) => world.running(name)!.engine.self)).toEqual([1, 2, 3]);
    await world.finish();
  });
});
