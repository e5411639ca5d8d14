/** Each condition in the safety argument of `src/raft/follower-commit.ts`. */
import { describe, expect, it } from 'vitest';
import { emptyBytes } from '../../src/raft/entry.ts';
import { announce, handleAnnouncement } from '../../src/raft/follower-commit.ts';
import { indexConfirmedBy } from '../../src/raft/reads.ts';
import { encodeChange } from '../../src/raft/wire/change.ts';
import { logOf, message } from './messages.ts';
import { Lone, type LoneOptions } from './single-member.ts';

const settings = { asyncStorageWrites: true, readerConfirms: true };

/** Entry 1 is committed, and entry 2 is only on the leader's disk. */
function leader(options: LoneOptions = {}): Lone {
  const lone = new Lone({ settings, ...options });
  lone.becomeLeader();
  for (const from of [2, 3]) lone.acknowledge(from, 1);
  lone.propose('x');
  return lone;
}

/** It follows member 2 in term 2, and has uncommitted entries of terms 1 and 2. */
function follower({ diskHeld = false } = {}): Lone {
  const lone = new Lone({ settings, log: logOf([1]) });
  lone.member.diskHeld = diskHeld;
  lone.tell(
    message('append', { term: 2, previousIndex: 1, previousTerm: 1, entries: logOf([2, 2], 2) }),
  );
  return lone;
}

describe('a leader', () => {
  it('announces only what it has synced', () => {
    const lone = leader();
    lone.member.diskHeld = true;
    lone.propose('y');
    expect(announce(lone.core, 2, 3)).toEqual({ term: 1, index: 2 });
  });

  it('announces nothing to a member that forms no quorum with it', () => {
    expect(announce(leader({ voters: [1, 2, 3, 4] }).core, 2, 2)).toBeUndefined();
    expect(announce(leader({ learners: [4] }).core, 4, 2)).toBeUndefined();
  });

  it("announces nothing before its term's first commit", () => {
    const lone = new Lone({ settings });
    lone.becomeLeader();
    expect(announce(lone.core, 2, 1)).toBeUndefined();
  });

  it('announces nothing while a configuration change is pending', () => {
    const lone = leader();
    const data = encodeChange({
      transition: 'auto',
      steps: [{ type: 'remove-member', member: 2 }],
      context: emptyBytes,
    });
    lone.tell({ type: 'propose', entries: [{ type: 'configuration', data }] });
    lone.propose('y');
    expect(announce(lone.core, 2, 4)).toBeUndefined();
  });

  function reading(): Lone {
    const lone = leader();
    announce(lone.core, 2, 2);
    lone.tell({ type: 'read', context: 7 });
    lone.tell(message('heartbeat-reply', { from: 3, round: lone.core.reads.latestRound }));
    return lone;
  }

  it('serves a read once the announced entry is committed', () => {
    const lone = reading();
    expect(indexConfirmedBy(lone.core, { member: 3, term: 1 })).toBe(2);
    expect(lone.member.reads).toEqual([]);
    lone.acknowledge(3, 2);
    expect(lone.member.reads).toEqual([{ context: 7, index: 2 }]);
  });

  it('drops that read when it is deposed', () => {
    const lone = reading();
    lone.tell(message('heartbeat', { term: 2 }));
    expect([lone.member.reads, lone.member.droppedReads]).toEqual([[], [7]]);
  });

  it('announces a read index to a voter, but not to a learner or a member that lost its log', () => {
    const lone = leader({ learners: [4] });
    announce(lone.core, 2, 2);
    lone.tell(message('read-index', { from: 2, suspect: true }));
    for (const from of [3, 4]) lone.tell(message('read-index', { from }));
    lone.tell(message('heartbeat-reply', { from: 3, round: lone.core.reads.latestRound }));
    const replies = () =>
      lone.sent('read-index-reply').map(({ to, index, announced }) => [to, index, announced]);
    expect(replies()).toEqual([[3, 2, true]]);
    lone.acknowledge(3, 2);
    expect(replies()).toEqual([
      [2, 2, undefined],
      [4, 2, undefined],
    ]);
  });
});

describe('a follower', () => {
  it('commits an announced entry once it has synced it, and no older term before that', () => {
    const lone = follower({ diskHeld: true });
    handleAnnouncement(lone.core, 2, { term: 2, index: 2 });
    expect(lone.status.commit).toBe(0);
    lone.member.write();
    expect(lone.status.commit).toBe(2);
  });

  it('ignores an announcement of another term or member', () => {
    const lone = follower();
    handleAnnouncement(lone.core, 2, { term: 1, index: 2 });
    handleAnnouncement(lone.core, 3, { term: 2, index: 2 });
    expect(lone.status.commit).toBe(0);
  });

  it("does not apply an announcement to the next leader's entries", () => {
    const lone = follower();
    handleAnnouncement(lone.core, 2, { term: 2, index: 4 });
    lone.tell(
      message('append', {
        from: 3,
        term: 3,
        previousIndex: 3,
        previousTerm: 2,
        entries: logOf([3], 4),
      }),
    );
    expect(lone.status.commit).toBe(3);
  });

  it('commits nothing itself while it recovers a lost log', () => {
    const lone = follower();
    lone.member.running.becomeSuspect();
    handleAnnouncement(lone.core, 2, { term: 2, index: 2 });
    expect(lone.status.commit).toBe(0);
  });

  it.each([
    [3, [{ context: 7, index: 3 }], []],
    [4, [], [7]],
  ])(
    'serves a read at the announced index %i only if it gets that entry',
    (index, reads, dropped) => {
      const lone = follower();
      lone.tell({ type: 'read', context: 7 });
      const { incarnation } = lone.core;
      lone.tell(message('read-index-reply', { term: 2, incarnation, index, announced: true }));
      lone.tell(message('heartbeat', { from: 3, term: 3 }));
      expect([lone.member.reads, lone.member.droppedReads]).toEqual([reads, dropped]);
    },
  );
});
