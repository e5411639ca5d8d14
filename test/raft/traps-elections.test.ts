/** Known pitfalls of elections, and leader priority. */
import { describe, expect, test } from 'vitest';
import { Cluster } from './cluster.ts';
import { logOf, message } from './messages.ts';
import { Lone } from './single-member.ts';

describe('a pre-vote is not a vote', () => {
  test("granting one neither changes nor persists the voter's vote or term", () => {
    const lone = new Lone({ hardState: { term: 1 } });
    const [reply] = lone.tell(message('pre-vote', { term: 2 }));
    expect(reply).toMatchObject({ type: 'pre-vote-reply', granted: true, term: 2 });
    expect(lone.status).toMatchObject({ term: 1, vote: 0 });
    expect(lone.member.readies.some(({ hardState }) => hardState !== undefined)).toBe(false);
  });

  test('granting one does not undo a real vote that was cast in the same term', () => {
    const lone = new Lone({ hardState: { term: 1, vote: 3 } });
    lone.tell(message('pre-vote', { from: 2, term: 2 }));
    expect(lone.status.vote).toBe(3);
    expect(lone.tell(message('vote', { from: 2, term: 1 }))).toMatchObject([{ granted: false }]);
  });

  test('asking for pre-votes changes neither term nor vote', () => {
    const lone = new Lone({ hardState: { term: 1, vote: 3 } });
    lone.tell({ type: 'campaign' });
    expect(lone.sent('pre-vote').map(({ term }) => term)).toEqual([2, 2]);
    expect(lone.status).toMatchObject({ role: 'pre-candidate', term: 1, vote: 3 });
  });

  test('a late pre-vote does not elect a candidate', () => {
    const lone = new Lone({ voters: [1, 2, 3, 4, 5] });
    lone.tell({ type: 'campaign' });
    const { incarnation } = lone.core;
    for (const from of [2, 3]) lone.tell(message('pre-vote-reply', { from, term: 1, incarnation }));
    expect(lone.status.role).toBe('candidate');
    for (const from of [4, 5]) lone.tell(message('pre-vote-reply', { from, term: 1, incarnation }));
    expect(lone.status.role).toBe('candidate');
  });

  test('a reply to a real vote request does not count toward a pre-vote election', () => {
    const lone = new Lone({ hardState: { term: 1 } });
    lone.tell({ type: 'campaign' });
    const { incarnation } = lone.core;
    lone.tell(message('vote-reply', { from: 2, term: 1, incarnation }));
    expect(lone.status).toMatchObject({ role: 'pre-candidate', term: 1 });
  });
});

describe('granting a pre-vote does not count as leader contact', () => {
  test('it does not restart the election timer', () => {
    const lone = new Lone();
    lone.tick(7);
    expect(lone.tell(message('pre-vote', { term: 1 }))).toMatchObject([{ granted: true }]);
    expect(lone.core.electionElapsedTicks).toBe(7);
  });

  test('the current leader is granted a pre-vote and vote despite a recent heartbeat', () => {
    const lone = new Lone();
    lone.tell(message('heartbeat', { from: 2, term: 1 }));
    lone.sent();
    expect(lone.tell(message('pre-vote', { from: 3, term: 2 }))).toEqual([]);
    expect(lone.tell(message('pre-vote', { from: 2, term: 2 }))).toMatchObject([{ granted: true }]);
    expect(lone.tell(message('vote', { from: 2, term: 2 }))).toMatchObject([{ granted: true }]);
  });

  test('a leader that restarts quickly is re-elected without a timeout', () => {
    const cluster = new Cluster({ members: [1, 2, 3] });
    cluster.elect(1);
    cluster.crash(1);
    cluster.restart(1);
    cluster.elect(1);
    expect(cluster.status(2)).toMatchObject({ leader: 1, term: 2 });
  });
});

describe('check-quorum and pre-vote must not deadlock', () => {
  test.each(['append', 'heartbeat', 'quiesce'] as const)(
    "a stale-term %s message is answered with the receiver's later term",
    (type) => {
      const lone = new Lone({ hardState: { term: 5 } });
      expect(lone.tell(message(type, { term: 2 }))).toMatchObject([
        { type: 'append-reply', term: 5, to: 2 },
      ]);
    },
  );

  test('a pre-vote of an earlier term is explicitly rejected', () => {
    const lone = new Lone({ hardState: { term: 5 } });
    expect(lone.tell(message('pre-vote', { term: 2 }))).toMatchObject([
      { type: 'pre-vote-reply', granted: false, term: 5 },
    ]);
  });

  test('a member stuck in a later term rejoins by making the leader step down', () => {
    const cluster = new Cluster({ members: [1, 2, 3] });
    cluster.elect(1);
    // Member 3 restarts as if it had voted for itself in a later term while partitioned.
    cluster.crash(3);
    cluster.member(3).preload([], { term: 4, vote: 3 });
    cluster.restart(3);
    cluster.runUntil(
      'all agree on a leader in a later term',
      () => [1, 2, 3].every((id) => cluster.status(id).leader === cluster.leader()),
      100,
    );
    expect(cluster.status(3).term).toBeGreaterThan(4);
  });

  test('two members elect a leader even if the one with the shorter log has the later term', () => {
    const logs = { 1: logOf([1, 1]), 2: logOf([1]) };
    const hardStates = { 1: { term: 1 }, 2: { term: 6 } };
    const cluster = new Cluster({ members: [1, 2], logs, hardStates });
    cluster.runUntil('a leader', () => cluster.leader() === 1, 200);
  });
});

describe('removed members and learners with a pending promotion', () => {
  test('a learner that has not applied its promotion votes', () => {
    const lone = new Lone({ voters: [2, 3], learners: [1] });
    expect(lone.tell(message('vote', { term: 1 }))).toMatchObject([{ granted: true }]);
  });

  test('a learner never campaigns', () => {
    const lone = new Lone({ voters: [2, 3], learners: [1] });
    lone.tick(100);
    lone.tell({ type: 'campaign' });
    lone.tell(message('timeout-now'));
    expect(lone.sent()).toEqual([]);
    expect(lone.status).toMatchObject({ role: 'follower' });
  });

  test('a member that cannot know of its removal cannot depose the leader', () => {
    const cluster = new Cluster({ members: [1, 2, 3] });
    cluster.elect(1);
    cluster.partition([1, 2], [3]);
    cluster.change(1, [{ type: 'remove-member', member: 3 }]);
    cluster.settle();
    cluster.run(50);
    cluster.heal();
    cluster.run(100);
    expect(cluster.status(1)).toMatchObject({ role: 'leader', term: 1 });
  });

  test('a follower with a live leader ignores a vote request of a later term', () => {
    const cluster = new Cluster({ members: [1, 2, 3] });
    cluster.elect(1);
    cluster.run(3);
    cluster.deliver(message('vote', { from: 3, to: 2, term: 9, lastIndex: 9, lastTerm: 8 }));
    cluster.settle();
    expect(cluster.status(2)).toMatchObject({ term: 1, vote: 1, leader: 1 });
  });
});

describe('term and vote are durable before anything depends on them', () => {
  test('with synchronous storage, they must be synced before vote requests are sent', () => {
    const lone = new Lone({ settings: { preVote: false } });
    lone.member.step({ type: 'campaign' });
    const ready = lone.member.takeReady();
    expect(ready).toMatchObject({ mustSync: true, hardState: { term: 1, vote: 1 } });
    expect(ready.messages.map(({ type }) => type)).toEqual(['vote', 'vote']);
  });

  test('a vote requested before the candidate restarted does not count', () => {
    const settings = { preVote: false, checkQuorum: false };
    const cluster = new Cluster({ members: [1, 2, 3, 4, 5], storage: 'async', settings });
    cluster.elect(2);
    // Member 1 gets an entry and campaigns, but neither the entry nor its vote reaches its disk.
    cluster.member(1).diskHeld = true;
    cluster.propose(2, 'x');
    cluster.settle();
    const release = cluster.hold(({ type, to }) => type === 'vote-reply' && to === 1);
    cluster.campaign(1);
    cluster.settle();
    cluster.crash(1);
    cluster.member(1).diskHeld = false;
    cluster.restart(1);
    expect(cluster.status(1)).toMatchObject({ term: 1, lastIndex: 1 });
    cluster.drop(({ from, to }) => from === 1 || to === 1);
    cluster.campaign(1);
    cluster.settle();
    expect(cluster.status(1)).toMatchObject({ term: 2, role: 'candidate' });
    release();
    expect(cluster.network.held).toEqual([]);
    expect(cluster.status(1).role).toBe('candidate');
  });

  test('a candidate does not lead until its own vote is durable', () => {
    const lone = new Lone({ settings: { preVote: false, asyncStorageWrites: true } });
    lone.member.diskHeld = true;
    lone.becomeLeader();
    expect(lone.status.role).toBe('candidate');
    lone.member.diskHeld = false;
    lone.member.work();
    expect(lone.status.role).toBe('leader');
  });

  test('no member leads one term twice across a restart, with different logs', () => {
    const settings = { preVote: false, checkQuorum: false };
    const cluster = new Cluster({ members: [1, 2, 3], storage: 'async', settings });
    cluster.member(1).diskHeld = true;
    cluster.drop((sent) => sent.type === 'append' && sent.to === 2);
    cluster.campaign(1);
    cluster.settle();
    const release = cluster.hold((sent) => sent.type === 'append' && sent.to === 3);
    if (cluster.status(1).role === 'leader') cluster.propose(1, 'first life');
    cluster.settle();
    cluster.crash(1);
    cluster.member(1).diskHeld = false;
    cluster.restart(1);
    cluster.campaign(1);
    cluster.settle();
    cluster.network.clearDrops();
    cluster.tick(1);
    cluster.settle();
    cluster.propose(1, 'second life');
    cluster.settle();
    release();
    cluster.run(5);
    expect(cluster.log(3)).toEqual(cluster.log(1));
  });
});

describe('a term is durable no later than its first entry', () => {
  test('a follower of a later term writes term and entries in one task', () => {
    const lone = new Lone({ settings: { asyncStorageWrites: true } });
    lone.member.diskHeld = true;
    lone.tell(message('append', { term: 4, entries: logOf([4]) }));
    expect(lone.member.appends).toMatchObject([
      { hardState: { term: 4 }, entries: [{ term: 4 }], mustSync: true },
    ]);
  });

  test('a leader persists its first entry together with its new term or after it, never before', () => {
    const lone = new Lone({ settings: { preVote: false } });
    lone.becomeLeader();
    let term = 0;
    for (const { hardState, entries } of lone.member.readies) {
      term = hardState?.term ?? term;
      for (const entry of entries) expect(entry.term).toBeLessThanOrEqual(term);
    }
    expect(lone.terms).toEqual([1]);
  });
});

describe('leader priority', () => {
  test('a member rejects a candidate of lower priority with the same log', () => {
    const lone = new Lone({ log: logOf([1]), settings: { priority: 1 } });
    const request = { term: 2, lastIndex: 1, lastTerm: 1 };
    expect(lone.tell(message('vote', request))).toMatchObject([{ granted: false }]);
    expect(lone.tell(message('vote', { ...request, from: 3, priority: 1 }))).toMatchObject([
      { granted: true },
    ]);
  });

  test('a lower-priority candidate with a more up-to-date log gets the vote, even if it is shorter', () => {
    const lone = new Lone({ log: logOf([1, 1, 1]), settings: { priority: 1 } });
    const better = { term: 3, lastIndex: 2, lastTerm: 2 };
    expect(lone.tell(message('vote', better))).toMatchObject([{ granted: true }]);
  });

  test('a lower-priority transfer target gets the vote', () => {
    const lone = new Lone({ log: logOf([1]), settings: { priority: 1 } });
    const chosen = { term: 2, lastIndex: 1, lastTerm: 1, transfer: true };
    expect(lone.tell(message('vote', chosen))).toMatchObject([{ granted: true }]);
  });

  test('the member with the lowest priority does not win the first election', () => {
    for (let seed = 1; seed <= 20; seed++) {
      const settings = (id: number) => ({ priority: id });
      const cluster = new Cluster({ members: [1, 2, 3], settings, seed });
      cluster.runUntil('a leader', () => cluster.leader() !== undefined);
      // The member with the lowest priority cannot win a majority against the other two.
      expect(cluster.leader()).not.toBe(1);
    }
  });

  test('two of three elect a leader when one has the higher priority and the other the newer log', () => {
    const logs = { 1: logOf([1, 1, 1]), 2: logOf([1, 2]), 3: [] };
    const settings = (id: number) => ({ priority: id === 1 ? 1 : 0 });
    const cluster = new Cluster({ members: [1, 2, 3], settings, logs });
    cluster.crash(3);
    cluster.runUntil('a leader', () => cluster.leader() === 2);
  });
});
