/** What members do first within a turn. */
import { describe, expect, it, vi } from 'vitest';
import type { Effect } from '../../../src/engine/effect.ts';
import { numbers } from '../support/rig.ts';
import { followerWorld, replicaOf } from '../support/simulation/follower-world.ts';
import type { Instance } from '../support/simulation/membership-world.ts';

interface Step {
  readonly event: string;
  readonly effects: readonly Effect['type'][];
  readonly applied: number;
  readonly unapplied: number;
  readonly isWriting: boolean;
  readonly waitingBytes: number;
}

/** Records every event that a member's engine handles. */
function stepsOf(instance: Instance): Step[] {
  const { engine } = instance.member;
  const replica = replicaOf(instance);
  const handle = engine.handle.bind(engine);
  const steps: Step[] = [];
  engine.handle = (event) => {
    const before = replica.appliedIndex;
    const effects = handle(event);
    steps.push({
      event: event.type,
      effects: effects.map(({ type }) => type),
      applied: replica.appliedIndex - before,
      unapplied: replica.raft.core.log.committed - replica.appliedIndex,
      isWriting: !engine.log.idle,
      waitingBytes: engine.logStatus.waitingBytes,
    });
    return effects;
  };
  return steps;
}

const isTurnEnd = ({ event }: Step): boolean => event === 'end-of-turn';

describe('the leader', () => {
  it.each([
    ['link-received', 0.05],
    ['disk', 3],
  ])('responds in the turn whose %s event completes a write', async (event, syncMs) => {
    const { w, leader, followers, setSyncMs } = await followerWorld('ab');
    setSyncMs(leader, syncMs);
    const steps = stepsOf(leader);
    await w.run(followers[0]!.store.put('key', 'new'));
    const rest = steps.slice(steps.findIndex(({ applied }) => applied > 0));
    expect(rest[0]!.event).toBe(event);
    expect(rest.find(isTurnEnd)!.effects).toContain('write');
  });

  it('completes a read as soon as it is confirmed', async () => {
    const { w, leader } = await followerWorld();
    const steps = stepsOf(leader);
    await w.run(leader.store.get('key'));
    expect(steps.find(({ effects }) => effects.includes('answer'))!.event).toBe('link-received');
  });

  it('sends an entry before it writes it', async () => {
    const { w, leader } = await followerWorld('ab');
    const steps = stepsOf(leader);
    await w.run(leader.store.put('key', 'new'));
    const { effects } = steps.find(({ effects }) => effects.includes('disk'))!;
    expect(effects.filter((type) => type === 'disk' || type === 'write')).toEqual([
      'write',
      'disk',
    ]);
  });

  it('starts its next sync at the end of the turn, to include the writes of that turn', async () => {
    const { w, leader, setSyncMs } = await followerWorld();
    setSyncMs(leader, 3);
    const steps = stepsOf(leader);
    await w.run(
      Promise.all([0, 1].map((ms) => w.sleep(ms).then(() => leader.store.put('key', '')))),
    );
    const synced = steps.findIndex(({ event }) => event === 'disk');
    expect(steps[synced]!.waitingBytes).toBeGreaterThan(0);
    expect(steps.slice(synced).find(isTurnEnd)!.waitingBytes).toBe(0);
  });

  it("shares one turn's budget between applying early and at the end", async () => {
    const { w, leader } = await followerWorld();
    const replica = replicaOf(leader);
    // Each entry now uses up the budget.
    vi.spyOn(replica.machine, 'work', 'get').mockImplementation(() => 1e6 * replica.appliedIndex);
    const steps = stepsOf(leader);
    const { kv } = leader.store.served!;
    const put = {
      type: 'put',
      lease: 0n,
      prevKv: false,
      ignoreValue: false,
      ignoreLease: false,
    } as const;
    await w.run(
      Promise.all(
        numbers(5).map((at) =>
          kv.put({ ...put, key: Uint8Array.of(1 + at), value: Uint8Array.of(0) }),
        ),
      ),
    );
    const perTurn = [0];
    for (const step of steps) {
      perTurn[0]! += step.applied;
      if (isTurnEnd(step)) perTurn.unshift(0);
    }
    expect(perTurn.filter((count) => count > 0)).toEqual([1, 1, 1, 1, 1]);
  });
});

it('a follower applies committed entries while its disk is stalled', async () => {
  const { w, leader, followers, setSyncMs } = await followerWorld('ab');
  const follower = followers[0]!;
  await w.run(follower.store.put('key', 'committed'));
  const { appliedIndex } = replicaOf(leader);
  setSyncMs(follower, 700);
  const stalled = leader.store.put('key', 'stalled');
  await w.pass(250);
  expect(replicaOf(follower).appliedIndex).toBe(appliedIndex);
  await w.run(stalled);
});
