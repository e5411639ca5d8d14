import { describe, expect, test } from 'vitest';
import type { Append } from '../raft/message.ts';
import { CommitNotes } from './messages.ts';

const note = (to: number, commit: number): Append => ({
  type: 'append',
  from: 1,
  to,
  term: 1,
  previousIndex: commit,
  previousTerm: 1,
  entries: [],
  commit,
});

/** Fake links to peers. Those in `spokenTo` have other messages to send in this event loop turn. */
class Links {
  readonly sent: string[] = [];
  readonly spokenTo = new Set<number>();

  send(to: number, group: number, { commit }: Append | { commit?: unknown }): void {
    this.sent.push(`${to}/${group}: ${commit}`);
  }

  isSpokenTo(member: number): boolean {
    return this.spokenTo.has(member);
  }
}

function turn(notes: CommitNotes, ...spokenTo: number[]): string[] {
  const links = new Links();
  for (const member of spokenTo) links.spokenTo.add(member);
  notes.sendDue(links as never);
  notes.join(links as never);
  return links.sent;
}

describe('messages that carry only a commit index', () => {
  test('are piggybacked on other messages to the same member', () => {
    const notes = new CommitNotes();
    notes.add(7, note(2, 5));
    notes.add(7, note(3, 5));
    notes.add(8, note(3, 1));
    expect(turn(notes)).toEqual([]);
    expect(turn(notes, 3)).toEqual(['3/7: 5', '3/8: 1']);
    expect(notes.isHolding).toBe(true);
    expect(turn(notes, 2, 3)).toEqual(['2/7: 5']);
    expect(notes.isHolding).toBe(false);
  });

  test('are sent on their own once they have been held through two release() calls', () => {
    const notes = new CommitNotes();
    notes.add(7, note(2, 5));
    notes.release();
    expect([notes.isDue, notes.isHolding]).toEqual([false, true]);
    notes.add(8, note(2, 1));
    notes.release();
    expect([notes.isDue, notes.isHolding]).toEqual([true, true]);
    expect(turn(notes)).toEqual(['2/7: 5']);
    expect(notes.isDue).toBe(false);
    notes.release();
    expect(turn(notes)).toEqual(['2/8: 1']);
    expect(notes.isHolding).toBe(false);
  });

  test('are not delayed further when a newer one replaces them', () => {
    const notes = new CommitNotes();
    notes.add(7, note(2, 5));
    notes.release();
    notes.add(7, note(2, 6));
    notes.release();
    expect(turn(notes)).toEqual(['2/7: 6']);
  });

  test('are superseded by a later append for the same member and group', () => {
    const notes = new CommitNotes();
    notes.add(7, note(2, 5));
    notes.add(7, note(2, 6));
    expect(turn(notes, 2)).toEqual(['2/7: 6']);
    notes.add(7, note(2, 7));
    notes.superseded(8, note(2, 9));
    notes.superseded(7, note(3, 9));
    expect(notes.isHolding).toBe(true);
    notes.superseded(7, note(2, 9));
    expect(notes.isHolding).toBe(false);
    expect(turn(notes, 2)).toEqual([]);
  });

  test('are sent without delay to a follower that forwarded a proposal, until that proposal is committed', () => {
    const notes = new CommitNotes();
    notes.await(2, 7, 10);
    notes.add(8, note(2, 9));
    notes.add(7, note(2, 9));
    expect(notes.isDue).toBe(true);
    expect(turn(notes)).toEqual(['2/7: 9']);
    notes.add(7, note(2, 10));
    expect(turn(notes)).toEqual(['2/7: 10']);
    notes.add(7, note(2, 11));
    expect(turn(notes)).toEqual([]);
    expect(turn(notes, 2)).toEqual(['2/8: 9', '2/7: 11']);
  });
});
