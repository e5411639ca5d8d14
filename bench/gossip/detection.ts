/**
 * Failure detection when some members are slow, using the production code on an in-memory network.
 * A slow member's traffic is alternately blocked and released in both directions, as in the
 * "interval" experiment of the Lifeguard paper (section V-D). Both durations are redrawn each time
 * from the paper's ranges. Its timers keep running, so it misses acks, suspects others, and misses
 * their refutations.
 */
import { lanSettings } from '../../src/swim/presets.ts';
import type { LifeguardSettings } from '../../src/swim/settings.ts';
import { GossipWorld, type WorldMember } from './gossip-world.ts';

const membersCount = 100;
const settleMs = 20_000;
const crashes = 3;
const crashWatchMs = 30_000;
/** Ranges that are sampled log-uniformly. */
const blockedMs = [128, 32_768] as const;
const unblockedMs = [1, 16_384] as const;

const off: LifeguardSettings = {
  localHealth: false,
  dogpile: false,
  buddy: false,
  earlyNack: false,
  patience: false,
  secondOpinion: false,
  lastCall: false,
};

const shipped: LifeguardSettings = { ...off, localHealth: true, dogpile: true, buddy: true };

export const detectionVariants: readonly { name: string; lifeguard: LifeguardSettings }[] = [
  { name: 'SWIM', lifeguard: off },
  { name: 'local health', lifeguard: { ...off, localHealth: true } },
  { name: 'dogpile', lifeguard: { ...off, dogpile: true } },
  { name: 'buddy', lifeguard: { ...off, buddy: true } },
  { name: 'all (Lifeguard as shipped)', lifeguard: shipped },
  { name: 'all + early nack', lifeguard: { ...shipped, earlyNack: true } },
  { name: '… + patience', lifeguard: { ...shipped, earlyNack: true, patience: true } },
  { name: '… + second opinion', lifeguard: { ...lanSettings.lifeguard, lastCall: false } },
  { name: '… + last call (ours)', lifeguard: lanSettings.lifeguard },
];

export interface Detection {
  /** How often any member declared a healthy member dead. */
  readonly falsePositives: number;
  /** How often a healthy member declared a healthy member dead. */
  readonly falsePositivesAtWell: number;
  /** How often a healthy member declared a slow member dead. */
  readonly slowDeclaredDead: number;
  /** Sorted crash detection times: by the first member, and by each healthy member. */
  readonly firstMs: number[];
  readonly allMs: number[];
  readonly packetsPerMemberSecond: number;
}

export function measureDetection(options: {
  slow: number;
  lifeguard: LifeguardSettings;
  durationMs: number;
  seed: number;
}): Detection {
  const settings = { ...lanSettings, lifeguard: options.lifeguard, coordinates: false };
  const world = new GossipWorld({ seed: options.seed, settings });
  world.keepSeen = false;
  for (let index = 0; index < membersCount; index++) world.add(`m${index}`);
  world.joinAll();
  world.run(settleMs);
  const slow = new Set(world.members.slice(1, 1 + options.slow));
  const crashed = new Map<WorldMember, number>();
  let [falsePositives, falsePositivesAtWell, slowDeclaredDead] = [0, 0, 0];
  const firstMs: number[] = [];
  const allMs: number[] = [];
  const seenCrash = new Set<WorldMember>();
  world.observe = (member, effect) => {
    if (effect.type !== 'member' || effect.change !== 'failed') return;
    const subject = world.member(effect.member.name);
    const crashedMs = crashed.get(subject);
    if (crashedMs !== undefined) {
      if (!seenCrash.has(subject)) firstMs.push(world.nowMs - crashedMs);
      seenCrash.add(subject);
      if (!slow.has(member)) allMs.push(world.nowMs - crashedMs);
    } else if (slow.has(subject)) {
      if (!slow.has(member)) slowDeclaredDead++;
    } else {
      falsePositives++;
      if (!slow.has(member)) falsePositivesAtWell++;
    }
  };
  const sampleLogUniform = ([min, max]: readonly [number, number]) =>
    min * (max / min) ** world.random.fraction();
  const cycle = (member: WorldMember) => {
    world.clog(member);
    world.at(world.nowMs + sampleLogUniform(blockedMs), () => {
      world.unclog(member);
      world.at(world.nowMs + sampleLogUniform(unblockedMs), () => cycle(member));
    });
  };
  const startMs = world.nowMs;
  world.packets = 0;
  for (const member of slow)
    world.at(world.nowMs + sampleLogUniform(unblockedMs), () => cycle(member));
  world.run(options.durationMs);
  const packetsPerMemberSecond = world.packets / membersCount / ((world.nowMs - startMs) / 1_000);
  for (let index = 0; index < crashes; index++) {
    const victim = world.members[membersCount - 1 - index]!;
    crashed.set(victim, world.nowMs);
    world.crash(victim);
    world.run(crashWatchMs);
  }
  firstMs.sort((a, b) => a - b);
  allMs.sort((a, b) => a - b);
  return {
    falsePositives,
    falsePositivesAtWell,
    slowDeclaredDead,
    firstMs,
    allMs,
    packetsPerMemberSecond,
  };
}
