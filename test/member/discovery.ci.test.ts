/** Member discovery through gossip, and the handling of dead members. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { type Gossip, gossipDiscovery, openGossip } from '../../src/gossip.ts';
import {
  type DeadMemberPolicy,
  type Member,
  type MemberOptions,
  openMember,
} from '../../src/index.ts';
import { freePorts } from '../processes/ports.ts';
import { until } from '../processes/waiting.ts';

const quiet = { debug() {}, info() {}, warn() {}, error() {}, child: () => quiet };
const opened: { gossip: Gossip; member: Member }[] = [];
const directories: string[] = [];

afterEach(async () => {
  for (const { gossip, member } of opened.splice(0)) {
    await member.close();
    await gossip.close();
  }
  for (const directory of directories.splice(0)) await rm(directory, { recursive: true });
});

async function start(
  name: string,
  gossipPort: { readonly own: number; readonly join?: number },
  options: Partial<MemberOptions> = {},
): Promise<{ gossip: Gossip; member: Member }> {
  const gossip = await openGossip({
    name,
    bind: `127.0.0.1:${gossipPort.own}`,
    preset: 'local',
    settings: { tcpTimeoutMs: 10_000 },
    logger: quiet,
    ...(gossipPort.join !== undefined && { join: [`127.0.0.1:${gossipPort.join}`] }),
  });
  const dataDir = await mkdtemp(join(tmpdir(), 'quorate-discovery-'));
  directories.push(dataDir);
  const discovery = gossipDiscovery(gossip);
  const member = await openMember({ name, dataDir, discovery, logger: quiet, ...options });
  const both = { gossip, member };
  opened.push(both);
  return both;
}

/**
 * Starts three voters, then stops `c`. Returns a function that lists the members as `a` sees them.
 * Every member gets the options, because on a busy machine leadership may move.
 */
async function loseThird(
  going: 'close' | 'leave',
  options: Partial<MemberOptions>,
): Promise<() => string> {
  const [peer, one, two, three] = (await freePorts(4)) as [number, number, number, number];
  const peers = [{ name: 'a', address: `127.0.0.1:${peer}` }];
  const a = await start('a', { own: one }, { peers, ...options });
  const b = await start('b', { own: two, join: one }, options);
  const c = await start('c', { own: three, join: one }, options);
  const roles = () =>
    a.member
      .members()
      .map(({ name, role }) => `${name} ${role}`)
      .join();
  await until('three voters', () => roles() === 'a voter,b voter,c voter');
  // A member can detect a failure only after it has discovered the other member.
  const others = ({ gossip }: typeof a): number => gossipDiscovery(gossip).addresses().length;
  await until('all are known', () => others(a) === 2 && others(b) === 2);
  await c.gossip[going]();
  await c.member.close();
  return roles;
}

test('members discover each other by gossip, and a policy decides whether a dead one is removed', async () => {
  const asked: string[] = [];
  const deadMembers: DeadMemberPolicy = {
    afterMs: 1000,
    decide: ({ name }) => {
      asked.push(name);
      return 'remove';
    },
  };
  const roles = await loseThird('close', { deadMembers });
  await until('c is let go', () => roles() === 'a voter,b voter');
  expect(new Set(asked)).toEqual(new Set(['c']));
});

test('without a policy a dead member stays a voter', async () => {
  const warned: string[] = [];
  const logger = { ...quiet, warn: (_facts: object, text: string) => warned.push(text) };
  const roles = await loseThird('leave', { deadMembers: { afterMs: 500 }, logger });
  await until('a warning', () =>
    warned.some((text) => text.includes('unreachable for a long time')),
  );
  expect(roles()).toBe('a voter,b voter,c voter');
});
