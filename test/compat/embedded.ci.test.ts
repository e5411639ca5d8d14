/**
 * Each release's member data opens intact: machines in memory and on disk, sessions and backups.
 */
import { readFileSync } from 'node:fs';
import path from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import * as quorate from '../../src/index.ts';
import { freePorts } from '../processes/ports.ts';
import { type Fixture, fixtures } from './fixtures.ts';
import { defineMachines, Sum, smallFiles, values } from './machines.mjs';

const machines = defineMachines(quorate);

/** The state that the commands of write-embedded.mjs produce. */
const inventory = {
  left: 88,
  rate: 13.5,
  notes: {
    by: 'n2',
    tags: ['new', ...Array.from({ length: 12 }, (_, i) => `${i + 1}`.padEnd(3, '.'))],
  },
  things: new Map(values.slice(0, -1) as [quorate.Key, unknown][]),
  byDay: Array.from({ length: 12 }, (_, i) => [i + 1, `${i + 1}`.padEnd(500, '.')]),
  names: ['n0', 'n1', 'n2', 'n3', 'n4'],
  queue: Array.from({ length: 11 }, (_, i) => ({ day: i + 2, name: `n${(i + 2) % 5}` })),
};

type Opened = Awaited<ReturnType<typeof openGroups>>;

async function openGroups(member: quorate.Member) {
  return {
    memory: await member.group('memory', machines.memory),
    disk: await member.group('disk', machines.disk),
    tickets: await member.group('tickets', machines.tickets.second),
    sum: await member.group('sum', new Sum()),
  };
}

async function open(options: quorate.MemberOptions): Promise<quorate.Member> {
  const member = await quorate.openMember({ tickMs: 20, requestTimeoutMs: 60_000, ...options });
  onTestFinished(() => member.close());
  return member;
}

/** Asserts that all of the release's data is present and in effect. */
async function expectWhole(
  { release, facts }: Fixture,
  { memory, disk, tickets, sum }: Opened,
): Promise<void> {
  for (const [name, group] of Object.entries({ memory, disk })) {
    expect(await group.queries.all()).toEqual(inventory);
    // A retry returns the original result and has no effect.
    const session = { client: 'writer', sequence: 2 };
    expect(await group.commands.put(values[1], { session })).toBe(2);
    const idempotencyKey = 'drop gone';
    expect(await group.commands.drop('gone', { idempotencyKey })).toBe(true);
    expect(await group.queries.all()).toEqual(inventory);
    expect(group.machine.hash()).toBe(facts.embedded.groups[name]!.hash);
  }
  // Only a query ensures that this member has applied the group's log.
  expect(await tickets.queries.sold()).toBe(7);
  expect(tickets.machine.activeVersion).toBe(2);
  expect(await tickets.queries.doubled()).toBe(14);
  // Release 0.1 reset `seats` to its initial 100 when it activated version 2. An upgrade that it
  // logged must replay with the same result.
  expect(await tickets.queries.seats()).toBe(release === '0.1' ? 100 : 0);
  expect(tickets.machine.hash()).toBe(facts.embedded.groups.tickets!.hash);
  const session = { client: 'adder', sequence: 3 };
  expect(await sum.propose(Uint8Array.of(3), { session })).toBe(6);
  expect(await sum.read(({ total }) => total)).toBe(6);
}

describe.each(fixtures)('data written by release $release', (fixture) => {
  const { unpacked } = fixture;

  test('opens with all its groups at new addresses, with one member absent, which returns later', async () => {
    const folder = unpacked('embedded');
    const names = ['a', 'b', 'c'];
    const ports = await freePorts(names.length);
    const peers = names.map((name, i) => ({ name, address: `127.0.0.1:${ports[i]}` }));
    const start = (name: string) =>
      open({ name, dataDir: path.join(folder, name), peers, ...smallFiles });
    const members = await Promise.all(['b', 'c'].map(start));
    const opened = await Promise.all(members.map(openGroups));
    for (const groups of opened) await expectWhole(fixture, groups);
    const returned = await start('a');
    const groups = await openGroups(returned);
    await expectWhole(fixture, groups);
    expect([returned, ...members].map(({ id }) => id)).toEqual([1, 2, 3]);
    expect(await opened[0]!.memory.commands.put(['new', 1])).toBe(6);
    expect((await groups.memory.queries.all()).things.get('new')).toBe(1);
  });

  test.each(['member', 'directory'])(
    'restores as a new cluster from the backup of a %s',
    async (kind) => {
      const from = quorate.backupFile(path.join(unpacked('backups'), `${kind}.backup`));
      const dataDir = path.join(unpacked('gossip'), 'restored');
      await quorate.restoreMember({ from, name: 'new', dataDir });
      await expectWhole(fixture, await openGroups(await open({ name: 'new', dataDir })));
    },
  );

  test('includes a group backup that can be restored and exported as JSON lines', async () => {
    const folder = unpacked('backups');
    const from = quorate.backupFile(path.join(folder, 'group.backup'));
    const member = await open({ name: 'new', dataDir: path.join(folder, 'new') });
    const group = await member.restoreGroup('later', machines.memory, from);
    expect(await group.queries.all()).toEqual(inventory);
    const lines: string[] = [];
    for await (const line of quorate.exportBackup(from)) lines.push(`${line}\n`);
    expect(lines.join('')).toBe(readFileSync(path.join(folder, 'memory.jsonl'), 'utf8'));
  });
});
