/**
 * Wire-compatible improvements over memberlist and Serf. Each test names the upstream problem that
 * it covers.
 */
import { describe, expect, it } from 'vitest';
import { GossipWorld, type WorldMember } from '../../bench/gossip/gossip-world.ts';
import { QuorateError } from '../base/errors.ts';
import type { GossipEffect } from './api.ts';
import { lanSettings, localSettings, wanSettings } from './presets.ts';
import { faultsOfSettings, type GossipSettings, validateSettings } from './settings.ts';
import { encodeAlive, encodePushPull, encodeSuspect, encodeUser } from './wire/messages.ts';
import { encodeLeave, encodeUserEvent } from './wire/serf-messages.ts';

const noBytes = new Uint8Array(0);
const versions = Uint8Array.of(1, 5, 2, 2, 5, 5);
const quiet = { ...lanSettings, compression: false, coordinates: false };

function cluster(size: number, settings: GossipSettings = quiet, seed = 1): GossipWorld {
  const world = new GossipWorld({ seed, settings });
  for (let index = 0; index < size; index++) world.add(`m${index}`);
  world.joinAll();
  expect(world.runUntil(() => world.agree(), 10_000)).toBe(true);
  return world;
}

const counter = (member: WorldMember, name: string): number =>
  member.core!.statistics().counters.get(name) ?? 0;
const score = (member: WorldMember): number => member.core!.statistics().healthScore;

/** Delivers a packet from an unknown sender to a member and returns the immediate effects. */
function effectsOf(world: GossipWorld, member: WorldMember, bytes: Uint8Array): GossipEffect[] {
  const effects: GossipEffect[] = [];
  world.observe = (_, effect) => effects.push(effect);
  world.input(member, { type: 'packet', from: { host: '192.0.2.1', port: 7946 }, bytes });
  world.observe = undefined;
  return effects;
}

describe('nacks that are sent before the probe deadline', () => {
  const afterCrash = (earlyNack: boolean): GossipWorld => {
    const lifeguard = { ...lanSettings.lifeguard, earlyNack, patience: false };
    const world = cluster(8, { ...quiet, lifeguard }, 3);
    world.crash(world.members[7]!);
    world.run(7_000);
    return world;
  };

  it('keep a member’s Lifeguard health score at zero when a peer crashes', () => {
    // Memberlist sends its nack after the prober's deadline. Healthy members then count it as
    // missed, and take up to eight times as long to detect failures.
    expect(
      afterCrash(false)
        .members.slice(0, 7)
        .some((member) => score(member) >= 2),
    ).toBe(true);
    for (const member of afterCrash(true).members.slice(0, 7)) expect(score(member)).toBe(0);
  });

  it('are optional: the later nacks of other implementations also keep the Lifeguard health score at zero', () => {
    const world = cluster(8, quiet, 3);
    for (const member of world.members.slice(1, 7)) {
      world.crash(member);
      const lifeguard = { ...lanSettings.lifeguard, earlyNack: false };
      world.start(member, { settings: { ...quiet, lifeguard }, incarnation: 10 });
      world.join(member, world.members[0]!);
    }
    world.run(5_000);
    world.crash(world.members[7]!);
    world.run(10_000);
    expect(counter(world.members[0]!, 'probes-failed')).toBeGreaterThan(0);
    expect(score(world.members[0]!)).toBe(0);
  });
});

describe('two members', () => {
  it('probe each other in every interval', () => {
    const world = cluster(2);
    const before = counter(world.members[0]!, 'probes');
    world.run(20_000);
    // Memberlist loses a tick whenever its list wraps around: 10 probes, not 20.
    expect(counter(world.members[0]!, 'probes') - before).toBeGreaterThanOrEqual(19);
  });

  it('detect each other’s failure within the minimum timeout', () => {
    const world = cluster(2);
    world.crash(world.members[1]!);
    const gone = () => world.members[0]!.statuses().get('m1') === 'failed';
    expect(world.runUntil(gone, 7_000)).toBe(true);
  });
});

describe('incarnations', () => {
  it('need not be persisted across a restart (memberlist #311)', () => {
    const world = cluster(5);
    const restarted = world.members[4]!;
    // Raise its incarnation with many refutations before the restart.
    for (let time = 0; time < 30; time++) {
      const tags = new Map([['time', String(time)]]);
      world.command(restarted, { type: 'set-tags', tags });
    }
    world.run(2_000);
    world.crash(restarted);
    world.run(20_000);
    expect(world.members[0]!.statuses().get('m4')).toBe('failed');
    world.start(restarted);
    // The restarted member does not join: only its alive message, at incarnation 1, reaches one
    // member. Memberlist ignores that as stale, so its cluster would still consider the member
    // dead.
    const alive = {
      incarnation: 1,
      node: 'm4',
      address: restarted.address,
      meta: noBytes,
      versions,
    };
    world.input(world.members[0]!, {
      type: 'packet',
      from: restarted.address,
      bytes: encodeAlive(alive),
    });
    world.input(restarted, {
      type: 'packet',
      from: world.members[0]!.address,
      bytes: encodeAlive({ ...alive, node: 'm0', address: world.members[0]!.address }),
    });
    const back = () => world.members.slice(0, 4).every((m) => m.statuses().get('m4') === 'alive');
    expect(world.runUntil(back, 3_000)).toBe(true);
  });

  it('do not overflow at the maximum value', () => {
    const world = cluster(2);
    const [member] = world.members;
    const accusation = { incarnation: 0xffff_ffff, node: 'm0', from: 'm1' };
    effectsOf(world, member!, encodeSuspect(accusation));
    expect(member!.core!.incarnation).toBe(1);
    expect(counter(member!, 'incarnation-exhausted')).toBe(1);
  });
});

describe('an incompatible cluster', () => {
  it('is rejected with an error on both sides', () => {
    const world = cluster(2);
    const [member] = world.members;
    const future = Uint8Array.of(6, 9, 7, 2, 5, 5);
    const node = { name: 'new', address: { host: '10.9.9.9', port: 7946 }, meta: noBytes };
    const nodes = [{ ...node, incarnation: 1, state: 'alive' as const, versions: future }];
    const bytes = encodePushPull({ join: true, nodes, userState: noBytes });
    const effects: GossipEffect[] = [];
    world.observe = (_, effect) => effects.push(effect);
    world.input(member!, { type: 'stream-accepted', stream: 1_001, from: node.address });
    world.input(member!, { type: 'stream-data', stream: 1_001, bytes });
    // Memberlist would respond to such a join as usual, and then drop it without an error.
    const written = effects.find((effect) => effect.type === 'write-stream');
    expect(written?.bytes[0]).toBe(13);
    expect(Buffer.from(written!.bytes).toString('latin1')).toContain('incompatible');
    expect(effects.some((effect) => effect.type === 'log' && effect.level === 'error')).toBe(true);
    expect(member!.core!.member('new')).toBeUndefined();
  });

  it('makes a join fail with its reason', () => {
    const world = cluster(1);
    const [member] = world.members;
    world.command(member!, {
      type: 'join',
      request: 9,
      addresses: [{ host: '10.9.9.9', port: 7946 }],
    });
    const stream = 2;
    const node = { name: 'new', address: { host: '10.9.9.9', port: 7946 }, meta: noBytes };
    const nodes = [
      {
        ...node,
        incarnation: 1,
        state: 'alive' as const,
        versions: Uint8Array.of(6, 9, 7, 2, 5, 5),
      },
    ];
    const bytes = encodePushPull({ join: true, nodes, userState: noBytes });
    world.input(member!, { type: 'stream-data', stream, bytes });
    const done = member!.seen.find((effect) => effect.type === 'done');
    expect(done?.outcome).toMatchObject({ type: 'join', joined: 0 });
    expect(JSON.stringify(done?.outcome)).toContain('incompatible');
  });
});

describe('labels', () => {
  it('separate clusters that share addresses (consul #260)', () => {
    const world = new GossipWorld({ seed: 1, settings: { ...quiet, label: 'red' } });
    const [red, blue] = [
      world.add('red'),
      world.add('blue', { settings: { ...quiet, label: 'blue' } }),
    ];
    world.join(red, blue);
    world.join(blue, red);
    world.run(15_000);
    expect([...red.statuses().keys()]).toEqual(['red']);
    expect([...blue.statuses().keys()]).toEqual(['blue']);
    const done = red.seen.find((effect) => effect.type === 'done');
    expect(done?.outcome).toMatchObject({ joined: 0 });
  });
});

describe('limits on events', () => {
  const event = (name: string, lamportTime: number, bytes = 100) =>
    encodeUser(
      encodeUserEvent({
        lamportTime,
        name,
        payload: new Uint8Array(bytes).fill(lamportTime),
        coalesce: false,
      }),
    );

  it('keep one busy event name from evicting all others', () => {
    const world = cluster(3, { ...quiet, broadcastsMax: 300, userEventsPerNameMax: 100 });
    const [member] = world.members;
    world.pause(world.members[1]!);
    world.pause(world.members[2]!);
    effectsOf(world, member!, event('quiet', 1));
    // Serf has one queue for all event names, and drops its oldest events unsent.
    for (let time = 2; time < 500; time++) effectsOf(world, member!, event('loud', time));
    expect(member!.core!.statistics().eventQueue).toBeLessThanOrEqual(101);
    expect(counter(member!, 'events-group-full')).toBeGreaterThan(300);
    world.resume(world.members[1]!);
    const heard = () =>
      world.members[1]!.seen.some(
        (effect) => effect.type === 'user-event' && effect.name === 'quiet',
      );
    expect(world.runUntil(heard, 10_000)).toBe(true);
  });

  it('reject a sender that is too fast instead of dropping its earlier events', () => {
    const world = cluster(2, { ...quiet, userEventsPerNameMax: 5 });
    const tell = (index: number) =>
      world.command(world.members[0]!, {
        type: 'user-event',
        name: 'loud',
        payload: Uint8Array.of(index),
      });
    for (let index = 0; index < 5; index++) tell(index);
    expect(() => tell(5)).toThrow(QuorateError);
  });

  it('drop events too large for a packet, which would stay queued forever (consul #7960)', () => {
    const world = cluster(2);
    effectsOf(world, world.members[0]!, event('huge', 1, 2_000));
    expect(counter(world.members[0]!, 'events-too-large')).toBe(1);
    expect(world.members[0]!.core!.statistics().eventQueue).toBe(0);
    expect(world.members[0]!.seen.filter((effect) => effect.type === 'user-event')).toHaveLength(1);
  });
});

describe('settings', () => {
  it('of the presets are valid', () => {
    for (const settings of [lanSettings, wanSettings, localSettings]) {
      expect(faultsOfSettings(settings)).toEqual([]);
      expect(settings.probeIntervalMs).toBeGreaterThan(settings.probeTimeoutMs * 1.6);
    }
  });

  it.each([
    [{ probeTimeoutMs: 2_000 }, 'probeTimeoutMs'],
    [{ probeTimeoutMs: Number.NaN }, 'probeTimeoutMs'],
    [{ gossipNodes: 0 }, 'gossipNodes'],
    [{ gossipNodes: 2.5 }, 'integer'],
    [{ label: 'x'.repeat(256) }, 'label'],
    [{ queryBytesMax: 1_400 }, 'queryBytesMax'],
    [{ deadRetentionMs: 1 }, 'deadRetentionMs'],
    [{ coalesceQuietMs: 5 }, 'coalesceQuietMs'],
  ])('%j are rejected (memberlist #149)', (change, part) => {
    expect(() => validateSettings({ ...lanSettings, ...change })).toThrow(part);
  });
});

describe('join and leave intent messages', () => {
  const leave = (node: string, lamportTime: number, prune = false) =>
    encodeUser(encodeLeave({ lamportTime, node, prune }));

  it('for unknown members are bounded, and gossiped once (consul #7960, #8179)', () => {
    const world = cluster(2, { ...quiet, recentIntentsMax: 50, broadcastsMax: 200 });
    const [member] = world.members;
    for (let index = 0; index < 1_000; index++)
      effectsOf(world, member!, leave(`ghost${index}`, 5));
    expect(member!.core!.statistics().intentQueue).toBeLessThanOrEqual(200);
    world.run(10_000);
    expect(member!.core!.statistics().intentQueue).toBe(0);
    effectsOf(world, member!, leave('ghost999', 5));
    expect(member!.core!.statistics().intentQueue).toBe(0);
  });

  it('for a member that left are recorded, not rebroadcast forever (consul #8179)', () => {
    const world = cluster(3);
    world.command(world.members[2]!, { type: 'leave', request: 1 });
    world.run(15_000);
    const [member] = world.members;
    effectsOf(world, member!, leave('m2', 5_000));
    expect(member!.core!.statistics().intentQueue).toBe(1);
    world.run(10_000);
    effectsOf(world, member!, leave('m2', 5_000));
    expect(member!.core!.statistics().intentQueue).toBe(0);
  });

  it('that force a live member to leave expire even if it cannot refute (serf #359)', () => {
    const world = cluster(3);
    const [a, b, c] = world.members;
    // c never learns that it is said to be leaving: only b gets the intent, and b's gossip is lost.
    world.loss = 1;
    effectsOf(world, b!, leave('m2', 5_000));
    expect(b!.statuses().get('m2')).toBe('leaving');
    world.loss = 0;
    world.run(60_000);
    for (const member of [a!, b!, c!]) expect(member.statuses().get('m2')).toBe('alive');
  });

  it("that force a live member to leave are refuted once, even if their Lamport time equals that of the member's last join", () => {
    const world = cluster(2);
    const [, member] = world.members;
    const lamportTime = member!.core!.lamportTimes.member - 1;
    effectsOf(world, member!, leave('m1', lamportTime));
    expect(counter(member!, 'leave-refuted')).toBe(1);
    effectsOf(world, member!, leave('m1', lamportTime));
    expect(counter(member!, 'leave-refuted')).toBe(1);
  });

  it.each([0, 1, 2, 3, 20])(
    'for a join supersede a leave that is %i ahead of the clock of the seed (serf #359)',
    (ahead) => {
      const world = cluster(2);
      const [seed, other] = world.members;
      world.run(5_000);
      // A leave that is learned by push/pull is not gossiped, so the seed never hears of it.
      world.loss = 1;
      effectsOf(world, other!, leave('back', seed!.core!.lamportTimes.member + ahead));
      world.run(1_000);
      expect(other!.core!.statistics().intentQueue).toBe(0);
      world.loss = 0;
      world.command(world.add('back'), { type: 'join', request: 1, addresses: [seed!.address] });
      world.run(800);
      expect(other!.statuses().get('back')).toBe('alive');
    },
  );

  it('that force a live member to leave are refuted if only a push/pull reveals them', () => {
    const world = cluster(2);
    const [observer, member] = world.members;
    // Outlast the early state syncs that follow a join.
    world.run(20_000);
    world.loss = 1;
    effectsOf(world, observer!, leave('m1', 5_000));
    world.run(1_000);
    world.loss = 0;
    world.run(1_000);
    expect(observer!.statuses().get('m1')).toBe('leaving');
    world.command(observer!, { type: 'join', request: 1, addresses: [member!.address] });
    world.run(1_000);
    expect(observer!.statuses().get('m1')).toBe('alive');
  });

  it('that force a failed member to leave take effect although the sender missed its last join', () => {
    const world = cluster(3);
    const [sender, other, crashed] = world.members;
    world.run(20_000);
    world.partition([sender!]);
    world.join(crashed!, other!);
    world.run(2_000);
    world.crash(crashed!);
    world.heal();
    const statuses = () => [sender!, other!].map((each) => each.statuses().get('m2'));
    world.runUntil(() => statuses().every((status) => status === 'failed'), 60_000);
    world.command(sender!, { type: 'force-leave', request: world.nextRequest(), name: 'm2' });
    expect(sender!.core!.lamportTimes.member).toBeLessThan(other!.core!.lamportTimes.member);
    world.run(120_000);
    expect(statuses()).toEqual(['left', 'left']);
  });

  it('that force a live member to leave are refuted', () => {
    const world = cluster(3);
    world.command(world.members[0]!, { type: 'force-leave', request: 1, name: 'm2' });
    expect(world.members[0]!.statuses().get('m2')).toBe('leaving');
    expect(world.runUntil(() => world.agree(), 3_000)).toBe(true);
  });
});

describe('dead members', () => {
  it('that were pruned stay gone after a stale push/pull (consul #9962, memberlist #312)', () => {
    const world = cluster(5);
    const [a, , , stale, dead] = world.members;
    // One member is partitioned and still considers the dead one alive.
    world.partition([stale!]);
    world.crash(dead!);
    world.run(15_000);
    world.command(a!, { type: 'force-leave', request: 1, name: 'm4', prune: true });
    // Memberlist forgets the dead after 30 s, so that any stale record revives them.
    world.run(60_000);
    expect(a!.core!.member('m4')).toBeUndefined();
    const told: string[] = [];
    world.observe = (member, effect) => {
      if (effect.type === 'member' && effect.change === 'join' && effect.member.name === 'm4') {
        told.push(member.name);
      }
    };
    const node = { name: 'm4', address: dead!.address, meta: noBytes, incarnation: 1, versions };
    const nodes = [{ ...node, state: 'alive' as const }];
    const bytes = encodePushPull({ join: false, nodes, userState: noBytes });
    world.input(a!, { type: 'stream-accepted', stream: 1_001, from: stale!.address });
    world.input(a!, { type: 'stream-data', stream: 1_001, bytes });
    world.heal();
    world.run(60_000);
    expect(told).toEqual([]);
    expect(a!.core!.member('m4')).toBeUndefined();
  });

  it('release their name to a new address after a delay (memberlist #157)', () => {
    const world = cluster(4);
    world.crash(world.members[3]!);
    world.run(50_000);
    const replaced = world.add('m3', { address: { host: '10.8.8.8', port: 7946 } });
    world.join(replaced, world.members[0]!);
    const back = () => {
      const seen = world.members[0]!.core!.member('m3');
      return seen?.status === 'alive' && seen.address.host === '10.8.8.8';
    };
    expect(world.runUntil(back, 5_000)).toBe(true);
  });
});
