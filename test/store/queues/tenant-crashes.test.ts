/** Items that were running during a crash bypass the turns, but not their tenant's limits. */
import { expect, it } from 'vitest';
import { configureQueue } from '../../../src/primitives/queue/manage.ts';
import { pauseTenant, resumeTenant } from '../../../src/primitives/queue/tenant-rules.ts';
import { completeItem } from '../../../src/primitives/queue/work.ts';
import { numbers } from '../support/rig.ts';
import { policy, RuleRig, throws } from '../support/rule-rig.ts';

const request = { takesTurns: true, longRunning: 0, policy: { ...policy, attempts: 2 } };
const claimed = (rig: RuleRig, more = {}) =>
  rig.claim({ ...request, ...more }).grants.map(({ id }) => id);

it("a paused tenant's suspects neither start nor make workers wait", () => {
  const rig = new RuleRig();
  for (const at of numbers(100)) rig.push(`a${at}`, { tenant: 'a' });
  claimed(rig, { max: 100 });
  rig.run(pauseTenant, { queue: 'q', tenant: 'a' });
  rig.crash();
  for (const id of ['b0', 'b1']) rig.push(id, { tenant: 'b' });
  expect([claimed(rig), claimed(rig), claimed(rig)]).toEqual([['b0'], ['b1'], []]);
  rig.run(resumeTenant, { queue: 'q', tenant: 'a' });
  expect(claimed(rig, { lease: 'b' })).toEqual(['a0']);
});

it.each([{ tenantConcurrency: 1 }, { tenantRateLimit: { points: 1, perMs: 1_000 } }])(
  "a last attempt that waits for an idle worker keeps its tenant's next start: %j",
  (settings) => {
    const rig = new RuleRig();
    rig.run(configureQueue, { queue: 'q', settings });
    for (const id of ['suspect', 'next']) rig.push(id, { tenant: 'a' });
    claimed(rig);
    for (const id of ['x', 'y']) rig.push(id);
    const [busy] = ['b', 'c'].map((lease) => rig.hold({ ...request, lease }));
    rig.crash();
    rig.pass(1_000);
    expect([claimed(rig, { lease: 'b' }), claimed(rig, { lease: 'c' })]).toEqual([[], []]);
    rig.run(completeItem, busy!);
    expect(claimed(rig, { lease: 'b' })).toEqual(['suspect']);
  },
);

it('a completion that has streamed needs the level for the tenant of its push', () => {
  const rig = new RuleRig('release-0.10');
  rig.push('a');
  const { queue, claim } = rig.hold();
  const changes = { pushes: [{ queue, id: 'b', tenant: 'a' }] };
  const args = { queue, claim: { ...claim, appends: 0 }, changes };
  throws(() => rig.run(completeItem, args, Uint8Array.of(1)), 'malformed-message');
});
