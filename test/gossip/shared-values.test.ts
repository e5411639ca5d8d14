/** Shared values through leaves, returns, wrong clocks and limits, on virtual time. */
import { describe, expect, test } from 'vitest';
import type { GossipConfig } from '../../src/gossip/api.ts';
import { SimulatedAgents } from './simulated-agents.ts';

const dayMs = 86_400_000;

/** Starts the members a, b and so on, each with the map `m` open. */
async function cluster(size: number, config: GossipConfig = {}) {
  const sim = new SimulatedAgents();
  const start = async (name: string, own: GossipConfig = {}) => {
    const gossip = await sim.start(name, name === 'a' ? [] : ['a'], { ...config, ...own });
    return { gossip, map: gossip.map<unknown>('m') };
  };
  const members = [];
  for (const name of ['a', 'b', 'c', 'd'].slice(0, size)) members.push(await start(name));
  await sim.pass(2_000);
  const [a, b, c, d] = members;
  return { sim, start, a: a!, b: b!, c: c!, d: d! };
}

describe('leave()', () => {
  test('passes on more than gossip could, without a warning', async () => {
    const { sim, a, b, c } = await cluster(3);
    for (let index = 0; index < 500; index++) c.map.set(`k${index}`, 'x'.repeat(500));
    await sim.settle(c.gossip.leave());
    expect([a.map.size, b.map.size, sim.warnings]).toEqual([500, 500, []]);
  });

  test('counts a member that has just pulled, although its tag has not arrived', async () => {
    const { sim, start, a } = await cluster(1);
    const b = await start('b');
    await sim.settle(b.gossip.pullValues());
    expect(a.gossip.members.get('b')?.tags.size).toBe(0);
    a.map.set('k', 1);
    await sim.settle(a.gossip.leave());
    expect([b.map.get('k'), sim.warnings]).toEqual([1, []]);
  });

  test('does not count a member that is leaving too', async () => {
    const { sim, a, b } = await cluster(2);
    b.map.set('k', 1);
    await sim.settle(Promise.all([a.gossip.leave(), b.gossip.leave()]), 4_000);
    expect(sim.warnings).toContainEqual(expect.stringMatching(/^b: leaving with.*"m\/k"/));
  });

  test('finds the one member that stays among many that leave', async () => {
    const { sim, start, a } = await cluster(1);
    const others = [];
    for (const name of 'bcdefgh') others.push(await start(name));
    await sim.pass(5_000);
    for (const { gossip, map } of others) map.set(gossip.name, 1);
    await sim.settle(Promise.all(others.map(({ gossip }) => gossip.leave())));
    expect([a.map.size, sim.warnings]).toEqual([7, []]);
  });

  test('gives up on an unreachable member, and names the keys', async () => {
    const { sim, b } = await cluster(2);
    sim.crash('a');
    b.map.set('k', 1);
    await sim.settle(b.gossip.leave(), 16_500);
    expect(sim.warnings).toContainEqual(expect.stringMatching(/^b: leaving with.*"m\/k"/));
  });

  test.each(['leave', 'close'] as const)(
    'once %s() is done, writes throw and loops end',
    async (stop) => {
      const { sim, b } = await cluster(2);
      const value = b.gossip.value('v');
      b.map.set('k', 1);
      await sim.settle(b.gossip[stop]());
      const writes = [
        () => b.map.set('k', 2),
        () => b.map.delete('k'),
        () => b.map.delete('absent'),
        () => value.set(1),
        () => value.delete(),
      ];
      for (const write of writes)
        expect(write).toThrow(expect.objectContaining({ code: 'gossip-stopped' }));
      expect(b.map.get('k')).toBe(1);
      for (const each of [b.map, value]) expect(await Array.fromAsync(each.changes())).toEqual([]);
    },
  );

  test('a write during leave() warns', async () => {
    const { sim, b } = await cluster(2);
    const stopping = b.gossip.leave();
    b.map.set('late', 1);
    await sim.settle(stopping);
    expect(sim.warnings).toEqual([expect.stringMatching(/written after leave.*"m\/late"/)]);
  });
});

test('members that return under their names are alive and share values', async () => {
  const { sim, start, a, b, c } = await cluster(3);
  for (const { gossip } of [c, b]) await sim.settle(gossip.leave());
  const second = await start('b');
  const changes = second.gossip.members.changes();
  await sim.pass(2_000);
  const third = await start('c');
  await sim.settle(a.gossip.leave());
  second.map.set('k', 1);
  await sim.pass(1_000);
  expect(third.map.get('k')).toBe(1);
  for await (const { change, member } of changes) {
    if (member.name !== 'c') continue;
    expect([change, member.status]).toEqual(['join', 'alive']);
    break;
  }
});

describe('pullValues()', () => {
  test('waits for a busy member although the new ones have values of their own', async () => {
    const { sim, a, b, c, d } = await cluster(4);
    a.map.set('setting', 1);
    const pulls = [b, c, d].map(async ({ gossip, map }) => {
      map.set(gossip.name, 1);
      await gossip.pullValues();
      return map.get('setting');
    });
    await sim.pause('a', 3_000);
    expect(await sim.settle(Promise.all(pulls))).toEqual([1, 1, 1]);
  });

  test('resolves if nobody has values, and then needs only one member that has pulled', async () => {
    const { sim, start, a, b, c } = await cluster(3);
    await sim.settle(Promise.all([a, b, c].map(({ gossip }) => gossip.pullValues())), 100);
    sim.crash('b');
    const d = await start('d');
    expect(['a', 'c']).toContain(await sim.settle(d.gossip.pullValues(), 3_000));
  });

  test('waits for a join in the background', async () => {
    const { sim, a } = await cluster(1);
    a.map.set('setting', 1);
    const retryJoin = { addresses: [sim.address('a')] };
    const pulled = sim.open('b', { retryJoin }).then((b) => b.pullValues());
    expect(await sim.settle(pulled)).toBe('a');
  });

  test('waits for the join of the member that it has joined', async () => {
    const { sim, a } = await cluster(1);
    a.map.set('setting', 1);
    sim.world.node('a').pause();
    (await sim.start('b', [], { retryJoin: { addresses: ['a'] } })).map('m');
    const c = await sim.start('c', ['b']);
    const pulled = c.pullValues().then(() => c.map('m').get('setting'));
    await sim.pause('a', 3_000);
    expect(await sim.settle(pulled)).toBe(1);
  });

  test('finishes over a link whose round trip takes seconds', async () => {
    const { sim, start, a } = await cluster(1, { preset: 'wan' });
    sim.world.network.setFaults({ delayMs: [600, 600] });
    const b = await start('b');
    const writer = () => a.map.set('k', sim.world.nowMs);
    for (let ms = 0; ms < 20_000; ms += 100) sim.world.after(ms, 'write', writer);
    expect(await sim.settle(b.gossip.pullValues(), 15_000)).toBe('a');
  });

  test('ends if a live member never responds', async () => {
    const sim = new SimulatedAgents();
    await sim.start('mute', [], { tags: { 'quorate-values': '1' } });
    const a = await sim.start('a', ['mute']);
    await expect(sim.settle(a.pullValues(), 70_000)).rejects.toMatchObject({ code: 'timeout' });
    // The response of an empty member does not stand in for it.
    const b = await sim.start('b', ['a']);
    await expect(sim.settle(b.pullValues(), 70_000)).rejects.toThrow('such as "mute"');
  });
});

describe('a wrong clock', () => {
  test('that was ahead once delays only the write that it dated, which a later one beats', async () => {
    const { sim, a, b } = await cluster(2);
    sim.setClockError('b', dayMs);
    b.map.set('early', 1);
    b.map.set('contended', 'older');
    b.map.set('deleted', 'older');
    sim.setClockError('b', 0);
    b.map.set('later', 2);
    await sim.pass(500);
    expect([...a.map]).toEqual([['later', 2]]);
    a.map.set('contended', 'newer');
    a.map.set('deleted', 'newer');
    a.map.delete('deleted');
    await sim.pass(30_000);
    const expected = { early: 1, later: 2, contended: 'newer' };
    expect([a, b].map(({ map }) => Object.fromEntries(map))).toEqual([expected, expected]);
  });

  test.each([
    [dayMs, /^b: a member rejects.*"m\/k"/],
    [-dayMs, /^b: shared values written here lose.*"m\/k"/],
  ])('that stays off by %d ms is reported to the writer', async (errorMs, warning) => {
    const { sim, a, b } = await cluster(2);
    sim.setClockError('b', errorMs);
    a.map.set('k', 'first');
    await sim.pass(1_000);
    b.map.set('k', 'second');
    await sim.pass(60_000);
    expect(sim.warnings.filter((line) => warning.test(line))).toHaveLength(1);
  });

  test('that was behind once is reported if the write loses to an earlier one', async () => {
    const { sim, a, b } = await cluster(2);
    sim.setClockError('b', -dayMs);
    a.map.set('k', 'first');
    await sim.pass(1_500);
    for (const key of ['k', 'replaced']) b.map.set(key, 'second');
    sim.setClockError('b', 0);
    await sim.pass(1_000);
    a.map.set('replaced', 'third');
    await sim.pass(60_000);
    expect(sim.warnings.filter((line) => line.includes('keys'))).toEqual([
      expect.stringMatching(/^b: shared values written here lose.*\["m\/k"\]/),
    ]);
  });

  test('that jumps ahead does not reap a deletion', async () => {
    const { sim, a, b } = await cluster(2);
    a.map.set('k', 1);
    await sim.pass(1_000);
    sim.world.network.partition(['a'], ['b']);
    b.map.delete('k');
    sim.setClockError('b', 2 * dayMs);
    await sim.pass(70_000);
    sim.setClockError('b', 0);
    sim.world.network.heal();
    await sim.pass(60_000);
    expect([a.map.has('k'), b.map.has('k')]).toEqual([false, false]);
  });
});

test.each(['é'.repeat(128), 'cut \ud83d'])('a member named %j can write', async (name) => {
  const { sim, start, a } = await cluster(1);
  const b = await start('b', { name });
  b.map.set(7 as unknown as string, 1);
  await sim.settle(b.gossip.leave());
  expect([[...a.map], sim.warnings]).toEqual([[['7', 1]], []]);
});

test('members whose names differ only after 128 bytes agree on simultaneous writes', async () => {
  const { sim, start, a } = await cluster(1);
  const twins = [await start('b', { name: `${'é'.repeat(70)}b` })];
  twins.push(await start('c', { name: `${'é'.repeat(70)}c` }));
  for (const [index, { map }] of twins.entries()) map.set('k', index);
  await sim.pass(30_000);
  expect([a, ...twins].map(({ map }) => map.get('k'))).toEqual([1, 1, 1]);
});

describe('a full map', () => {
  test('names tombstones as the cause, and has space once they expire', async () => {
    const { sim, a } = await cluster(1, { values: { entriesMax: 2, tombstoneMs: 1_000 } });
    for (const key of ['x', 'y']) {
      a.map.set(key, 1);
      a.map.delete(key);
    }
    expect(() => a.map.set('z', 1)).toThrow(/2 keys are tombstones.*lower `values.tombstoneMs`/);
    await sim.pass(1_000);
    a.map.set('z', 1);
  });

  test('on a peer is reported to the writer', async () => {
    const { sim, start } = await cluster(1, { values: { entriesMax: 1 } });
    const b = await start('b', { values: {} });
    for (const key of ['x', 'y']) b.map.set(key, 1);
    await sim.pass(30_000);
    expect(sim.warnings).toContainEqual(expect.stringMatching(/^b: a member has no space.*"m\/y"/));
  });
});
