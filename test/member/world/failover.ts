/**
 * A simulated cluster whose dials can fail on demand, and scenarios that must fail when mutation
 * tests inject a bug.
 */
import { QuorateError } from '../../../src/base/errors.ts';
import type { LogOptions } from '../../../src/engine/log/settings.ts';
import type { Group } from '../../../src/member/groups/group.ts';
import { openMemberOn } from '../../../src/member/open-member.ts';
import type { Streams } from '../../../src/ports/streams.ts';
import { World } from '../../../src/sim/world.ts';
import { encodeWrite, Registers } from './registers.ts';

/** The shortest election timeout. */
export const timeoutMs = 1_000;
export const quiescedMs = 7_000;

export async function start(seed: number, size = 3, log: LogOptions = {}) {
  const world = new World({ seed, trap: true });
  const names = ['a', 'b', 'c', 'd', 'e'].slice(0, size);
  const peers = names.map((name) => ({ name, address: `${name}:7000` }));
  const groups = new Map<string, Group<Registers>>();
  /** The errors with which the next dials fail, keyed by `from>to`. */
  const failures = new Map<string, ('connection-refused' | 'connection-reset')[]>();
  for (const name of names) {
    world.node(name).run(async (ports) => {
      const { clock, streams: real } = ports;
      const streams: Streams = {
        listen: (...args) => real.listen(...args),
        ownAddresses: () => real.ownAddresses(),
        resolve: (...args) => real.resolve(...args),
        connect(options, answer) {
          const code = failures.get(`${name}>${options.address.host}`)?.shift();
          if (code === undefined) return real.connect(options, answer);
          return clock.after(1, () => answer(new QuorateError(code, 'the dial failed')));
        },
      };
      const options = { name, dataDir: '', peers, settings: { spreadLeadersMs: Infinity, log } };
      const member = await openMemberOn({ ...ports, streams }, options);
      groups.set(name, await member.group('g', new Registers(() => {})));
    });
  }
  const rest = (ms: number) => world.settleTo(world.nowMs + ms);
  await world.settleUntil(() => groups.size === size, { limitMs: 60_000 });
  await rest(2 * timeoutMs);
  const leader = names.find((name) => groups.get(name)!.status().role === 'leader')!;
  const followers = names.filter((name) => name !== leader);
  const term = groups.get(leader)!.status().term;
  return {
    world,
    groups,
    leader,
    followers,
    failures,
    rest,
    /** How many terms have begun since the start. */
    elections: () => Math.max(...followers.map((name) => groups.get(name)!.status().term)) - term,
    /** Returns the duration of a write on each of the members. */
    async write(...writers: string[]): Promise<number> {
      const sinceMs = world.nowMs;
      let done = 0;
      let failure: unknown;
      for (const key of writers) {
        world.node(key).run(async () => {
          await groups
            .get(key)!
            .propose(encodeWrite({ key, value: 'v' }))
            .catch((error) => {
              failure = error;
            });
          done++;
        });
      }
      await world.settleUntil(() => done === writers.length, { limitMs: 10_000 });
      if (failure !== undefined) throw failure;
      return world.nowMs - sinceMs;
    },
  };
}

/** Throws if a healthy leader is deposed by broken links. */
export async function runBrokenLinks(seed: number): Promise<void> {
  for (const idleMs of [0, quiescedMs]) {
    const { world, leader, followers, failures, rest, elections } = await start(seed);
    if (idleMs === 0) {
      for (const follower of followers) {
        failures.set(`${follower}>${leader}`, ['connection-reset']);
        world.network.reset(leader, follower);
      }
      await rest(2 * timeoutMs);
      if (elections() > 0) throw new Error('resets without a refusal deposed the leader');
    }
    const refused = followers[seed % 2]!;
    await rest(idleMs);
    for (const link of [`${refused}>${leader}`, `${leader}>${refused}`]) {
      failures.set(link, Array(100).fill('connection-refused'));
    }
    world.network.reset(leader, refused);
    await rest(5 * timeoutMs);
    if (elections() > 0) throw new Error(`one link deposed a leader that idled for ${idleMs} ms`);
  }
}

/** Throws unless a follower catches up on entries that the leader has to read from its disk. */
export async function runCacheMiss(seed: number): Promise<void> {
  const { world, groups, leader, followers, write } = await start(seed, 3, { cacheBytesMax: 0 });
  const behind = followers[seed % 2]!;
  const writes = 10;
  world.network.partition([behind], [leader]);
  world.network.reset(leader, behind);
  for (let done = 0; done < writes; done++) await write(leader);
  world.network.heal();
  await write(leader, behind);
  const { version } = groups.get(behind)!.machine.read(leader);
  if (version < writes) throw new Error(`the follower applied ${version} of ${writes} writes`);
}
