/**
 * Tests of the Raft paper's §5.1 (terms), §5.2 (leader election), §5.4.1 (election restriction),
 * §5.6.
 */
import { describe, expect, test } from 'vitest';
import { Cluster } from './cluster.ts';
import { logOf, type MessageOf, message } from './messages.ts';
import { Lone } from './single-member.ts';

/** The paper has neither pre-vote nor check-quorum. */
const plain = { preVote: false, checkQuorum: false };

/** Creates a member that has this role in term 1. */
function inRole(role: 'follower' | 'candidate' | 'leader'): Lone {
  const lone = new Lone({ settings: plain });
  if (role === 'follower') lone.tell(message('append', { term: 1 }));
  if (role === 'candidate') lone.tell({ type: 'campaign' });
  if (role === 'leader') lone.becomeLeader();
  lone.sent();
  return lone;
}

describe('§5.1 terms', () => {
  test.each(['follower', 'candidate', 'leader'] as const)(
    'a %s that sees a later term adopts it and becomes a follower',
    (role) => {
      const lone = inRole(role);
      lone.tell(message('append', { term: 2 }));
      expect(lone.status).toMatchObject({ term: 2, role: 'follower', leader: 2, vote: 0 });
    },
  );

  test('a reply with a later term makes a leader step down', () => {
    const lone = inRole('leader');
    lone.tell(message('append-reply', { term: 3, rejected: true }));
    expect(lone.status).toMatchObject({ term: 3, role: 'follower', leader: 0 });
  });

  test('requests from an earlier term are ignored', () => {
    const lone = new Lone({ hardState: { term: 3 }, settings: plain });
    expect(lone.tell(message('append', { term: 2, entries: logOf([2]) }))).toEqual([]);
    lone.tell(message('heartbeat', { term: 2 }));
    lone.tell(message('vote', { term: 2, lastIndex: 9, lastTerm: 1 }));
    expect(lone.status).toMatchObject({ term: 3, leader: 0, vote: 0, lastIndex: 0 });
    expect(lone.sent()).toEqual([]);
  });

  test('votes of an earlier candidacy do not count', () => {
    const lone = new Lone({ settings: plain });
    lone.tell({ type: 'campaign' });
    lone.tell({ type: 'campaign' });
    const { incarnation } = lone.core;
    lone.tell(message('vote-reply', { term: 1, incarnation }));
    expect(lone.status).toMatchObject({ role: 'candidate', term: 2 });
  });
});

describe('§5.2 leader election', () => {
  test('members start as followers', () => {
    expect(new Lone().status).toMatchObject({ role: 'follower', term: 0, leader: 0, vote: 0 });
  });

  test('a leader sends heartbeats to all others in each heartbeat interval', () => {
    const lone = new Lone({ settings: { ...plain, heartbeatTicks: 2 } });
    lone.becomeLeader();
    lone.tick();
    expect(lone.sent()).toEqual([]);
    lone.tick();
    expect(lone.sent().map(({ type, to }) => `${type} ${to}`)).toEqual([
      'heartbeat 2',
      'heartbeat 3',
    ]);
  });

  test('a follower that times out raises its term, votes for itself and requests votes', () => {
    const lone = inRole('follower');
    lone.tick(lone.core.electionTimeoutTicks);
    expect(lone.status).toMatchObject({ role: 'candidate', term: 2, vote: 1 });
    const asked = lone.sent('vote').map(({ to, term, lastIndex }) => ({ to, term, lastIndex }));
    expect(asked).toEqual([2, 3].map((to) => ({ to, term: 2, lastIndex: 0 })));
  });

  test('a candidate without a majority starts another election when it times out', () => {
    const lone = inRole('candidate');
    lone.tick(lone.core.electionTimeoutTicks);
    expect(lone.status).toMatchObject({ role: 'candidate', term: 2 });
  });

  // Columns: cluster size, peers that grant the vote, peers that reject it, resulting role.
  test.each([
    [1, [], [], 'leader'],
    [3, [2], [], 'leader'],
    [3, [2, 3], [], 'leader'],
    [3, [], [2, 3], 'follower'],
    [3, [], [2], 'candidate'],
    [5, [2, 3], [], 'leader'],
    [5, [2, 3], [4, 5], 'leader'],
    [5, [2], [3, 4], 'candidate'],
    [5, [2], [], 'candidate'],
    [5, [2], [3, 4, 5], 'follower'],
    [4, [2], [3], 'candidate'],
  ])(
    'a candidate among %i members, with votes from %j and rejections from %j, ends as %s',
    (size, grants, refusals, role) => {
      const voters = Array.from({ length: size }, (_, i) => i + 1);
      const lone = new Lone({ voters, settings: plain });
      lone.tell({ type: 'campaign' });
      const { incarnation } = lone.core;
      const reply = (from: number, granted: boolean) =>
        lone.tell(message('vote-reply', { from, granted, incarnation }));
      for (const from of refusals as number[]) reply(from, false);
      for (const from of grants as number[]) reply(from, true);
      expect(lone.status.role).toBe(role);
    },
  );

  test('a vote that arrives twice counts once', () => {
    const lone = new Lone({ voters: [1, 2, 3, 4, 5], settings: plain });
    lone.tell({ type: 'campaign' });
    const vote = message('vote-reply', { incarnation: lone.core.incarnation });
    lone.tell(vote);
    lone.tell(vote);
    expect(lone.status.role).toBe('candidate');
  });

  test('only the first vote of a member in a term counts', () => {
    const lone = new Lone({ settings: plain });
    lone.tell({ type: 'campaign' });
    const { incarnation } = lone.core;
    lone.tell(message('vote-reply', { granted: false, incarnation }));
    lone.tell(message('vote-reply', { granted: true, incarnation }));
    expect(lone.status.role).toBe('candidate');
  });

  // Columns: the vote already cast, the candidate, whether the vote is granted.
  test.each([
    [0, 2, true],
    [0, 3, true],
    [2, 2, true],
    [3, 3, true],
    [2, 3, false],
    [3, 2, false],
    [1, 2, false],
  ])(
    'whether a member that has voted for member %i (0 is none) grants a vote to member %i in the same term: %s',
    (vote, from, granted) => {
      const lone = new Lone({ hardState: { term: 1, vote }, settings: plain });
      const [reply] = lone.tell(message('vote', { from, term: 1 })) as [MessageOf<'vote-reply'>];
      expect(reply).toMatchObject({ type: 'vote-reply', to: from, granted });
      expect(lone.status.vote).toBe(granted ? from : vote);
    },
  );

  test('a member may vote again in a new term', () => {
    const lone = new Lone({ hardState: { term: 1, vote: 3 }, settings: plain });
    const [reply] = lone.tell(message('vote', { from: 2, term: 2 }));
    expect(reply).toMatchObject({ granted: true, term: 2 });
    expect(lone.status).toMatchObject({ term: 2, vote: 2 });
  });

  test('granting a vote restarts the election timer, and rejecting one does not', () => {
    const lone = new Lone({ log: logOf([1, 1]), settings: plain });
    lone.tick(5);
    lone.tell(message('vote', { term: 1, lastIndex: 1, lastTerm: 1 }));
    expect(lone.core.electionElapsedTicks).toBe(5);
    lone.tell(message('vote', { term: 1, lastIndex: 2, lastTerm: 1 }));
    expect(lone.core.electionElapsedTicks).toBe(0);
  });

  test.each([1, 2])('a candidate of term 1 follows a leader of term %i', (term) => {
    const lone = inRole('candidate');
    lone.tell(message('append', { term }));
    expect(lone.status).toMatchObject({ role: 'follower', term, leader: 2 });
  });

  test('a candidate ignores a leader of an earlier term', () => {
    const lone = inRole('candidate');
    lone.tick(lone.core.electionTimeoutTicks);
    lone.tell(message('heartbeat', { term: 1 }));
    expect(lone.status).toMatchObject({ role: 'candidate', term: 2 });
  });

  test('each timeout is drawn from the full range electionTicks … 2 × electionTicks − 1', () => {
    const lone = new Lone({ settings: plain });
    const drawn = new Set<number>();
    for (let i = 0; i < 300; i++) {
      drawn.add(lone.core.electionTimeoutTicks);
      lone.tick(lone.core.electionTimeoutTicks);
      expect(lone.status.term).toBe(i + 1);
    }
    expect([...drawn].sort((a, b) => a - b)).toEqual(Array.from({ length: 10 }, (_, i) => 10 + i));
  });

  test('timeouts seldom coincide: most elections have one candidate', () => {
    let conflicts = 0;
    for (let seed = 1; seed <= 200; seed++) {
      const cluster = new Cluster({ members: [1, 2, 3, 4, 5], settings: plain, seed });
      const drawn = [...cluster.members.keys()].map((id) => cluster.core(id).electionTimeoutTicks);
      const shortest = Math.min(...drawn);
      if (drawn.filter((ticks) => ticks === shortest).length > 1) conflicts++;
    }
    // Five members each draw one of ten timeouts. The shortest is tied with probability 0.39 or so.
    expect(conflicts).toBeGreaterThan(40);
    expect(conflicts).toBeLessThan(120);
  });

  test('a split vote eventually resolves', () => {
    const cluster = new Cluster({ members: [1, 2, 3, 4], settings: plain });
    for (const id of [1, 2]) cluster.campaign(id);
    const release = cluster.hold(({ from, to }) => from === 1 && to === 4);
    cluster.settle();
    release();
    cluster.settle();
    expect(cluster.leader()).toBeUndefined();
    cluster.runUntil('a leader', () => cluster.leader() !== undefined, 100);
  });
});

describe('§5.4.1 election restriction', () => {
  // Columns: own log, term and index of the candidate's last entry, whether the vote is granted.
  test.each([
    [[1], 1, 1, true],
    [[1], 1, 2, true],
    [[1, 1], 1, 1, false],
    [[1], 2, 1, true],
    [[1, 1], 2, 1, true],
    [[2], 1, 1, false],
    [[2], 1, 9, false],
    [[1, 2], 2, 2, true],
    [[], 0, 0, true],
    [[1], 0, 0, false],
  ])(
    'whether a voter with log terms %j votes for a candidate whose last entry has term %i and index %i: %s',
    (terms, lastTerm, lastIndex, granted) => {
      const lone = new Lone({ log: logOf(terms), settings: plain });
      const [reply] = lone.tell(message('vote', { term: 3, lastTerm, lastIndex }));
      expect(reply).toMatchObject({ type: 'vote-reply', granted, term: 3 });
    },
  );

  test('a candidate sends the position of its last entry', () => {
    const lone = new Lone({ log: logOf([1, 2, 2]), settings: plain });
    lone.tell({ type: 'campaign' });
    expect(lone.sent('vote')[0]).toMatchObject({ lastIndex: 3, lastTerm: 2, term: 3 });
  });

  test('only a member with all committed entries is elected', () => {
    const cluster = new Cluster({ members: [1, 2, 3], settings: plain });
    cluster.elect(1);
    cluster.partition([1, 2], [3]);
    cluster.propose(1, 'x');
    cluster.settle();
    cluster.heal();
    cluster.crash(1);
    cluster.campaign(3);
    cluster.settle();
    expect(cluster.leader()).toBeUndefined();
    cluster.elect(2);
    expect(cluster.applied(3)).toEqual(['x']);
  });
});

describe('§5.6 timing and availability', () => {
  test('no member campaigns while heartbeats arrive', () => {
    const cluster = new Cluster({ members: [1, 2, 3], settings: plain });
    cluster.elect(1);
    cluster.run(200);
    expect(cluster.leader()).toBe(1);
    expect(cluster.status(2).term).toBe(1);
  });
});
