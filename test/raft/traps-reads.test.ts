/** Known pitfalls that would make ReadIndex or lease reads stale. */
import { describe, expect, test } from 'vitest';
import { Cluster } from './cluster.ts';
import { logOf, message } from './messages.ts';
import { Lone } from './single-member.ts';

/** A leader whose first entry of the term is committed, with no messages pending. */
function leading(settings = {}): Lone {
  const lone = new Lone({ settings });
  // With leases, a member does not campaign right after it starts.
  lone.tick(10);
  lone.becomeLeader();
  lone.acknowledge(2, 1);
  lone.sent();
  return lone;
}

const read = (context: number) => ({ type: 'read' as const, context });

describe('a read before the leader’s first commit in its term', () => {
  test('is postponed until that commit, and gets an index that covers it', () => {
    const lone = new Lone({ log: logOf([1, 1]) });
    lone.becomeLeader();
    lone.tell(read(7));
    for (const from of [2, 3]) lone.tell(message('heartbeat-reply', { from, term: 2, round: 0 }));
    expect(lone.member.reads).toEqual([]);
    lone.acknowledge(2, 3);
    const { latestRound: round } = lone.core.reads;
    expect(round).toBe(1);
    lone.tell(message('heartbeat-reply', { term: 2, round }));
    expect(lone.member.reads).toEqual([{ context: 7, index: 3 }]);
  });

  test('is also postponed until that commit when a follower requested it', () => {
    const lone = new Lone();
    lone.becomeLeader();
    lone.tell(message('read-index', { from: 3, incarnation: 5, readId: 8 }));
    lone.acknowledge(2, 1);
    lone.tell(message('heartbeat-reply', { round: 1 }));
    expect(lone.sent('read-index-reply')).toMatchObject([
      { to: 3, incarnation: 5, readId: 8, index: 1 },
    ]);
  });

  test('a read on a new leader covers the commits of its predecessor', () => {
    const cluster = new Cluster({ members: [1, 2, 3] });
    cluster.elect(1);
    cluster.drop((sent) => sent.type === 'append' && sent.commit > 1);
    cluster.propose(1, 'x');
    cluster.settle();
    expect(cluster.status(2).commit).toBe(1);
    cluster.crash(1);
    cluster.runUntil('a leader', () => cluster.leader() !== undefined);
    const leader = cluster.leader()!;
    cluster.network.clearDrops();
    cluster.read(leader, 1);
    cluster.run(3);
    expect(cluster.member(leader).reads[0]?.index).toBeGreaterThanOrEqual(2);
  });
});

describe('heartbeat rounds and read ids are never reused', () => {
  test('responses to heartbeats sent before the read do not confirm it', () => {
    const lone = leading();
    lone.tell(read(1));
    lone.tell(message('heartbeat-reply', { from: 2, round: 1 }));
    expect(lone.member.reads).toHaveLength(1);
    lone.tell(read(2));
    // Late and duplicate responses to the previous round, as after a pause.
    for (const from of [2, 3, 2, 3]) lone.tell(message('heartbeat-reply', { from, round: 1 }));
    expect(lone.member.reads).toHaveLength(1);
    lone.tell(message('heartbeat-reply', { from: 3, round: 2 }));
    expect(lone.member.reads).toEqual([
      { context: 1, index: 1 },
      { context: 2, index: 1 },
    ]);
  });

  test('a deposed leader serves no read after a pause', () => {
    const cluster = new Cluster({ members: [1, 2, 3] });
    cluster.elect(1);
    const release = cluster.hold(({ type, to }) => type === 'heartbeat-reply' && to === 1);
    cluster.tick(1);
    cluster.settle();
    cluster.read(1, 1);
    cluster.settle();
    // While the leader is paused, the others elect a new one and commit. The old leader then gets
    // the stale heartbeat responses before any newer message.
    cluster.partition([1], [2, 3]);
    for (let i = 0; cluster.leader() !== 2 && i < 40; i++) {
      for (const id of [2, 3]) cluster.tick(id);
      cluster.settle();
      if (cluster.status(3).role === 'leader') break;
    }
    const leader = cluster.status(2).role === 'leader' ? 2 : 3;
    cluster.propose(leader, 'newer');
    cluster.settle();
    cluster.read(1, 2);
    release();
    cluster.work(1);
    const stale = cluster.member(1).reads.filter(({ context }) => context === 2);
    expect(stale).toEqual([]);
  });

  test('a read retried with the same context gets a new id', () => {
    const lone = new Lone();
    lone.tell(message('heartbeat'));
    for (let i = 0; i < 2; i++) lone.tell(read(7));
    const [first, second] = lone.sent('read-index');
    expect(second!.readId).toBeGreaterThan(first!.readId);
    const { incarnation, readId } = first!;
    lone.tell(message('read-index-reply', { incarnation, readId, index: 3 }));
    lone.tell(message('read-index-reply', { incarnation, readId, index: 3 }));
    expect(lone.member.reads).toEqual([{ context: 7, index: 3 }]);
  });

  test('ignores a read response from before the member restarted', () => {
    const lone = new Lone();
    lone.tell(message('heartbeat'));
    lone.tell(read(7));
    const { readId, incarnation } = lone.sent('read-index')[0]!;
    const earlier = { readId, incarnation: incarnation + 1, index: 3 };
    lone.tell(message('read-index-reply', earlier));
    expect(lone.member.reads).toEqual([]);
  });

  test('reads between two ready() calls share a heartbeat round, and later ones start another', () => {
    const lone = leading();
    lone.member.step(read(1));
    lone.member.step(read(2));
    lone.member.work();
    expect(lone.core.reads.latestRound).toBe(1);
    lone.tell(read(3));
    expect(lone.core.reads.latestRound).toBe(2);
    lone.tell(message('heartbeat-reply', { round: 1 }));
    expect(lone.member.reads.map(({ context }) => context)).toEqual([1, 2]);
  });

  test.each([[[1, 2, 3]], [[1, 4, 5]]])(
    'a read in a joint configuration needs heartbeat responses from both majorities, not only from the members %j',
    (half) => {
      const configuration = { voters: [1, 4, 5], votersOutgoing: [1, 2, 3] };
      const cluster = new Cluster({ members: [1, 2, 3, 4, 5], configuration });
      cluster.elect(1);
      cluster.partition(half);
      cluster.read(1, 1);
      cluster.settle();
      expect(cluster.member(1).reads).toEqual([]);
      cluster.partition([1, 2, 4]);
      cluster.tick(1);
      cluster.settle();
      expect(cluster.member(1).reads).toHaveLength(1);
    },
  );
});

describe('the stored commit index may lag what was acknowledged', () => {
  test('a lone member’s read after a restart covers what it had acknowledged', () => {
    const cluster = new Cluster({ members: [1] });
    cluster.elect(1);
    cluster.propose(1, 'x');
    cluster.settle();
    expect(cluster.applied(1)).toEqual(['x']);
    cluster.crash(1);
    expect(cluster.member(1).storage.initialState().hardState.commit).toBeLessThan(2);
    cluster.restart(1);
    cluster.campaign(1);
    while (cluster.status(1).role !== 'leader') cluster.member(1).takeReady();
    expect(cluster.status(1).commit).toBeLessThan(2);
    cluster.read(1, 1);
    cluster.settle();
    expect(cluster.member(1).reads).toEqual([{ context: 1, index: 3 }]);
    expect(cluster.applied(1)).toEqual(['x']);
  });

  test('a member starts even if its machine is ahead of its stored commit index', () => {
    const cluster = new Cluster({ members: [1, 2, 3], durableMachines: true });
    cluster.elect(1);
    cluster.propose(1, 'x');
    cluster.settle();
    cluster.crash(1);
    const { hardState } = cluster.member(1).storage.initialState();
    expect(hardState.commit).toBeLessThan(cluster.member(1).machine.applied);
    cluster.restart(1);
    expect(cluster.status(1)).toMatchObject({ applied: 2, commit: 2 });
  });

  test('a member starts even if its log was compacted beyond its stored commit index', () => {
    const cluster = new Cluster({ members: [1, 2, 3] });
    cluster.elect(1);
    cluster.propose(1, 'x');
    cluster.settle();
    cluster.propose(1, 'y');
    cluster.settle();
    cluster.member(1).compact();
    cluster.crash(1);
    const { hardState } = cluster.member(1).storage.initialState();
    expect(hardState.commit).toBeLessThan(3);
    cluster.restart(1);
    expect(cluster.status(1)).toMatchObject({ applied: 3, commit: 3, firstIndex: 4 });
  });

  test('a commit index beyond the log is an error, because entries were lost', () => {
    const lost = () => new Lone({ log: logOf([1]), hardState: { term: 1, commit: 5 } });
    expect(lost).toThrow(/commit 5/);
  });
});

describe('a leader’s read lease, which runs from when its heartbeats were sent', () => {
  const tickMs = 100;
  const leases = {
    reads: 'lease' as const,
    lease: { tickMs, driftRatioMax: 0.1 },
    electionTicks: 10,
  };
  // The lease's duration: nine ticks, minus 10 % for clock drift.
  const lastsMs = 810;

  /** A leader whose heartbeats left at 10,000 ms and were answered. */
  function leased(settings = {}): Lone {
    const lone = leading({ ...leases, ...settings });
    lone.tick(1, 10_000);
    const { latestRound: round } = lone.core.reads;
    lone.tell(message('heartbeat-reply', { round }));
    lone.sent();
    return lone;
  }
  const readAt = (lone: Lone, nowMs: number) => {
    lone.tell({ type: 'read', context: 1, nowMs });
    return lone.member.reads.length > 0;
  };

  test('it serves reads without heartbeats until it expires by the clock', () => {
    expect(readAt(leased(), 10_000 + lastsMs - 1)).toBe(true);
    expect(readAt(leased(), 10_000 + lastsMs)).toBe(false);
  });

  test('a late response does not extend it', () => {
    const lone = leading(leases);
    lone.tick(1, 10_000);
    const { latestRound: round } = lone.core.reads;
    // The response arrives 800 ms after the heartbeats were sent.
    lone.tick(1, 10_800);
    lone.tell(message('heartbeat-reply', { round }));
    expect(readAt(lone, 10_000 + lastsMs)).toBe(false);
  });

  test('it expires during an event loop stall, even without ticks', () => {
    expect(readAt(leased(), 60_000)).toBe(false);
  });

  test('after it expires, a read needs a heartbeat round', () => {
    const lone = leased();
    expect(readAt(lone, 60_000)).toBe(false);
    lone.tell(message('heartbeat-reply', { round: lone.core.reads.latestRound }));
    expect(lone.member.reads).toHaveLength(1);
  });

  test('it ends for the rest of the term once a leadership transfer sends timeout-now', () => {
    const lone = leased();
    lone.tell({ type: 'transfer-leadership', target: 2 });
    expect(lone.sent('timeout-now')).toHaveLength(1);
    expect(readAt(lone, 10_001)).toBe(false);
    lone.tick(11, 10_002);
    expect(lone.status.transferTarget).toBe(0);
    lone.tell(message('heartbeat-reply', { round: lone.core.reads.latestRound }));
    lone.member.reads = [];
    expect(readAt(lone, 10_003)).toBe(false);
  });

  test('a former leader does not use it', () => {
    const lone = leased();
    lone.tell(message('heartbeat', { term: 2 }));
    expect(lone.status.role).toBe('follower');
    expect(lone.core.lease.holds(10_001)).toBe(false);
    expect(readAt(lone, 10_001)).toBe(false);
  });

  test('a follower does not vote right after a restart, since it may have granted a lease', () => {
    const lone = new Lone({ settings: leases, hardState: { term: 1 } });
    expect(lone.tell(message('vote', { term: 2 }))).toEqual([]);
    lone.tick(9);
    expect(lone.tell(message('pre-vote', { term: 2 }))).toEqual([]);
    lone.tick(1);
    expect(lone.tell(message('vote', { term: 2 }))).toMatchObject([{ granted: true }]);
  });

  test('a follower that recently heard from the leader does not vote or campaign, and ignores forget-leader', () => {
    const lone = new Lone({ settings: leases });
    lone.tick(10);
    lone.tell(message('heartbeat', { term: 1 }));
    lone.sent();
    lone.tell({ type: 'forget-leader' });
    lone.tell({ type: 'campaign' });
    lone.tell(message('vote', { from: 3, term: 2 }));
    expect(lone.sent()).toEqual([]);
    expect(lone.status).toMatchObject({ role: 'follower', term: 1, leader: 2 });
  });

  test('cannot be enabled without check-quorum', () => {
    const make = () => new Lone({ settings: { ...leases, checkQuorum: false } });
    expect(make).toThrow(expect.objectContaining({ code: 'invalid-config' }));
  });
});

describe('reads that cannot be answered', () => {
  test('are rejected with a reason if there is no leader', () => {
    const lone = new Lone();
    expect(() => lone.tell(read(1))).toThrow(expect.objectContaining({ code: 'no-leader' }));
  });

  test('are reported as dropped on both leader and follower when leadership changes', () => {
    const cluster = new Cluster({ members: [1, 2, 3] });
    cluster.elect(1);
    cluster.drop(({ type }) => type === 'read-index-reply' || type === 'heartbeat-reply');
    cluster.read(1, 11);
    cluster.read(2, 22);
    cluster.settle();
    cluster.deliver(message('vote', { from: 3, to: 2, term: 2, transfer: true, lastIndex: 9 }));
    cluster.deliver(message('heartbeat', { from: 3, to: 1, term: 2 }));
    cluster.settle();
    expect(cluster.member(1).droppedReads).toEqual([11]);
    expect(cluster.member(2).droppedReads).toEqual([22]);
  });

  test('a follower reports reads whose request or reply was lost as dropped, and they no longer count toward pendingReadsMax', () => {
    const lone = new Lone({ settings: { pendingReadsMax: 2 } });
    lone.tell(message('heartbeat'));
    for (const context of [1, 2]) lone.tell(read(context));
    expect(() => lone.tell(read(3))).toThrow(expect.objectContaining({ code: 'over-quota' }));
    for (let i = 0; i < 15; i++) {
      lone.tick();
      lone.tell(message('heartbeat'));
    }
    expect(lone.member.droppedReads).toEqual([1, 2]);
    lone.tell(read(3));
    expect(lone.sent('read-index').at(-1)).toMatchObject({ readId: 3 });
  });

  test('a leader that steps down drops its pending reads', () => {
    const lone = leading();
    lone.tell(read(5));
    lone.tick(20);
    expect(lone.status.role).toBe('follower');
    expect(lone.member.droppedReads).toEqual([5]);
  });
});

describe('a follower that requests a read index, and together with the leader forms a quorum', () => {
  const settings = { readerConfirms: true };
  const request = message('read-index', { from: 3, incarnation: 5, readId: 8 });

  test('gets its reply without a heartbeat round', () => {
    const lone = leading(settings);
    lone.tell(request);
    expect(lone.sent()).toMatchObject([{ type: 'read-index-reply', to: 3, index: 1 }]);
  });

  test.each([
    ['has lost its log', { ...request, suspect: true as const }],
    ['is not a voter', { ...request, from: 9 }],
  ])('gets no reply without a heartbeat round if it %s', (_, each) => {
    const lone = leading(settings);
    lone.tell(each);
    expect(lone.sent('read-index-reply')).toEqual([]);
  });

  test('gets no read index if it and the leader are only two of five members', () => {
    const cluster = new Cluster({ members: [1, 2, 3, 4, 5], settings });
    cluster.elect(1);
    cluster.drop(({ from }) => from > 2);
    cluster.read(2, 1);
    cluster.settle();
    expect(cluster.member(2).reads).toEqual([]);
  });

  test('ignores the reply once it has entered a later term', () => {
    const lone = new Lone({ settings });
    lone.tell(message('heartbeat', { from: 2, term: 1 }));
    lone.tell(read(1));
    const { incarnation, readId } = lone.sent('read-index')[0]!;
    lone.tell(message('vote', { from: 3, term: 2, transfer: true }));
    lone.tell(message('read-index-reply', { from: 2, term: 1, incarnation, readId, index: 0 }));
    expect(lone.member.reads).toEqual([]);
  });
});
