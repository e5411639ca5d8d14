/** Every interleaving of a start, a close and faults, in the lifecycle's pure functions. */
import { expect, test } from 'vitest';
import * as changes from '../../../src/cluster/record/record-changes.ts';
import { nextPhase, type Phase, type PhaseEvent } from '../../../src/cluster/replica/phase.ts';
import { nextRoleAction, unreadiness } from '../../../src/cluster/roles/role-plan.ts';
import { sized } from '../../soak/sized.ts';
import { search } from './search.ts';
import { initialState, type Rules } from './world.ts';

const rules: Rules = { ...changes, nextRoleAction, unreadiness, nextPhase };

test.each([
  ['new', 1, 2],
  [0, 1, 2],
  [0, 2, 1],
  [1, 1, 3],
  [2, 1, sized({ short: 1, full: 2 })],
  [3, 0, 2],
  [3, 1, 1],
] as const)(
  'with %s replicas, %i starts, a close and %i faults, the store is safe and comes back',
  (running, starts, faults) => {
    expect(search(rules, initialState(running, starts, faults))).toBeGreaterThan(500);
  },
);

const waits = /waits for an operator/;
const unsafe = /may lack writes|without every write|sealed while|second cluster/;

test('the search finds a claim that waits for a standby to vote, which waits for the claim', () => {
  // Without a store id, a provisional claim looks like any other cluster.
  const bug: Rules['unreadiness'] = (view, sinceMs) =>
    unreadiness({ ...view, storeId: undefined }, sinceMs);
  expect(() => search({ ...rules, unreadiness: bug }, initialState(1, 1, 2))).toThrow(
    /waits for an operator: .* uploads the tail.* resumes/,
  );
});

const after = (wrong: PhaseEvent, change: Partial<Phase>): Partial<Rules> => ({
  nextPhase: (phase, event) => ({ ...nextPhase(phase, event), ...(event === wrong && change) }),
});

test.each<[string, number, Partial<Rules>, RegExp]>([
  [
    'a start that skips the confirmation',
    0,
    after('settled', { stage: 'backing-up' }),
    /serves before/,
  ],
  [
    'a close that skips the withdrawal',
    0,
    after('leave', { stage: 'leaving' }),
    /leaving got the event claim-won/,
  ],
  [
    'a confirmation that is never repeated',
    0,
    after('claim-unanswered', { stage: 'confirming' }),
    waits,
  ],
  [
    'a claim that is confirmed at once',
    0,
    {
      claimed: (found, claim, holder) => changes.confirmed(found, claim, { holder, archive: 'a' }),
    },
    waits,
  ],
  [
    'a release that names nobody between one voter and two',
    1,
    { released: (found, at, release) => changes.released(found, at, { ...release, keeps: [] }) },
    waits,
  ],
  ['a withdrawal that writes nothing', 0, { withdrawn: () => undefined }, waits],
  [
    'voters that are named whatever the revision',
    2,
    { named: (found, at, ids) => changes.named(found && { ...found, revision: 0 }, at, ids) },
    unsafe,
  ],
  [
    'a release that ignores a takeover',
    2,
    {
      released: (found, ...rest) =>
        changes.released(found && { ...found, takeover: undefined, revision: 0 }, ...rest),
    },
    /./,
  ],
  [
    'a change that needs no release',
    2,
    { isReleased: () => true, released: () => undefined },
    unsafe,
  ],
  [
    'a takeover by a member that the record has dropped',
    1,
    {
      takenOver: (found, id, takeover) =>
        changes.takenOver(found && { ...found, sole: takeover.by }, id, takeover),
    },
    unsafe,
  ],
  [
    'a cluster that changes the record after its lease was revoked',
    2,
    {
      takenOver: (found, ...rest) =>
        changes.takenOver(found && { ...found, lease: undefined }, ...rest),
    },
    /after the revocation/,
  ],
  [
    'a recovery that cannot replace a takeover',
    2,
    {
      restored: (found, ...rest) =>
        found?.takeover ? undefined : changes.restored(found, ...rest),
    },
    /does not recover/,
  ],
])('the search finds %s', (_, running, bug, violation) => {
  expect(() => search({ ...rules, ...bug }, initialState(running, 1, 1))).toThrow(violation);
});
