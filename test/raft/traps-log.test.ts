/** Known pitfalls of the log, its commit index, its write completions and its snapshots. */
import { describe, expect, test } from 'vitest';
import { type ConfigurationChange, emptyConfiguration } from '../../src/raft/configuration.ts';
import { emptyBytes } from '../../src/raft/entry.ts';
import { encodeChange } from '../../src/raft/wire/change.ts';
import { Cluster } from './cluster.ts';
import { bytes, logOf, message, snapshotAt } from './messages.ts';
import { Lone } from './single-member.ts';

const inAsync = { settings: { asyncStorageWrites: true } };

describe('only entries of the current term commit by counting', () => {
  test('an entry of an earlier term that all members hold is committed only with an entry of the current term', () => {
    const lone = new Lone({ log: logOf([1, 1]) });
    lone.becomeLeader();
    for (const from of [2, 3]) lone.acknowledge(from, 2);
    expect(lone.status.commit).toBe(0);
    lone.acknowledge(2, 3);
    expect(lone.status.commit).toBe(3);
  });
});

describe('a late write completion from an earlier term marks no entry as durable (ABA problem)', () => {
  test('an entry that is overwritten and then restored is durable only after the last write', () => {
    const lone = new Lone(inAsync);
    lone.member.diskHeld = true;
    lone.tell(message('append', { from: 2, term: 1, entries: logOf([1]) }));
    lone.tell(message('append', { from: 3, term: 2, entries: logOf([2]) }));
    lone.tell(message('append', { from: 2, term: 3, entries: logOf([1, 3]) }));
    expect(lone.member.appends).toHaveLength(3);
    lone.member.write(1);
    expect(lone.core.log.unstable.offset).toBe(1);
    lone.member.write(1);
    expect(lone.member.storage.term(1)).toBe(2);
    expect(lone.terms).toEqual([1, 3]);
    lone.member.write(1);
    expect(lone.core.log.unstable.offset).toBe(3);
    expect(lone.terms).toEqual([1, 3]);
  });

  test('a former leader does not count a write from its earlier term', () => {
    const lone = new Lone(inAsync);
    lone.becomeLeader();
    lone.member.diskHeld = true;
    lone.propose('x');
    lone.tell(message('append', { term: 2, previousIndex: 1, previousTerm: 1 }));
    lone.member.write(1);
    expect(lone.status).toMatchObject({ role: 'follower', commit: 0 });
    expect(lone.core.log.unstable.offset).toBe(2);
  });

  test('a write completion in the current term also covers earlier writes that were ignored', () => {
    const lone = new Lone(inAsync);
    lone.member.diskHeld = true;
    lone.tell(message('append', { term: 1, entries: logOf([1, 1]) }));
    lone.tell(message('heartbeat', { term: 2 }));
    lone.member.write(1);
    expect(lone.core.log.unstable.offset).toBe(1);
    lone.member.write();
    expect(lone.core.log.unstable.offset).toBe(3);
  });
});

describe('a follower commits no further than what the message verified', () => {
  test('entries after the end of an append are not committed, since they may conflict', () => {
    const lone = new Lone({ log: logOf([1, 1, 1]) });
    lone.tell(message('append', { term: 2, previousIndex: 1, previousTerm: 1, commit: 3 }));
    expect(lone.status).toMatchObject({ commit: 1, lastIndex: 3 });
    const entries = logOf([2], 2);
    lone.tell(
      message('append', { term: 2, previousIndex: 1, previousTerm: 1, entries, commit: 9 }),
    );
    expect(lone.status).toMatchObject({ commit: 2, lastIndex: 2 });
  });

  test('a heartbeat carries no commit index beyond what its receiver is known to match', () => {
    const lone = new Lone();
    lone.becomeLeader();
    lone.propose('x');
    lone.acknowledge(2, 2);
    lone.acknowledge(3, 1);
    lone.sent();
    const heartbeats = lone.tick().map((sent) => [sent.to, 'commit' in sent ? sent.commit : 0]);
    expect(heartbeats).toEqual([
      [2, 2],
      [3, 1],
    ]);
  });
});

describe('only a conflict truncates the log', () => {
  test('a shorter append that arrives late leaves what came after it', () => {
    const lone = new Lone();
    const all = logOf([1, 1, 1]);
    lone.tell(message('append', { entries: all }));
    const [reply] = lone.tell(message('append', { entries: all.slice(0, 1) }));
    expect(lone.terms).toEqual([1, 1, 1]);
    expect(reply).toMatchObject({ index: 1, rejected: false });
    expect(lone.member.readies.at(-1)?.entries).toEqual([]);
  });

  test('an append does not rewrite matching entries, and replaces the log from the first conflicting entry on', () => {
    const lone = new Lone({ log: logOf([1, 1, 1]) });
    const entries = [...logOf([1, 1]), ...logOf([2], 3)];
    lone.tell(message('append', { term: 2, entries }));
    expect(lone.member.readies.at(-1)?.entries.map(({ index }) => index)).toEqual([3]);
    expect(lone.terms).toEqual([1, 1, 2]);
  });
});

describe('a follower that receives a snapshot', () => {
  test("discards its log if the log conflicts with the snapshot's last entry", () => {
    const lone = new Lone({ log: logOf([1, 1, 1, 1]) });
    lone.tell(message('snapshot', { term: 2, snapshot: snapshotAt(3, 2, [1, 2, 3]) }));
    expect(lone.status).toMatchObject({ firstIndex: 4, lastIndex: 3, commit: 3, applied: 3 });
    expect(lone.member.machine.applied).toBe(3);
  });

  test("keeps its log if the log contains the snapshot's last entry", () => {
    const lone = new Lone({ log: logOf([1, 1, 1, 1]) });
    const [reply] = lone.tell(message('snapshot', { snapshot: snapshotAt(3, 1, [1, 2, 3]) }));
    expect(lone.status).toMatchObject({ firstIndex: 1, lastIndex: 4, commit: 3 });
    expect(reply).toMatchObject({ type: 'append-reply', index: 3, rejected: false });
    expect(lone.member.readies.some(({ snapshot }) => snapshot !== undefined)).toBe(false);
  });
});

describe('snapshots never regress, and never overlap with applies', () => {
  test.each([1, 2])('a snapshot at index %i, at or below the commit index, is ignored', (index) => {
    const lone = new Lone();
    lone.tell(message('append', { entries: logOf([1, 1, 1]), commit: 2 }));
    const [reply] = lone.tell(message('snapshot', { snapshot: snapshotAt(index, 1, [1, 2, 3]) }));
    expect(lone.status).toMatchObject({ lastIndex: 3, commit: 2, firstIndex: 1 });
    expect(reply).toMatchObject({ type: 'append-reply', index: 2 });
  });

  test('a snapshot below the compacted index is ignored', () => {
    const lone = new Lone();
    lone.tell(message('append', { entries: logOf([1, 1, 1]), commit: 3 }));
    lone.member.compact();
    lone.tell(message('snapshot', { snapshot: snapshotAt(1, 1, [1, 2, 3]) }));
    expect(lone.status).toMatchObject({ firstIndex: 4, lastIndex: 3, commit: 3 });
    expect(lone.sent('append-reply').at(-1)).toMatchObject({ index: 3, rejected: false });
  });

  test('a snapshot is handed out only after all earlier applies are done', () => {
    const lone = new Lone(inAsync);
    lone.member.applierHeld = true;
    lone.tell(message('append', { entries: logOf([1, 1]), commit: 2 }));
    expect(lone.member.applies).toHaveLength(1);
    lone.tell(message('snapshot', { snapshot: snapshotAt(9, 1, [1, 2, 3]) }));
    expect(lone.member.readies.some(({ append }) => append?.snapshot !== undefined)).toBe(false);
    expect(lone.sent('append-reply').some(({ index }) => index === 9)).toBe(false);
    lone.member.applierHeld = false;
    expect(lone.member.work()).toMatchObject([{ type: 'append-reply', index: 9 }]);
    expect(lone.member.machine.applied).toBe(9);
  });

  test('nothing is applied while a snapshot is being installed', () => {
    const lone = new Lone(inAsync);
    lone.member.diskHeld = true;
    lone.tell(message('snapshot', { snapshot: snapshotAt(4, 1, [1, 2, 3]) }));
    const next = { previousIndex: 4, previousTerm: 1, entries: logOf([1], 5), commit: 5 };
    lone.tell(message('append', next));
    expect(lone.member.applies).toEqual([]);
    lone.member.diskHeld = false;
    lone.member.work();
    expect(lone.member.machine.applied).toBe(5);
  });

  test('a configuration change that finishes applying after a snapshot arrived does not override the snapshot’s configuration', () => {
    const lone = new Lone(inAsync);
    lone.member.applierHeld = true;
    const change: ConfigurationChange = {
      transition: 'auto',
      steps: [{ type: 'add-learner', member: 5 }],
      context: emptyBytes,
    };
    const data = encodeChange(change);
    const entries = [{ type: 'configuration' as const, term: 1, index: 1, data }];
    lone.tell(message('append', { entries, commit: 1 }));
    lone.tell(message('snapshot', { snapshot: snapshotAt(9, 1, [1, 2, 3]) }));
    lone.member.apply();
    // The machine is at entry 1, while the core already reflects the snapshot.
    expect(lone.member.machine.configuration.learners).toEqual([5]);
    expect(lone.status.configuration).toEqual({ ...emptyConfiguration, voters: [1, 2, 3] });
    lone.member.work();
    expect(lone.member.machine.configuration.learners).toEqual([]);
    expect(lone.status.configuration.learners).toEqual([]);
  });

  test('a member does not campaign while it installs a snapshot', () => {
    const lone = new Lone(inAsync);
    lone.member.diskHeld = true;
    lone.tell(message('snapshot', { snapshot: snapshotAt(4, 1, [1, 2, 3]) }));
    lone.tell({ type: 'campaign' });
    expect(lone.status.role).toBe('follower');
  });
});

describe('the log advances while a snapshot is in flight', () => {
  function fallBehind(): Cluster {
    const cluster = new Cluster({ members: [1, 2, 3] });
    cluster.elect(1);
    cluster.partition([1, 2], [3]);
    cluster.propose(1, 'a', 'b');
    cluster.settle();
    cluster.member(1).compact();
    cluster.heal();
    return cluster;
  }

  test('the follower needs only that snapshot if the leader retains the entries after it', () => {
    const cluster = fallBehind();
    const release = cluster.hold(({ type }) => type === 'snapshot');
    cluster.run(2);
    cluster.propose(1, 'c');
    cluster.settle();
    cluster.member(1).compact(3);
    cluster.sent();
    release();
    cluster.run(3);
    expect(cluster.sent('snapshot')).toEqual([]);
    expect(cluster.applied(3)).toEqual(['a', 'b', 'c']);
  });

  test('the follower gets a second snapshot if the leader has compacted the entries after the first', () => {
    const cluster = fallBehind();
    const release = cluster.hold(({ type }) => type === 'snapshot');
    cluster.run(2);
    cluster.propose(1, 'c');
    cluster.settle();
    cluster.member(1).compact();
    release();
    cluster.settle();
    cluster.step(1, { type: 'report-snapshot', member: 3, failed: false });
    cluster.run(3);
    expect(cluster.applied(3)).toEqual(['a', 'b', 'c']);
  });

  test('a failed transfer is retried from the last known match', () => {
    const cluster = fallBehind();
    const allow = cluster.drop(({ type }) => type === 'snapshot');
    cluster.run(2);
    expect(cluster.status(1).progress[2]).toMatchObject({ state: 'snapshot', pendingSnapshot: 3 });
    allow();
    cluster.run(5);
    expect(cluster.applied(3)).toEqual([]);
    cluster.step(1, { type: 'report-snapshot', member: 3, failed: true });
    expect(cluster.status(1).progress[2]).toMatchObject({ state: 'probe', next: 2 });
    cluster.run(3);
    expect(cluster.applied(3)).toEqual(['a', 'b']);
  });

  test('an inactive follower is sent no snapshot', () => {
    const cluster = fallBehind();
    cluster.partition([1, 2], [3]);
    cluster.run(25);
    cluster.step(1, { type: 'report-unreachable', member: 3 });
    expect(cluster.status(1).progress[2]).toMatchObject({ state: 'probe', active: false });
    cluster.propose(1, 'c');
    cluster.sent();
    cluster.run(3);
    expect(cluster.sent('snapshot')).toEqual([]);
    cluster.heal();
    cluster.run(3);
    expect(cluster.sent('snapshot')).toHaveLength(1);
    expect(cluster.applied(3)).toEqual(['a', 'b', 'c']);
  });
});

test('a voter becomes a learner when it installs a snapshot that lists it as one', () => {
  const lone = new Lone();
  const configuration = { ...emptyConfiguration, voters: [2, 3], learners: [1] };
  lone.tell(message('snapshot', { snapshot: { ...snapshotAt(5, 1, []), configuration } }));
  expect(lone.status).toMatchObject({ learner: true, commit: 5, configuration });
  lone.tick(100);
  expect(lone.status.role).toBe('follower');
});

describe('when every append in a full in-flight window is lost', () => {
  test.each([
    ['messages', { inflightMessagesMax: 3 }],
    ['bytes', { inflightBytesMax: 60, messageBytesMax: 60 }],
  ])('an empty append resumes replication if the window is limited by %s', (_, limits) => {
    const settings = { ...limits };
    const cluster = new Cluster({ members: [1, 2, 3], settings });
    cluster.elect(1);
    const restore = cluster.drop(({ type, to }) => type === 'append' && to === 3);
    for (let i = 0; i < 5; i++) {
      cluster.propose(1, `${i}-${'x'.repeat(28)}`);
      cluster.settle();
    }
    expect(cluster.status(1).progress[2]).toMatchObject({ inflightFull: true, paused: true });
    restore();
    cluster.run(3);
    expect(cluster.applied(3)).toHaveLength(5);
    expect(cluster.status(1).progress[2]).toMatchObject({ inflightMessages: 0, inflightBytes: 0 });
  });

  test('while the window is full, only a heartbeat response triggers an append', () => {
    const lone = new Lone({ settings: { inflightMessagesMax: 2 } });
    lone.becomeLeader();
    lone.acknowledge(2, 1);
    lone.sent();
    for (const word of ['a', 'b', 'c', 'd']) lone.propose(word);
    const sent = lone.sent('append').filter(({ to }) => to === 2);
    expect(sent.map(({ entries }) => entries.length)).toEqual([1, 1]);
    const [empty] = lone.tell(message('heartbeat-reply', { from: 2 }));
    expect(empty).toMatchObject({ type: 'append', previousIndex: 3, entries: [] });
    const size = bytes('c').length + bytes('d').length;
    const [rest] = lone.acknowledge(2, 3);
    expect(rest).toMatchObject({ previousIndex: 3, entries: [{ index: 4 }, { index: 5 }] });
    expect(lone.status.progress[1]).toMatchObject({ inflightMessages: 1, inflightBytes: size });
  });

  test('an unreachable follower is probed from its last known match', () => {
    const lone = new Lone();
    lone.becomeLeader();
    lone.acknowledge(2, 1);
    for (const word of ['a', 'b', 'c']) lone.propose(word);
    expect(lone.status.progress[1]).toMatchObject({ state: 'replicate', next: 5 });
    lone.tell({ type: 'report-unreachable', member: 2 });
    expect(lone.status.progress[1]).toMatchObject({
      state: 'probe',
      next: 2,
      inflightMessages: 0,
    });
  });
});
