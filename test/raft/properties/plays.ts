/**
 * Multi-step scenarios ("plays") for the rare interleavings that the protocol's subtle rules exist
 * for, which random steps reach once in a hundred thousand runs. The plan's other faults may derail
 * a scenario, and the group must survive any outcome.
 */
import type { MemberId } from '../../../src/raft/entry.ts';
import type { Append, Message, MessageType } from '../../../src/raft/message.ts';
import type { Host } from './host.ts';
import { encodeCommand } from './machine.ts';
import { type Step, TICK } from './plan.ts';
import type { World } from './world.ts';

export type Play = (world: World, step: Step) => void;

/** The duration of one phase of a scenario, which is usually enough for one round trip. */
function act(world: World): number {
  return 2 * world.delayMax + 4;
}

function cue(world: World, acts: readonly (() => void)[]): void {
  const wait = act(world);
  acts.forEach((action, i) => {
    world.whileFaulty(i * wait, action);
  });
  world.whileFaulty(acts.length * wait, () => world.heal());
}

/** The maximum number of phases in a scenario. */
const actsMax = 7;

/** Wraps a scenario so that, half of the time, no other step runs until it has ended. */
function staged(play: Play): Play {
  return (world, step) => {
    play(world, step);
    if (step.b % 2 === 0) world.events.runUntil(world.events.now + actsMax * act(world));
  };
}

function write(world: World, host: Host): void {
  const data = encodeCommand({ id: world.commands++, requiredTerm: 0 }, 0);
  host.step({ type: 'propose', entries: [{ type: 'normal', data }] });
}

/** Makes a member campaign, after the others have forgotten the previous leader. */
function elect(world: World, candidate: Host): void {
  for (const host of world.running) if (host !== candidate) host.step({ type: 'forget-leader' });
  candidate.step({ type: 'campaign' });
}

function isAppend({ type }: Message): boolean {
  return type === 'append' || type === 'snapshot';
}

/** Picks the leader and two other running voters, if they exist. */
function cast(
  world: World,
  { a, b }: Step,
): { leader: Host; second: Host; third: Host } | undefined {
  const { leader } = world;
  const others = world.running.filter((host) => {
    return host !== leader && host.raft!.core.isVoter(host.id);
  });
  if (leader === undefined || others.length < 2) return undefined;
  const [second] = others.splice(a % others.length, 1);
  const third = others[b % others.length];
  return { leader, second: second!, third: third! };
}

/**
 * Two leaders alternately overwrite one follower's log while its disk lags, so the disk finally
 * acknowledges a log that has changed and changed back.
 */
function flipFlop(world: World, step: Step): void {
  const actors = cast(world, step);
  if (actors === undefined) return;
  const { leader, second, third } = actors;
  const length = 4 * act(world);
  world.heal();
  world.passes = (message) => !isAppend(message) || message.to === third.id;
  third.slowness = { by: length + ((step.b >>> 20) % 20), until: world.events.now + 4 * length };
  cue(world, [
    () => write(world, leader),
    () => elect(world, second),
    () => elect(world, leader),
    () => {},
    () => {},
  ]);
}

/**
 * Figure 8 of the paper: an entry from an earlier term reaches a majority, but a future leader has
 * a later entry at the same index.
 */
function figureEight(world: World, step: Step): void {
  const actors = cast(world, step);
  if (actors === undefined) return;
  const { leader, second } = actors;
  world.heal();
  let passing: (message: Message) => boolean = (message) => !isAppend(message);
  world.passes = (message) => passing(message);
  cue(world, [
    () => write(world, leader),
    () => elect(world, second),
    () => {
      // Deliver entries of earlier terms, but drop appends that would add entries of the leader's
      // term.
      passing = (message) =>
        !isAppend(message) ||
        (message.type === 'append' && message.to !== second.id && !addsOwnTerm(world, message));
      elect(world, leader);
    },
    () => {},
    () => {
      passing = () => true;
      elect(world, second);
    },
    () => {},
  ]);
}

function addsOwnTerm(world: World, { to, term, previousIndex, previousTerm, entries }: Append) {
  const previous = { index: previousIndex, term: previousTerm };
  const fits = world.hosts.get(to)?.raft?.core.log.matches(previous) === true;
  return fits && entries.some((entry) => entry.term === term);
}

/**
 * A candidate crashes before its vote is durable, and immediately campaigns again in the same term
 * while the replies to its first campaign are in flight.
 */
function relapse(world: World, step: Step): void {
  const actors = cast(world, step);
  if (actors === undefined) return;
  const { leader, second } = actors;
  const length = act(world);
  world.heal();
  second.slowness = { by: 8 * length, until: world.events.now + 8 * length };
  cue(world, [
    () => write(world, leader),
    () => {
      delay(world, 'vote-reply', length);
      elect(world, second);
    },
  ]);
  world.whileFaulty(length + world.delayMax + (step.b % 4), () => {
    second.crash();
    second.slowness = { by: 0, until: 0 };
    second.start();
    second.step({ type: 'campaign' });
  });
}

/** Messages of a type take longer, until the next heal. */
function delay(world: World, type: MessageType, by: number): void {
  world.delays = (message) => (message.type === type ? by : 0);
}

/**
 * A partitioned, deposed leader receives a read while replies to its earlier heartbeats are in
 * flight.
 */
function staleRead(world: World, step: Step): void {
  const actors = cast(world, step);
  if (actors === undefined) return;
  const { leader, second } = actors;
  world.heal();
  delay(world, 'heartbeat-reply', 3 * act(world) + (step.b % 10));
  cue(world, [
    () => read(world, leader),
    () => {
      world.passes = isNeither(leader.id);
      elect(world, second);
    },
    () => write(world, second),
    () => {
      read(world, leader);
      read(world, leader);
    },
    () => {},
    () => read(world, leader),
  ]);
}

/**
 * A partitioned leader is unaware of its successor. It receives reads until its lease expires,
 * while the successor writes.
 */
function staleLease(world: World, step: Step): void {
  const actors = cast(world, step);
  if (actors === undefined) return;
  const { leader, second } = actors;
  const begins = 2 * act(world);
  world.heal();
  world.whileFaulty(0, () => read(world, leader));
  world.whileFaulty(begins, () => {
    world.passes = isNeither(leader.id);
  });
  const ends = 3 * world.plan.group.electionTicks * TICK;
  for (let after = 0; after < ends; after += TICK / 2) {
    world.whileFaulty(begins + after, () => {
      if (step.b % 4 === 0) second.step({ type: 'campaign' });
      const next = world.leader;
      if (next !== undefined && next !== leader) write(world, next);
      read(world, leader);
    });
  }
  world.whileFaulty(begins + ends, () => world.heal());
}

function isNeither(member: MemberId): (message: Message) => boolean {
  return ({ from, to }) => from !== member && to !== member;
}

export function read(world: World, host: Host): void {
  if (world.events.now < host.pausedUntil) return;
  const context = ++world.contexts;
  world.oracle.readBegan(context);
  const nowMs = host.nowMs();
  host.step({ type: 'read', context, ...(nowMs === undefined ? {} : { nowMs }) });
}

export const plays = {
  flipFlop: staged(flipFlop),
  figureEight: staged(figureEight),
  relapse: staged(relapse),
  staleRead: staged(staleRead),
  staleLease: staged(staleLease),
} satisfies Record<string, Play>;
