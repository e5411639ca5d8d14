/**
 * Tests that the simulator reports an invariant violation when it occurs, even if no client
 * notices.
 */
import { describe, expect, it } from 'vitest';
import { SeededRandom } from '../../base/seeded-random.ts';
import type { Replica } from '../../engine/group/replica.ts';
import { GroupState } from '../../engine/group/state.ts';
import { emptyConfiguration } from '../../raft/configuration.ts';
import { MemoryStorage } from '../../raft/memory-storage.ts';
import type { Vote } from '../../raft/message.ts';
import { Raft } from '../../raft/raft.ts';
import { Findings } from './findings.ts';
import { Confirmations, watchReads } from './reads.ts';
import { compareSessions } from './sessions.ts';
import { watchVotes } from './votes.ts';

const configuration = { ...emptyConfiguration, voters: [1, 2, 3] };

function follower(): Raft {
  const storage = new MemoryStorage();
  storage.setConfiguration(configuration);
  storage.append([{ index: 1, term: 1, type: 'normal', data: new Uint8Array(1) }]);
  return new Raft({ id: 1, storage, random: new SeededRandom(1) });
}

const vote = (from: number, lastIndex: number): Vote => {
  const rest = { lastTerm: 1, transfer: false, priority: 0, incarnation: 1 };
  return { type: 'vote', from, to: 1, term: 5, lastIndex, ...rest };
};

describe("the checker of Raft's voting rules", () => {
  const watched = (raft: Raft): Findings => {
    const findings = new Findings();
    watchVotes(findings, { id: 7, raft } as Replica, 'a');
    return findings;
  };

  it('reports nothing when a member votes correctly', () => {
    const raft = follower();
    const findings = watched(raft);
    raft.step(vote(2, 0));
    expect(raft.core.vote).toBe(0);
    raft.step(vote(3, 1));
    expect(raft.core.vote).toBe(3);
    expect(findings.all).toEqual([]);
  });

  it('reports a vote for a candidate with an outdated log, and a second vote in one term', () => {
    const raft = follower();
    const { step } = raft;
    raft.step = (input) => {
      const result = step.call(raft, input);
      if (input.type === 'vote') raft.core.vote = input.from;
      return result;
    };
    const findings = watched(raft);
    raft.step(vote(2, 0));
    raft.step(vote(3, 1));
    expect(findings.all.map(({ rule }) => rule)).toEqual(['vote-rule', 'one-vote']);
  });
});

describe('the checker of linearizable reads', () => {
  const core = { id: 1, term: 4, role: 'leader', configuration, lease: { inUse: false } };

  function found(index: number, confirmedBy: (all: Confirmations) => void): string[] {
    const findings = new Findings();
    const confirmations = new Confirmations();
    const reads = { startBatch: () => 1, again: () => {}, confirmed: () => {} };
    const replica = { id: 7, raft: { core }, reads } as unknown as Replica;
    watchReads(findings, replica, { name: 'a', committed: () => 9, confirmations });
    confirmations.add({ type: 'heartbeat-reply', from: 2, to: 1, term: 4, round: 1 });
    replica.reads.startBatch();
    confirmedBy(confirmations);
    replica.reads.confirmed(1, index, 0);
    return findings.all.map(({ message }) => message);
  }
  const by = (from: number, term: number) => (all: Confirmations) =>
    all.add({ type: 'heartbeat-reply', from, to: 1, term, round: 2 });

  it('accepts a read at the commit index if a majority confirmed the leader after the read began', () => {
    expect(found(9, by(3, 4))).toEqual([]);
  });

  it('accepts a read even if the members that confirmed the leader have since moved to the next term', () => {
    expect(
      found(9, (all) => {
        by(3, 4)(all);
        all.add({ type: 'heartbeat-reply', from: 3, to: 2, term: 5, round: 1 });
      }),
    ).toEqual([]);
  });

  it.each([
    ['below the commit index', 8, by(3, 4), /9 was already committed/],
    ['on a leader confirmed only beforehand', 9, () => {}, /no majority has since confirmed/],
    ['on a leader confirmed in another term', 9, by(3, 3), /no majority has since confirmed/],
  ])('reports a read %s as stale', (_, index, confirmedBy, message) => {
    expect(found(index, confirmedBy)).toEqual([expect.stringMatching(message)]);
  });
});

describe('the client session tables of two replicas', () => {
  const member = (name: string, appliedIndex: number, answer: number) => {
    const state = new GroupState();
    state.sessions.keep({ client: 'c', sequence: 1 }, Uint8Array.of(answer));
    return { name, replicas: [{ id: 7, appliedIndex, state, isInstalling: false } as Replica] };
  };

  it('are reported by the checker if they differ at the same applied index, but not at different ones', () => {
    const found = (...members: ReturnType<typeof member>[]) => {
      const findings = new Findings();
      compareSessions(findings, members);
      return findings.all.map(({ rule }) => rule);
    };
    expect(found(member('a', 5, 1), member('b', 5, 1), member('c', 4, 2))).toEqual([]);
    expect(found(member('a', 5, 1), member('b', 5, 2))).toEqual(['sessions-differ']);
  });
});
