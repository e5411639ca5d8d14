/** A leader of release 0.4 may reply to a read with an index that it has not committed. */
import { expect, it } from 'vitest';
import { logOf, message } from './messages.ts';
import { Lone } from './single-member.ts';

/** It follows member 2 in term 2, has three uncommitted entries, and was told to read at the last. */
function reader(): Lone {
  const settings = { asyncStorageWrites: true, readerConfirms: true };
  const lone = new Lone({ settings, log: logOf([1]) });
  const entries = logOf([2, 2], 2);
  lone.tell(message('append', { term: 2, previousIndex: 1, previousTerm: 1, entries }));
  lone.tell({ type: 'read', context: 7 });
  const { incarnation } = lone.core;
  lone.tell(message('read-index-reply', { term: 2, incarnation, index: 3, announced: true }));
  return lone;
}

it('serves the read only once the leader has committed that index', () => {
  const lone = reader();
  expect(lone.status.commit).toBe(0);
  lone.tell(message('heartbeat', { term: 2, commit: 2 }));
  expect(lone.member.reads).toEqual([]);
  lone.tell(message('heartbeat', { term: 2, commit: 3 }));
  expect(lone.member.reads).toEqual([{ context: 7, index: 3 }]);
});

it('drops the read when the leader changes', () => {
  const lone = reader();
  lone.tell(message('heartbeat', { from: 3, term: 3 }));
  expect([lone.member.reads, lone.member.droppedReads]).toEqual([[], [7]]);
});
