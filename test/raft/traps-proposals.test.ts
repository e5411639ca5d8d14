/** The proposal quota, rejection reasons, fencing by term, and waiting for storage. */
import { describe, expect, test } from 'vitest';
import { QuorateError } from '../../src/base/errors.ts';
import type { Entry } from '../../src/raft/entry.ts';
import type { MemoryStorage } from '../../src/raft/memory-storage.ts';
import { encodeChange } from '../../src/raft/wire/change.ts';
import { Cluster } from './cluster.ts';
import { bytes, logOf, message } from './messages.ts';
import { Lone } from './single-member.ts';

/** The error that `action` throws, which must be an operating error. */
function refusal(action: () => unknown): QuorateError {
  try {
    action();
  } catch (error) {
    if (error instanceof QuorateError) return error;
    throw error;
  }
  throw new Error('nothing was refused');
}

function leading(settings = {}, log: Entry[] = []): Lone {
  const lone = new Lone({ settings, log });
  lone.becomeLeader();
  lone.acknowledge(2, lone.status.lastIndex);
  lone.sent();
  return lone;
}

describe('a rejected request reports its reason and changes nothing', () => {
  test('a proposal when no leader is known', () => {
    const lone = new Lone();
    expect(refusal(() => lone.propose('x'))).toMatchObject({ code: 'no-leader', retryable: true });
    expect(lone.member.running.hasReady()).toBe(false);
  });

  test('a proposal to a candidate, which has no leader', () => {
    const lone = new Lone({ settings: { preVote: false } });
    lone.tell({ type: 'campaign' });
    expect(refusal(() => lone.propose('x')).code).toBe('no-leader');
  });

  test('forwarding is disabled: the error names the leader', () => {
    const lone = new Lone({ settings: { disableProposalForwarding: true } });
    lone.tell(message('heartbeat', { from: 3 }));
    const { code, details } = refusal(() => lone.propose('x'));
    expect({ code, details }).toEqual({ code: 'forwarding-disabled', details: { leader: 3 } });
  });

  test('a transfer is in progress: the error names its target', () => {
    const lone = leading();
    lone.tell({ type: 'transfer-leadership', target: 3 });
    const { code, details } = refusal(() => lone.propose('x'));
    expect({ code, details }).toEqual({ code: 'transferring', details: { leader: 3 } });
  });

  test('a proposal whose required term is not the current one', () => {
    const lone = leading();
    const entries = [{ type: 'normal' as const, data: bytes('x') }];
    for (const requiredTerm of [2, 9]) {
      const error = refusal(() => lone.tell({ type: 'propose', entries, requiredTerm }));
      expect(error).toMatchObject({ code: 'stale-term', details: { requiredTerm, term: 1 } });
    }
    expect(lone.status.lastIndex).toBe(1);
    lone.tell({ type: 'propose', entries, requiredTerm: 1 });
    expect(lone.status.lastIndex).toBe(2);
  });

  test('a forwarded proposal whose requiredTerm is not the leader’s term fails with stale-term', () => {
    const lone = new Lone();
    lone.tell(message('heartbeat', { from: 3 }));
    const entries = [{ type: 'normal' as const, data: bytes('x') }];
    lone.tell({ type: 'propose', entries, requiredTerm: 1 });
    expect(lone.sent('forward')).toMatchObject([{ to: 3, term: 0, requiredTerm: 1, entries }]);
    const leader = leading();
    expect(refusal(() => leader.tell(message('forward', { entries, requiredTerm: 7 }))).code).toBe(
      'stale-term',
    );
  });

  test('a proposal beyond the limit on uncommitted bytes fails with over-quota', () => {
    const lone = leading({ uncommittedBytesMax: 10 });
    lone.propose('12345678');
    const { code, details } = refusal(() => lone.propose('123'));
    expect(code).toBe('over-quota');
    expect(details).toEqual({ uncommittedBytes: 8, uncommittedBytesMax: 10 });
    expect(lone.status.lastIndex).toBe(2);
  });

  test('a proposal to a leader that was removed from the group fails with removed', () => {
    const lone = new Lone({ voters: [1], settings: { stepDownOnRemoval: false } });
    lone.becomeLeader();
    const configuration = (type: 'add-voter' | 'remove-member', member: number) => ({
      type: 'propose' as const,
      entries: [
        {
          type: 'configuration' as const,
          data: encodeChange({
            transition: 'auto',
            steps: [{ type, member }],
            context: new Uint8Array(),
          }),
        },
      ],
    });
    lone.tell(configuration('add-voter', 2));
    lone.tell(configuration('remove-member', 1));
    lone.acknowledge(2, lone.status.lastIndex);
    expect(refusal(() => lone.propose('x')).code).toBe('removed');
  });

  test('a leadership transfer to a non-voter', () => {
    const lone = leading();
    const error = refusal(() => lone.tell({ type: 'transfer-leadership', target: 9 }));
    expect(error.code).toBe('not-a-voter');
    expect(lone.status.transferTarget).toBe(0);
  });

  test('a leadership transfer when no leader is known', () => {
    const lone = new Lone();
    const error = refusal(() => lone.tell({ type: 'transfer-leadership', target: 2 }));
    expect(error.code).toBe('no-leader');
  });

  test('an unsafe change is replaced by an empty entry, with a reason', () => {
    const lone = leading();
    const data = new Uint8Array();
    const leave = { type: 'configuration' as const, data };
    const normal = { type: 'normal' as const, data: bytes('x') };
    const proposed = lone.member.step({ type: 'propose', entries: [normal, leave, normal] });
    expect(proposed).toEqual({
      term: 1,
      index: 2,
      refusals: [{ index: 3, reason: 'there is no joint configuration to leave' }],
    });
    expect(lone.core.log.entriesFrom(2, 999)?.map(({ type }) => type)).toEqual(
      Array(3).fill('normal'),
    );
  });
});

describe('the limit on a leader’s uncommitted bytes', () => {
  test('stops counting entries once they are applied', () => {
    const lone = leading({ uncommittedBytesMax: 10 });
    for (let i = 0; i < 100; i++) {
      const { index } = lone.propose('12345678')!;
      lone.acknowledge(2, index);
      expect(lone.core.uncommittedBytes).toBe(0);
    }
  });

  test('does not count a rejected proposal', () => {
    const lone = leading({ uncommittedBytesMax: 10 });
    lone.propose('12345678');
    for (let i = 0; i < 5; i++) refusal(() => lone.propose('1234'));
    expect(lone.core.uncommittedBytes).toBe(8);
    lone.propose('12');
    expect(lone.core.uncommittedBytes).toBe(10);
  });

  test('counts the uncommitted entries that a new leader has from earlier terms', () => {
    const log = logOf([1, 1, 1]);
    const lone = new Lone({ log, settings: { uncommittedBytesMax: 12 } });
    lone.becomeLeader();
    expect(lone.core.uncommittedBytes).toBe(9);
    expect(refusal(() => lone.propose('1234')).code).toBe('over-quota');
    lone.acknowledge(2, 4);
    expect(lone.core.uncommittedBytes).toBe(0);
    lone.propose('1234');
  });

  test('counts all uncommitted entries of earlier terms, even if loading them takes several reads', () => {
    const log = logOf([1, 1, 1, 1, 1, 1]);
    const lone = new Lone({ log, settings: { messageBytesMax: 30 } });
    lone.becomeLeader();
    expect(lone.core.uncommittedBytes).toBe(18);
  });

  test('holds when a member repeatedly loses and regains leadership without a commit', () => {
    const cluster = new Cluster({ members: [1, 2, 3], settings: { uncommittedBytesMax: 100 } });
    cluster.elect(1);
    cluster.drop(({ type }) => type === 'append-reply');
    for (let term = 0; term < 5; term++) {
      for (let i = 0; i < 10; i++) {
        try {
          cluster.propose(1, 'x'.repeat(30));
        } catch (error) {
          if (!(error instanceof QuorateError)) throw error;
        }
      }
      cluster.settle();
      cluster.run(11);
      cluster.crash(1);
      cluster.restart(1);
      cluster.runUntil('leader', () => {
        if (cluster.status(1).role === 'follower') cluster.campaign(1);
        return cluster.leader() === 1;
      });
    }
    const uncommitted = cluster
      .log(1)
      .filter(({ index }) => index > cluster.status(1).commit)
      .reduce((sum, { data }) => sum + data.length, 0);
    expect(uncommitted).toBeLessThanOrEqual(100);
    cluster.network.clearDrops();
    cluster.run(30);
    expect(cluster.core(cluster.leader()!).uncommittedBytes).toBe(0);
  });

  test('admits one oversized proposal if nothing is uncommitted, and an empty proposal even above the limit', () => {
    const lone = leading({ uncommittedBytesMax: 4 });
    lone.propose('12345678');
    lone.propose('');
    expect(lone.status.lastIndex).toBe(3);
  });
});

describe('an applied entry carries its original term', () => {
  test('even if a leader of a later term committed it', () => {
    const terms: number[] = [];
    const lone = new Lone({ log: logOf([1, 2]) });
    lone.member.onApply = ({ term }) => terms.push(term);
    lone.becomeLeader();
    lone.acknowledge(2, 3);
    expect(terms).toEqual([1, 2, 3]);
  });
});

describe('waiting for the storage', () => {
  /** Makes entries and the snapshot unavailable until the returned function is called. */
  function withhold(storage: MemoryStorage): () => void {
    const { entries, snapshot } = storage;
    storage.entries = () => undefined as never;
    storage.snapshot = () => undefined;
    return () => Object.assign(storage, { entries, snapshot });
  }

  test('an append is sent once its entries are loaded', () => {
    const lone = leading({}, logOf([1, 1]));
    const giveBack = withhold(lone.member.storage);
    const rejected = { from: 3, term: 2, rejected: true, index: 2, hintIndex: 0 };
    expect(lone.tell(message('append-reply', rejected))).toEqual([]);
    giveBack();
    const sent = lone.tell({ type: 'storage-ready' });
    expect(sent).toMatchObject([{ type: 'append', to: 3, previousIndex: 0 }]);
  });

  test.each(['entries', 'a snapshot'])(
    'the leader keeps committing and applying entries while it loads %s for a lagging follower',
    (what) => {
      const lone = leading({}, logOf([1, 1]));
      if (what === 'a snapshot') lone.member.compact();
      const giveBack = withhold(lone.member.storage);
      const rejected = { from: 3, term: 2, rejected: true, index: 2, hintIndex: 0 };
      expect(lone.tell(message('append-reply', rejected))).toEqual([]);
      giveBack();
      lone.tell({
        type: 'propose',
        entries: [{ type: 'normal', data: Uint8Array.of(120) }],
        requiredTerm: 0,
      });
      const index = lone.status.lastIndex;
      lone.tell(message('append-reply', { from: 2, term: 2, index }));
      expect(lone.status).toMatchObject({ commit: index, applied: index });
    },
  );

  test('a snapshot is sent once it is loaded', () => {
    const lone = leading({}, logOf([1, 1]));
    lone.member.compact();
    const giveBack = withhold(lone.member.storage);
    const rejected = { from: 3, term: 2, rejected: true, index: 2, hintIndex: 0 };
    expect(lone.tell(message('append-reply', rejected))).toEqual([]);
    giveBack();
    expect(lone.tell({ type: 'storage-ready' })).toMatchObject([{ type: 'snapshot', to: 3 }]);
  });

  test('committed entries are applied once loaded, without busy-waiting', () => {
    const lone = new Lone({ log: logOf([1, 1]) });
    const giveBack = withhold(lone.member.storage);
    lone.tell(message('heartbeat', { commit: 2 }));
    expect(lone.member.running.hasReady()).toBe(false);
    expect(lone.status).toMatchObject({ commit: 2, applied: 0 });
    giveBack();
    lone.tell({ type: 'storage-ready' });
    expect(lone.member.machine.commands).toEqual(['1.1', '1.2']);
  });

  test('a member does not campaign while it cannot load its committed entries to check for unapplied configuration changes', () => {
    const lone = new Lone({ log: logOf([1, 1]) });
    withhold(lone.member.storage);
    lone.tell(message('heartbeat', { commit: 2 }));
    lone.tell({ type: 'campaign' });
    expect(lone.status.role).toBe('follower');
  });
});
