/** Agents that start, restart, run alone or are misconfigured, on virtual time. */
import { describe, expect, test, vi } from 'vitest';
import { QuorateError } from '../../src/base/errors.ts';
import type { Gossip } from '../../src/gossip/api.ts';
import { SimulatedAgents } from './simulated-agents.ts';

const key = (fill: number) => new Uint8Array(16).fill(fill);

function eventNames(gossip: Gossip): string[] {
  const names: string[] = [];
  void (async () => {
    for await (const { name } of gossip.events()) names.push(name);
  })();
  return names;
}

describe('a join list that includes the member', () => {
  const all = ['a', 'b', 'c', 'd'];

  test('starts a cold cluster, even in two parts that cannot reach each other yet', async () => {
    const sim = new SimulatedAgents();
    for (const name of all) sim.address(name);
    sim.world.network.partition(['a', 'b'], ['c', 'd']);
    const agents: Gossip[] = [];
    for (const name of all) agents.push(await sim.start(name, all));
    expect(sim.warnings).toContainEqual(expect.stringMatching(/^a: .*running alone/));
    sim.world.network.heal();
    await sim.pass(60_000);
    expect(agents.map(({ members }) => members.alive().length)).toEqual([4, 4, 4, 4]);
  });

  test('still fails with a wrong key, as does a list without the member', async () => {
    const sim = new SimulatedAgents();
    await sim.start('a', all, { key: key(1) });
    await expect(sim.start('b', all, { key: key(2) })).rejects.toThrow('Check that the key');
    await expect(sim.start('c', ['d'])).rejects.toMatchObject({ code: 'gossip-join-failed' });
  });
});

test('reaching itself at another address is no join', async () => {
  const sim = new SimulatedAgents();
  const addresses = ['127.0.0.1:7946', sim.address('b')];
  const a = await sim.start('a', [], {
    bind: '0.0.0.0:7946',
    advertise: sim.address('a'),
    retryJoin: { addresses, intervalMs: 1_000 },
  });
  await expect(sim.settle(a.join(addresses))).rejects.toThrow("this member's own");
  await sim.start('b');
  await sim.pass(2_000);
  expect(a.members.alive()).toHaveLength(2);
});

test('a lone member keeps accepting events, also once it has company', async () => {
  const sim = new SimulatedAgents();
  const a = await sim.start('a');
  const names = eventNames(a);
  for (let count = 0; count < 1_000; count++) a.event('tick');
  await sim.start('b', ['a']);
  a.event('tick');
  await sim.pass(1);
  expect(names).toHaveLength(1_001);
});

test.each([
  [true, ['new']],
  [false, ['old', 'new']],
])(
  'with ignoreOldEvents %s, a restarted first member gets %j',
  async (ignoreOldEvents, expected) => {
    const sim = new SimulatedAgents();
    await sim.start('a');
    const b = await sim.start('b', ['a']);
    sim.crash('a');
    await sim.pass(60_000);
    b.event('old');
    const names = eventNames(await sim.start('a', [], { ignoreOldEvents }));
    await sim.pass(60_000);
    b.event('new');
    await sim.pass(60_000);
    expect(names).toEqual(expected);
  },
);

test.each([
  ['only the first member', ['a']],
  ['the first member and the old cluster', ['a', 'c']],
])('members that restart together get no old events if one joins %s', async (_, seeds) => {
  const sim = new SimulatedAgents();
  await sim.start('a');
  await sim.start('b', ['a']);
  const c = await sim.start('c', ['a']);
  c.event('old');
  await sim.pass(5_000);
  for (const name of ['a', 'b']) sim.crash(name);
  const received = [eventNames(await sim.start('a')), eventNames(await sim.start('b', seeds))];
  await sim.pass(120_000);
  c.event('new');
  await sim.pass(60_000);
  expect(received).toEqual([['new'], ['new']]);
});

test('a member gets the events that it missed during a partition', async () => {
  const sim = new SimulatedAgents();
  const names = eventNames(await sim.start('a'));
  const b = await sim.start('b', ['a']);
  sim.world.network.partition(['a'], ['b']);
  await sim.pass(60_000);
  // A member that it has not met does not make them old.
  sim.address('c');
  sim.world.network.partition(['a'], ['b', 'c']);
  await sim.start('c', ['b']);
  for (let count = 0; count < 20; count++) b.event('missed');
  await sim.pass(10_000);
  sim.world.network.heal();
  await sim.pass(60_000);
  expect(names).toHaveLength(20);
});

test.each([['a'], ['c']])(
  'a member that starts between `install` and `use` on %s is not cut off',
  async (operator) => {
    const sim = new SimulatedAgents();
    const config = { key: key(1) };
    const a = await sim.start('a', [], config);
    await sim.start('b', ['a'], config);
    await sim.settle(a.keys.install(key(2)));
    await sim.pass(10_000);
    const c = await sim.start('c', ['a'], config);
    await sim.pass(2_000);
    const { keys } = operator === 'a' ? a : c;
    expect(await sim.settle(keys.use(key(2)))).toMatchObject({ responses: 3, errors: 0 });
    expect(await sim.settle(keys.remove(key(1)))).toMatchObject({ responses: 3, errors: 0 });
    // A key that nobody has is a mistake.
    expect(await sim.settle(keys.use(key(3)))).toMatchObject({ responses: 3, errors: 3 });
  },
);

test('members that lost each other and then crashed reunite from their snapshots', async () => {
  const sim = new SimulatedAgents();
  const config = { snapshotPath: 'snapshot' };
  await sim.start('a', [], config);
  await sim.start('b', ['a'], config);
  sim.world.network.partition(['a'], ['b']);
  await sim.pass(60_000);
  for (const name of ['a', 'b']) sim.crash(name);
  sim.world.network.heal();
  const b = await sim.start('b', [], config);
  await sim.pass(1_000);
  await sim.start('a', [], config);
  await sim.pass(2_000);
  expect(b.members.alive()).toHaveLength(2);
});

test.each(['snapshotPath', 'keyringPath'])('a damaged %s is named, with a remedy', async (path) => {
  const sim = new SimulatedAgents();
  const { disk } = sim.world.node('a').ports;
  await sim.settle(new Promise((done) => disk.writeAtomically('file', Uint8Array.of(1), done)));
  await expect(sim.start('a', [], { [path]: 'file' })).rejects.toThrow(/"file".*delete it/i);
});

test('a key operation reports a keyring that was not saved, and can be repeated', async () => {
  const sim = new SimulatedAgents();
  const config = { key: key(1), keyringPath: 'keys' };
  const a = await sim.start('a', [], config);
  await sim.start('b', ['a'], config);
  await sim.pass(1_000);
  vi.spyOn(sim.world.node('b').ports.disk, 'writeAtomically').mockImplementationOnce(
    (_path, _content, done) => done(new QuorateError('disk-full', 'no space')),
  );
  const failed = await sim.settle(a.keys.install(key(2)));
  expect(failed).toMatchObject({ responses: 2, errors: 1 });
  expect([...failed.messages]).toEqual([['b', 'could not save the keyring: no space']]);
  expect(await sim.settle(a.keys.install(key(2)))).toMatchObject({ responses: 2, errors: 0 });
});

test.each([
  [{ key: key(1) }, { key: key(2) }, 'a key that this member does not have'],
  [{ key: key(1) }, {}, 'not encrypted'],
  [{}, { key: key(2) }, 'this member has no key'],
  [{ settings: { label: 'x' } }, { settings: { label: 'y' } }, 'label differs'],
  [{ settings: { label: 'x' } }, {}, 'has no label'],
])('a mismatched peer is logged once a minute (%#)', async (ours, theirs, cause) => {
  const sim = new SimulatedAgents();
  await sim.start('a', [], ours);
  await sim.start('b', [], { ...theirs, retryJoin: { addresses: ['a'], intervalMs: 1_000 } });
  await sim.pass(90_000);
  const line = expect.stringMatching(`${sim.world.node('b').ip}:.*${cause}`);
  expect(sim.warnings.filter((each) => each.startsWith('a:'))).toEqual([line, line]);
});

test('tags that are not strings arrive as their text', async () => {
  const sim = new SimulatedAgents();
  const a = await sim.start('a');
  const b = await sim.start('b', ['a'], { tags: { port: 8080, unset: undefined } as never });
  expect([...a.members.get('b')!.tags]).toEqual([['port', '8080']]);
  b.setTags({ ready: true, id: 2n ** 64n } as never);
  await sim.pass(1_000);
  const tags = Object.fromEntries(a.members.get('b')!.tags);
  expect(tags).toEqual({ ready: 'true', id: '18446744073709551616' });
});
