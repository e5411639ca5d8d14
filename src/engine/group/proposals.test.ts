import { beforeEach, describe, expect, it } from 'vitest';
import { QuorateError } from '../../base/errors.ts';
import { SeededRandom } from '../../base/seeded-random.ts';
import { unwrap } from './envelope.ts';
import type { Outcome } from './machine.ts';
import { type Pending, Proposals } from './proposals.ts';

const done: Outcome = { ok: true, value: 'done' };

describe('proposals of a member', () => {
  let answers: [ticket: number, outcome: Outcome][];
  let proposals: Proposals;

  beforeEach(() => {
    answers = [];
    const answer = (ticket: number, outcome: Outcome) => void answers.push([ticket, outcome]);
    proposals = new Proposals(7, new SeededRandom(1), 4, answer);
  });

  type About = Partial<Parameters<Proposals['add']>[0]>;

  function add(ticket: number, about: About = {}): void {
    const command = new Uint8Array([ticket]);
    const usual = { timeMs: 5, requiredTerm: 0, deadlineMs: 1000 };
    proposals.add({ ticket, command, ...usual, ...about });
  }

  function tickets(pendings: readonly Pending[]): number[] {
    return pendings.map(({ ticket }) => ticket);
  }

  /** Summarizes the outcome of each proposal, which is identified by a ticket number. */
  function ends(): string[] {
    return answers.map(([ticket, outcome]) => {
      if (outcome.ok) return `${ticket} ${outcome.value}`;
      const { error } = outcome;
      if (!(error instanceof QuorateError)) return `${ticket} ${error}`;
      return `${ticket} ${error.code}${error.maybeApplied ? ' maybe' : ''}`;
    });
  }

  it('are sent to the leader together, in arrival order', () => {
    add(1);
    add(2);
    expect(proposals.hasQueued).toBe(true);
    const offered = proposals.offer(3);
    expect(tickets(offered)).toEqual([1, 2]);
    expect(offered.map(({ term }) => term)).toEqual([3, 3]);
    expect(offered.map(({ data }) => [...unwrap(data).body])).toEqual([[1], [2]]);
    expect(proposals.hasQueued).toBe(false);
    expect(proposals.size).toBe(2);
  });

  it('resolve once, when they are applied', () => {
    add(1);
    const [first] = proposals.offer(3);
    proposals.placed([first!], 3);
    const { origin, sequence } = unwrap(first!.data);
    expect(origin).toBe(7);
    expect(sequence).toBe(first!.sequence);
    proposals.applied(sequence, done);
    proposals.applied(sequence, done);
    expect(ends()).toEqual(['1 done']);
    expect(proposals.size).toBe(0);
  });

  it('ignore an applied entry that was proposed before a restart', () => {
    proposals.applied(12345, done);
    expect(ends()).toEqual([]);
  });

  it('are rejected beyond the limit', () => {
    for (let ticket = 1; ticket <= 5; ticket++) add(ticket);
    expect(ends()).toEqual(['5 over-quota']);
    const [first] = proposals.offer(3);
    add(6);
    proposals.applied(first!.sequence, done);
    add(7);
    expect(ends()).toEqual(['5 over-quota', '6 over-quota', '1 done']);
    expect(proposals.size).toBe(4);
  });

  it('are requeued ahead of newer ones when a non-leader rejects them', () => {
    add(1);
    add(2);
    const offered = proposals.offer(3);
    add(3);
    proposals.refused(offered, 3, new QuorateError('no-leader', 'I do not lead'));
    expect(ends()).toEqual([]);
    expect(tickets(proposals.offer(4))).toEqual([1, 2, 3]);
  });

  it('fail with the error from the leader when it rejects them as invalid', () => {
    add(1);
    const offered = proposals.offer(3);
    proposals.refused(offered, 3, new QuorateError('entry-too-large', 'too large'));
    expect(ends()).toEqual(['1 entry-too-large']);
    expect(proposals.size).toBe(0);
  });

  it('that get a stale-term rejection fail if they set requiredTerm, and are requeued otherwise', () => {
    add(1, { requiredTerm: 3 });
    add(2);
    const offered = proposals.offer(3);
    proposals.refused(offered, 3, new QuorateError('stale-term', 'it is 4'));
    expect(ends()).toEqual(['1 stale-term']);
    expect(tickets(proposals.offer(4))).toEqual([2]);
  });

  it('ignore a late rejection after they were sent to a newer leader', () => {
    add(1);
    const offered = proposals.offer(3);
    proposals.termBegan(4);
    expect(tickets(proposals.offer(4))).toEqual([1]);
    proposals.refused(offered, 3, new QuorateError('no-leader', 'late'));
    expect(proposals.hasQueued).toBe(false);
  });

  it('that are unapplied when the next term starts are sent again, unless their requiredTerm is the old term', () => {
    add(1);
    add(2, { requiredTerm: 3 });
    add(3);
    const [first] = proposals.offer(3);
    proposals.applied(first!.sequence, done);
    proposals.termBegan(4);
    expect(ends()).toEqual(['1 done', '2 leadership-lost']);
    expect(tickets(proposals.offer(4))).toEqual([3]);
  });

  it('are not requeued when the member learns of the start of the term in which it sent them', () => {
    add(1);
    proposals.offer(4);
    proposals.termBegan(4);
    expect(proposals.hasQueued).toBe(false);
    expect(proposals.size).toBe(1);
  });

  it('fail with maybeApplied when an installed snapshot may cover them', () => {
    add(1);
    proposals.offer(3);
    add(2);
    proposals.offer(5);
    proposals.skipped(4);
    expect(ends()).toEqual(['1 leadership-lost maybe']);
    expect(proposals.size).toBe(1);
  });

  it('that were requeued, and then time out, report maybeApplied if an installed snapshot may include the earlier attempt', () => {
    add(1, { deadlineMs: 100, session: { client: 'c', sequence: 1 } });
    proposals.offer(3);
    proposals.skipped(3);
    expect(proposals.hasQueued).toBe(true);
    proposals.expire(100);
    expect(ends()).toEqual(['1 no-leader maybe']);
  });

  it('fail at their deadline, with maybeApplied unless they are still queued', () => {
    add(1, { deadlineMs: 100 });
    add(2, { deadlineMs: 300 });
    proposals.offer(3);
    add(3, { deadlineMs: 100 });
    add(4, { deadlineMs: 300 });
    proposals.expire(99);
    expect(ends()).toEqual([]);
    proposals.expire(100);
    expect(ends()).toEqual(['1 timeout maybe', '3 no-leader']);
    expect(tickets(proposals.offer(3))).toEqual([4]);
  });

  it('get no response after they are cancelled', () => {
    add(1);
    const offered = proposals.offer(3);
    add(2);
    proposals.cancel(1);
    proposals.cancel(2);
    proposals.refused(offered, 3, new QuorateError('no-leader', 'I do not lead'));
    expect(proposals.hasQueued).toBe(false);
    expect(proposals.size).toBe(0);
    expect(ends()).toEqual([]);
  });

  it('all fail when the member closes', () => {
    add(1);
    proposals.offer(3);
    add(2);
    proposals.failAll('closing', 'the member closes');
    expect(ends()).toEqual(['1 closing maybe', '2 closing']);
    expect(proposals.size).toBe(0);
    expect(proposals.hasQueued).toBe(false);
  });
});
