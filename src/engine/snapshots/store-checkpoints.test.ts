/**
 * How many log entries the leader retains, when it compacts after flushing its state, for a
 * follower that is catching up from a snapshot.
 */
import { expect, it } from 'vitest';
import { emptyConfiguration } from '../../raft/configuration.ts';
import type { Context } from '../context.ts';
import type { Kept } from '../group/machine.ts';
import type { Replica } from '../group/replica.ts';
import { GroupState } from '../group/state.ts';
import { engineDefaults } from '../settings.ts';
import { CatchingUp } from './catching-up.ts';
import { StoreCheckpoints } from './store-checkpoints.ts';

function leader() {
  const follower = { match: 0, isUp: true };
  let compacted = 0;
  const kept: Kept = { mark: () => undefined, flush: (_, done) => done(null) };
  const replica = {
    id: 4,
    role: 'leader',
    raft: { core: { progressOf: () => follower } },
    machine: { kept },
    state: new GroupState(),
    configuration: emptyConfiguration,
    appliedIndex: 50_000,
    appliedTerm: 1,
    bytesSinceSnapshot: 1,
    snapshotBegun: () => {},
    resume: () => {},
  };
  const log = {
    firstIndex: () => 1,
    assertDurable: () => {},
    needlessUpTo: (index: number, { keptEntries }: { keptEntries: number }) => index - keptEntries,
    compactTo(index: number) {
      compacted = index;
    },
  };
  const context = {
    settings: engineDefaults,
    replicas: new Map([[4, replica]]),
    peers: { isUp: () => follower.isUp },
    log: { space: 'enough', group: () => log },
    wake: () => {},
  } as unknown as Context;
  const catchingUp = new CatchingUp(context);
  const checkpoints = new StoreCheckpoints(context, {
    neededFrom: () => Number.POSITIVE_INFINITY,
    catchingUpFrom: (group, upTo) => catchingUp.neededFrom(group, upTo),
    compacted: () => {},
  });
  catchingUp.sent(4, 2, 1_000);
  const flush = (): number => {
    checkpoints.endOfTurn(replica as unknown as Replica, 1);
    return compacted;
  };
  return { follower, replica, flush };
}

it('retains the log entries that a follower needs after a snapshot, until it first catches up', () => {
  const { follower, flush } = leader();
  const compacted = [0, 20_000, 45_000, 20_000].map((match) => {
    follower.match = match;
    return flush();
  });
  expect(compacted).toEqual([1_000, 20_000, 40_000, 40_000]);
});

it('retains no extra log entries for a disconnected follower, or after losing leadership', () => {
  const [first, second] = [leader(), leader()];
  first.follower.isUp = false;
  second.replica.role = 'follower';
  expect([first.flush(), second.flush()]).toEqual([40_000, 40_000]);
});

it('retains at most a hundred times `keptEntries` log entries for a lagging follower', () => {
  const { replica, flush } = leader();
  replica.appliedIndex = 3_000_000;
  expect(flush()).toBe(2_000_000);
});
