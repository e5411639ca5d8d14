/** What members log at startup. Normal conditions must not be logged as problems. */
import { expect, test } from 'vitest';
import type { Member } from '../../../src/member/member.ts';
import { openMemberOn } from '../../../src/member/open-member.ts';
import type { MemberOptions } from '../../../src/member/options.ts';
import type { Logger } from '../../../src/ports/logger.ts';
import { World } from '../../../src/sim/world.ts';

interface Line {
  readonly level: string;
  readonly facts: Readonly<Record<string, unknown>>;
  readonly message: string;
}

/** Members whose logs are captured. `names` overrides the name that a node opens with. */
function membersOf(
  world: World,
  founders: readonly string[],
  more: (node: string) => Partial<MemberOptions> = () => ({}),
) {
  const lines = new Map<string, Line[]>();
  const members = new Map<string, Member>();
  const names = new Map<string, string>();
  const peers = founders.map((name) => ({ name, address: `${name}:7000` }));
  const start = (node: string): void =>
    world.node(node).run(async (ports) => {
      const kept: Line[] = [];
      lines.set(node, kept);
      const note = (level: string) => (facts: Line['facts'], message: string) =>
        void kept.push({ level, facts, message });
      const logger = Object.fromEntries(
        ['trace', 'debug', 'info', 'warn', 'error'].map((level) => [level, note(level)]),
      ) as unknown as Logger;
      const name = names.get(node) ?? node;
      const options = { name, dataDir: '', peers, logger, ...more(node) };
      const member = await openMemberOn(ports, options, {});
      await member.joined;
      members.set(node, member);
    });
  return { lines, members, names, start };
}

test('members that were removed long ago cause no warning', async () => {
  const world = new World({ seed: 78, trap: true });
  const founders = ['a', 'b', 'c', 'd'];
  const { lines, members, start } = membersOf(world, founders);
  for (const name of founders) start(name);
  await world.settleUntil(() => members.size === 4, { limitMs: 60_000 });
  let removed = false;
  const gone = members.get('d')!.id;
  void members
    .get('a')!
    .removeMember(gone)
    .then(() => {
      removed = true;
    });
  await world.settleUntil(() => removed, { limitMs: 60_000 });
  world.runFor(5000);
  world.node('a').crash({ power: 'kept' });
  members.delete('a');
  world.node('a').restart();
  await world.settleUntil(() => members.has('a'), { limitMs: 60_000 });
  world.runFor(10_000);
  const ofGone = lines.get('a')!.filter(({ facts }) => facts.peer === gone);
  expect(ofGone.filter(({ level }) => level !== 'info' && level !== 'debug')).toEqual([]);
  expect(ofGone.filter(({ facts }) => 'err' in facts)).toEqual([]);
});

test("opening a member's data directory under a different member name logs a warning", async () => {
  const world = new World({ seed: 79, trap: true });
  const { lines, members, names, start } = membersOf(world, ['a']);
  start('a');
  await world.settleUntil(() => members.size === 1, { limitMs: 60_000 });
  world.node('a').crash({ power: 'kept' });
  members.clear();
  names.set('a', 'z');
  world.node('a').restart();
  await world.settleUntil(() => members.size === 1, { limitMs: 60_000 });
  const said = lines.get('a')!.filter(({ level }) => level === 'warn');
  expect(said.map(({ facts }) => facts)).toContainEqual({ name: 'z', directoryOf: 'a' });
});

test('a peer with the wrong secret is logged once, with its address', async () => {
  const world = new World({ seed: 80, trap: true });
  const founders = ['a', 'b', 'c'];
  const secretOf = (node: string) => ({ secret: node === 'd' ? 'another' : 'of all' });
  const { lines, members, start } = membersOf(world, founders, secretOf);
  for (const name of founders) start(name);
  await world.settleUntil(() => members.size === 3, { limitMs: 60_000 });
  start('d');
  const refusals = (name: string) =>
    lines.get(name)!.filter(({ facts: { code } }) => code === 'wrong-secret');
  // The peer keeps retrying, so each member rejects it many times.
  const often = (name: string): boolean => refusals(name).length > 20;
  await world.settleUntil(() => founders.every(often), { limitMs: 60_000 });
  for (const name of founders) {
    const said = refusals(name).filter(({ level }) => level !== 'debug');
    expect(said).toMatchObject([{ level: 'warn', facts: { address: '10.0.0.4' } }]);
  }
});

test('warns when a member that is not in `peers` joins, and when it becomes unreachable', async () => {
  const world = new World({ seed: 81, trap: true });
  const founders = ['a', 'b', 'c'];
  const { lines, members, start } = membersOf(world, founders);
  for (const name of founders) start(name);
  await world.settleUntil(() => members.size === 3, { limitMs: 60_000 });
  start('web-5f7c');
  const votes = (): boolean =>
    members
      .get('a')!
      .members()
      .filter(({ role }) => role === 'voter').length === 4;
  await world.settleUntil(() => members.size === 4 && votes(), { limitMs: 60_000 });
  const warnings = (name: string): readonly string[] =>
    lines.get(name)!.flatMap(({ level, message }) => (level === 'warn' ? [message] : []));
  const notAnnounced =
    /^web-5f7c is not listed in peers \(a, b, c\) and is joining as an additional member/;
  expect(warnings('web-5f7c')).toEqual([expect.stringMatching(notAnnounced)]);
  world.node('web-5f7c').crash({ power: 'kept' });
  const ofThree = (): readonly string[] => founders.flatMap(warnings);
  await world.settleUntil(() => ofThree().length > 0, { limitMs: 60_000 });
  world.runFor(120_000);
  const missed = /^the cluster has 4 voters, and web-5f7c cannot be reached: one more failure/;
  expect(ofThree()).toEqual([expect.stringMatching(missed)]);
});

test('a silent peer is logged as timed out, not as rejected', async () => {
  const world = new World({ seed: 79, trap: true });
  const founders = ['a', 'b', 'c'];
  const { lines, members, start } = membersOf(world, founders);
  for (const name of founders) start(name);
  await world.settleUntil(() => members.size === 3, { limitMs: 60_000 });
  world.node('c').pause();
  const logged = () => lines.get('a')!.find(({ facts }) => facts.code === 'connection-lost');
  await world.settleUntil(() => logged() !== undefined, { limitMs: 60_000 });
  expect(logged()?.message).toBe('a peer connection timed out');
});
