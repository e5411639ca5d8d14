/** Cluster tokens: a process configured for another cluster is rejected. */
import { beforeAll, describe, expect, it } from 'vitest';
import type { Member } from '../../../src/member/member.ts';
import { openMemberOn } from '../../../src/member/open-member.ts';
import type { MemberOptions } from '../../../src/member/options.ts';
import { World } from '../../../src/sim/world.ts';

const peers = ['a', 'b', 'c'].map((name) => ({ name, address: `${name}:7000` }));
const join = ['a:7000'];
let world: World;
let first: Member;

/** Opens a member on its own machine. Returns the member names, or the error code. */
async function open(node: string, options: Partial<MemberOptions>): Promise<string> {
  let result: string | undefined;
  world.node(node).run(async (ports) => {
    try {
      const own = { name: node, dataDir: '', listen: `${node}:7000`, secret: 'of all' };
      const member = await openMemberOn(ports, { ...own, ...options }, {});
      await member.joined;
      if (node === 'a') first = member;
      result = member
        .members()
        .map(({ name }) => name)
        .join(' ');
    } catch (error) {
      result = (error as { code: string }).code;
    }
  });
  const beganMs = world.nowMs;
  await world.settleUntil(() => result !== undefined, { limitMs: 60_000 });
  if (result === 'wrong-cluster') expect(world.nowMs - beganMs).toBeLessThan(2000);
  return result!;
}

beforeAll(async () => {
  world = new World({ seed: 88, trap: true });
  const founders = peers.map(({ name }) => open(name, { peers, clusterToken: 'production' }));
  expect(await Promise.all(founders)).toEqual(['a b c', 'a b c', 'a b c']);
});

describe('a process with a different clusterToken', () => {
  it.each([
    ['is told of the members', { peers }],
    [
      'is among its peers itself',
      { name: 'd', peers: [...peers, { name: 'd', address: 'd:7000' }] },
    ],
    ['asks to join', { join }],
    ['has the name of a member', { name: 'b', peers }],
    ['wants to replace a member', { name: 'b', join, replaceLostDisk: true }],
  ])('is rejected with wrong-cluster if it %s', async (what, options) => {
    const node = `staging ${what}`.replaceAll(' ', '-');
    expect(await open(node, { clusterToken: 'staging', ...options })).toBe('wrong-cluster');
    expect(first.members()).toHaveLength(3);
  });
});

it('a process with the same token, or without one, joins', async () => {
  expect(await open('e', { clusterToken: 'production', join })).toBe('a b c e');
  expect(await open('f', { clusterToken: 'production', peers })).toBe('a b c e f');
  expect(await open('g', { join })).toBe('a b c e f g');
  expect(await open('h', { peers })).toBe('a b c e f g h');
});

it('a cluster bootstrapped by a single member rejects a joining process with a different clusterToken', async () => {
  expect(await open('lone', { clusterToken: 'production' })).toBe('lone');
  const join = ['lone:7000'];
  expect(await open('m', { clusterToken: 'staging', join })).toBe('wrong-cluster');
  expect(await open('n', { clusterToken: 'production', join })).toBe('lone n');
});
