/** Probes of a follower that responds to heartbeats, but is slow to acknowledge appends. */
import { expect, test } from 'vitest';
import { logOf, message } from './messages.ts';
import { Lone } from './single-member.ts';

/** A new leader whose first probe of member 2 is unanswered, and the sizes of three more probes. */
function probing(repeatsProbesEmpty: boolean) {
  const settings = { repeatsProbesEmpty };
  const lone = new Lone({ settings, log: logOf([1, 1]), hardState: { term: 1 } });
  lone.becomeLeader();
  const sizes = () =>
    lone.sent('append').flatMap(({ to, entries }) => (to === 2 ? [entries.length] : []));
  for (const command of 'abc') {
    lone.tell(message('heartbeat-reply', { from: 2, term: 2 }));
    lone.propose(command);
  }
  return { lone, sizes, repeated: sizes() };
}

test('a repeated probe carries entries, unless repeatsProbesEmpty is set', () => {
  expect(probing(false).repeated).toEqual([1, 2, 3]);
  expect(probing(true).repeated).toEqual([0, 0, 0]);
});

test('the entries follow once an empty probe is accepted', () => {
  const { lone, sizes } = probing(true);
  lone.acknowledge(2, 2);
  expect(sizes()).toEqual([4]);
});

test('earlier entries follow once an empty probe is rejected', () => {
  const { lone, sizes } = probing(true);
  lone.tell(message('append-reply', { from: 2, term: 2, index: 2, rejected: true }));
  expect(sizes()).toEqual([6]);
});
