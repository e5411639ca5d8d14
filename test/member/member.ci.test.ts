/** Members on real ports and disks: requests, leadership, life cycle. */
import { connect } from 'node:net';
import path from 'node:path';
import { afterEach, describe, expect, test } from 'vitest';
import {
  type Group,
  type Leadership,
  type Member,
  type MemberOptions,
  openMember,
  type TestCluster,
  testCluster,
} from '../../src/index.ts';
import { temporaryDirectory } from '../../src/platform/files/temporary-directory.ts';
import { silentLogger } from '../../src/ports/logger.ts';
import { freePorts } from '../processes/ports.ts';
import { patienceMs, until } from '../processes/waiting.ts';
import { bytes, Journal, text } from './journal.ts';
import { steady } from './steady.ts';

const settings = { log: { segmentBytes: 2 ** 22, reserveBytes: 0, spareSegmentsMax: 0 } };
const quick = {
  tickMs: 10,
  requestTimeoutMs: patienceMs,
  logger: silentLogger,
  settings: { ...settings, entryBytesMax: 2 ** 20 },
} satisfies Partial<MemberOptions>;

const ends: (() => Promise<unknown>)[] = [];
afterEach(async () => {
  for (const end of ends.splice(0).reverse()) await end();
});

async function folder(): Promise<string> {
  const directory = await temporaryDirectory();
  ends.push(() => directory.remove());
  return directory.path;
}

async function open(options: MemberOptions): Promise<Member> {
  const member = await openMember({ ...quick, ...options });
  ends.push(() => member.close());
  return member;
}

async function cluster(options: Partial<MemberOptions> = {}): Promise<TestCluster> {
  const opened = await testCluster({ options: { ...quick, ...options } });
  ends.push(() => opened.close());
  return opened;
}

const addressOf = ({ address }: Member): string => `${address.host}:${address.port}`;

async function leaderOf(groups: readonly Group<Journal>[]): Promise<Group<Journal>> {
  await until('a leader', () => groups.some(({ leadership }) => leadership.isLeader));
  return groups.find(({ leadership }) => leadership.isLeader)!;
}

/** The replicas other than the leader. */
async function followersOf(groups: readonly Group<Journal>[]): Promise<Group<Journal>[]> {
  const leader = await leaderOf(groups);
  return groups.filter((group) => group !== leader);
}

describe('a cluster', () => {
  test('bootstrapped by three members accepts writes on each and reads them on all', async () => {
    const dir = await folder();
    const ports = await freePorts(3);
    const peers = ports.map((port, i) => ({ name: `m${i}`, address: `127.0.0.1:${port}` }));
    const members = await Promise.all(
      peers.map(({ name }) => open({ name, peers, dataDir: path.join(dir, name) })),
    );
    const groups = await Promise.all(members.map((member) => member.group('j', new Journal())));
    for (const [i, group] of groups.entries()) {
      expect(await group.propose(bytes(`line ${i}`))).toBe(i + 1);
      for (const other of groups) {
        expect(await other.read(({ lines }) => lines.at(-1))).toBe(`line ${i}`);
      }
    }
    await expect(groups[1]!.propose(bytes('refuse'))).rejects.toMatchObject({
      code: 'unsafe-change',
    });
    expect(members[2]!.members().map(({ name, role }) => [name, role])).toEqual([
      ['m0', 'voter'],
      ['m1', 'voter'],
      ['m2', 'voter'],
    ]);
  });

  test('keeps its data when all members restart', async () => {
    const all = await cluster();
    const groups = await all.group('j', () => new Journal());
    await groups[2]!.propose(bytes('kept'));
    for (const index of [2, 1, 0]) await all.restart(index);
    const again = await all.group('j', () => new Journal());
    for (const group of again) {
      expect(await group.read(({ lines }) => lines)).toEqual(['kept']);
    }
  });

  test('stops a removed member, and lets a replacement join', async () => {
    const all = await cluster();
    const [first, second, third] = all.members as [Member, Member, Member];
    const groups = await all.group('j', () => new Journal());
    await groups[0]!.propose(bytes('before'));
    await third.removeMember(first.id);
    expect(await first.closed).toMatchObject({ code: 'removed-member' });
    await groups[1]!.propose(bytes('after'));
    const dataDir = await folder();
    const fourth = await open({ name: 'd', dataDir, join: [addressOf(second)] });
    const group = await fourth.group('j', new Journal());
    expect(await group.read(({ lines }) => lines)).toEqual(['before', 'after']);
    expect(fourth.id).toBe(4);
    await expect(second.removeMember(99)).rejects.toMatchObject({ code: 'unknown-member' });
  });
});

describe('requests', () => {
  test('an aborted proposal rejects with maybeApplied, unless its signal had fired before the call', async () => {
    const all = await cluster();
    const groups = await all.group('j', () => new Journal());
    const [follower] = await followersOf(groups);
    const controller = new AbortController();
    const proposed = follower!.propose(bytes('given up'), { signal: controller.signal });
    controller.abort();
    await expect(proposed).rejects.toMatchObject({ code: 'aborted', maybeApplied: true });
    const early = follower!.propose(bytes('never'), { signal: AbortSignal.abort() });
    await expect(early).rejects.toMatchObject({ code: 'aborted', maybeApplied: false });
    expect(await follower!.read(({ lines }) => lines)).not.toContain('never');
  });

  test('without a quorum, writes fail with no-leader or an unknown outcome, and reads time out', async () => {
    const all = await cluster();
    const groups = await all.group('j', () => new Journal());
    const leader = await leaderOf(groups);
    const kept = groups.indexOf(leader);
    await Promise.all(all.members.filter((_, i) => i !== kept).map((member) => member.close()));
    // The outcome depends on whether the leader has already noticed that it is alone.
    const failed: { code: string; maybeApplied: boolean } = await leader
      .propose(bytes('lonely'), { timeoutMs: 300 })
      .then(
        () => expect.unreachable(),
        (error) => error as never,
      );
    expect([failed.code, failed.maybeApplied]).toSatisfy(([code, maybe]: [string, boolean]) =>
      maybe ? code === 'timeout' : code === 'no-leader',
    );
    await expect(leader.readIndex({ timeoutMs: 200 })).rejects.toMatchObject({ code: 'timeout' });
  });

  test('requiredTerm fences out a former leader', async () => {
    const all = await cluster(steady(quick.settings));
    const groups = await all.group('j', () => new Journal());
    const leader = await leaderOf(groups);
    const { term: requiredTerm } = leader.leadership;
    await leader.propose(bytes('mine'), { requiredTerm });
    await leader.transferLeadership();
    // An unfenced proposal sent at the same time succeeds.
    const [fenced, free] = await Promise.allSettled([
      leader.propose(bytes('stale'), { requiredTerm }),
      leader.propose(bytes('free')),
    ]);
    expect(fenced).toMatchObject({ status: 'rejected', reason: { code: 'stale-term' } });
    expect(free.status).toBe('fulfilled');
    expect(await leader.read(({ lines }) => lines)).toEqual(['mine', 'free']);
  });

  test('callLeader() reaches the leader from any member, bypassing the log', async () => {
    const all = await cluster();
    const groups = await all.group('j', () => new Journal());
    for (const [i, group] of groups.entries()) {
      group.onLeaderCall((payload) => bytes(`${text(payload)} to ${i}`));
    }
    // On a busy machine, another leader may be elected at any time.
    for (const group of groups) {
      await until('the leader to answer', async () => {
        const answer = await group.callLeader(bytes('hello')).then(text, () => 'nobody');
        return answer === `hello to ${groups.indexOf(await leaderOf(groups))}`;
      });
    }
    for (const group of groups) {
      group.onLeaderCall(() => Promise.reject(new Error('not today')));
    }
    await until('it to refuse', async () => {
      const [follower] = await followersOf(groups);
      const refused = follower!.callLeader(bytes('x'));
      return refused.then(
        () => expect.unreachable(),
        ({ code, message }) => code === 'peer-failed' && message.includes('not today'),
      );
    });
  });
});

describe('leadership', () => {
  test('changes are reported, and it can be transferred to a given member', async () => {
    const all = await cluster(steady(quick.settings));
    const groups = await all.group('j', () => new Journal());
    const leader = await leaderOf(groups);
    const [target] = await followersOf(groups);
    const id = all.members[groups.indexOf(target!)]!.id;
    const told: Leadership[] = [];
    const stop = target!.onLeadership((leadership) => told.push(leadership));
    expect(told).toHaveLength(1);
    expect(await leader.transferLeadership(id)).toBe(id);
    await until('the news', () => told.at(-1)!.isLeader);
    stop();
    expect(target!.leadership).toMatchObject({ isLeader: true, leader: id, role: 'leader' });
    expect(told.at(-1)!.term).toBeGreaterThan(told[0]!.term);
    await expect(target!.transferLeadership(99)).rejects.toMatchObject({ code: 'not-a-voter' });
  });

  test('is transferred before a closing member stops', async () => {
    const all = await cluster();
    const groups = await all.group('j', () => new Journal());
    const leader = await leaderOf(groups);
    const rest = await followersOf(groups);
    const { term } = leader.leadership;
    await all.members[groups.indexOf(leader)]!.close();
    await until('a later term', () => rest.some(({ leadership }) => leadership.term > term));
    expect(await rest[0]!.propose(bytes('goes on'))).toBe(1);
  });
});

describe("a member's peer port", () => {
  test('passes connections that use another protocol to the `service` callback', async () => {
    const dataDir = await folder();
    const member = await open({
      name: 'a',
      dataDir,
      service: (stream) => {
        stream.subscribe({
          received: (what) => {
            stream.write([bytes(`echo ${text(what)}`)]);
            stream.end();
          },
          drained: () => {},
          ended: () => {},
          closed: () => {},
        });
      },
    });
    const heard = await new Promise<string>((resolve, reject) => {
      const socket = connect(member.address.port, member.address.host, () => socket.write('{}\n'));
      let all = '';
      socket.on('data', (data) => {
        all += data.toString();
      });
      socket.once('end', () => resolve(all));
      socket.once('error', reject);
    });
    expect(heard).toBe('echo {}\n');
  });

  test('rejects a wrong secret or a name that is taken', async () => {
    const dir = await folder();
    const a = await open({ name: 'a', dataDir: `${dir}/a`, secret: 'open sesame' });
    const join = [addressOf(a)];
    const joined = (name: string, secret: string, at = name) =>
      open({ name, dataDir: path.join(dir, at), join, secret });
    await expect(joined('b', '')).rejects.toMatchObject({ code: 'invalid-config' });
    await expect(joined('b', 'open barley')).rejects.toMatchObject({ code: 'wrong-secret' });
    const b = await joined('b', 'open sesame', 'b2');
    expect(b.id).toBe(2);
    await expect(joined('b', 'open sesame', 'b3')).rejects.toMatchObject({ code: 'name-taken' });
  });
});

describe('a data directory', () => {
  test('belongs to one member at a time, and is free once that has closed', async () => {
    const dataDir = await folder();
    const first = await open({ name: 'a', dataDir });
    await expect(open({ name: 'a', dataDir })).rejects.toMatchObject({ code: 'directory-locked' });
    await first.close();
    await first.close();
    expect(() => first.members()).toThrow('closed');
    await open({ name: 'a', dataDir });
  });

  test('that was wiped cannot rejoin under the old id', async () => {
    const dir = await folder();
    const ports = await freePorts(3);
    const peers = ports.map((port, i) => ({ name: `m${i}`, address: `127.0.0.1:${port}` }));
    const refusals: unknown[] = [];
    const logger = { ...silentLogger, warn: (facts: object) => refusals.push(facts) };
    const members = await Promise.all(
      peers.map(({ name }) => open({ name, peers, dataDir: `${dir}/${name}` })),
    );
    const groups = await Promise.all(members.map((member) => member.group('j', new Journal())));
    await groups[0]!.propose(bytes('kept'));
    const incarnated = () => members[0]!.engine.system.state.members;
    await until('all incarnations', () =>
      incarnated().every(({ incarnation }) => incarnation !== undefined),
    );
    await members[2]!.close();
    const wiped = await open({ name: 'm2', peers, dataDir: `${dir}/wiped`, logger });
    await until('the refusal', () => JSON.stringify(refusals).includes('wrong-incarnation'));
    await groups[1]!.propose(bytes('without it'));
    // The wiped member must not vote, because it has forgotten its votes and acknowledgements.
    expect(await wiped.closed).toMatchObject({ code: 'wrong-incarnation' });
    // Its original directory is still accepted.
    const back = await open({ name: 'm2', peers, dataDir: `${dir}/m2` });
    const group = await back.group('j', new Journal());
    expect(await group.read(({ lines }) => lines)).toEqual(['kept', 'without it']);
  });

  test('is released when opening is aborted', async () => {
    const dataDir = await folder();
    const [port] = await freePorts(1);
    const controller = new AbortController();
    const { signal } = controller;
    const opening = open({ name: 'a', dataDir, join: [`127.0.0.1:${port}`], signal });
    controller.abort();
    await expect(opening).rejects.toThrow();
    await open({ name: 'a', dataDir });
  });
});

describe('a snapshot', () => {
  test('is sent to a member that has fallen behind the retained log', async () => {
    const all = await cluster({
      settings: { ...quick.settings, snapshotAfterBytes: 50_000, keptEntries: 10 },
    });
    const groups = await all.group('j', () => new Journal());
    await all.members[2]!.close();
    const line = 'x'.repeat(1000);
    const count = 300;
    for (let n = 0; n < count; n += 50) {
      const writes = Array.from({ length: 50 }, (_, i) =>
        groups[0]!.propose(bytes(line + (n + i))),
      );
      await Promise.all(writes);
    }
    await until('both logs to be compacted', () =>
      groups.slice(0, 2).every((group) => group.status().firstIndex > 20),
    );
    await all.restart(2);
    const machine = new Journal();
    const group = await all.members[2]!.group('j', machine);
    expect(await group.read(({ lines }) => lines.length)).toBe(count);
    expect(machine.restored).toBeGreaterThan(0);
    expect(new Set(machine.lines).size).toBe(count);
  });
});

test('a member at its limit of groups rejects another one, and keeps running', async () => {
  const log = { ...settings.log, groupsMax: 2 };
  const member = await open({
    name: 'a',
    dataDir: await folder(),
    listen: '127.0.0.1:0',
    settings: { log },
  });
  const first = await member.group('first', new Journal());
  await expect(member.group('second', new Journal())).rejects.toMatchObject({ code: 'over-quota' });
  expect(member.engine.system.groupNamed('second')).toBeUndefined();
  await first.propose(bytes('x'));
  expect(member.isClosing).toBe(false);
});

test('groups opened at once are not created beyond the limit', async () => {
  const log = { ...settings.log, groupsMax: 2 };
  const member = await open({
    name: 'a',
    dataDir: await folder(),
    listen: '127.0.0.1:0',
    settings: { log },
  });
  const opened = await Promise.allSettled(
    ['first', 'second'].map((name) => member.group(name, new Journal())),
  );
  expect(opened).toMatchObject([{ status: 'fulfilled' }, { reason: { code: 'over-quota' } }]);
  // A group that exists but cannot be opened would keep the backup from ever being complete.
  expect(member.engine.system.groupNamed('second')).toBeUndefined();
});
