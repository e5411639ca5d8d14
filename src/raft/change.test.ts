import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { QuorateError } from '../base/errors.ts';
import {
  applyChange,
  enterJoint,
  isJoint,
  leaveJoint,
  type Membership,
  restoreMembership,
  simpleChange,
} from './change.ts';
import {
  type ChangeStep,
  type ConfigurationChange,
  type ConfigurationState,
  emptyConfiguration,
} from './configuration.ts';
import { majority } from './quorum.ts';
import { decodeChange, encodeChange } from './wire/change.ts';

const context = { lastIndex: 10, inflightMessagesMax: 4, inflightBytesMax: 1000 };

function group(state: Partial<ConfigurationState>): Membership {
  return restoreMembership({ ...emptyConfiguration, ...state }, context);
}

/** Any non-joint configuration of members 1 … 6 with at least one voter. */
const configurations = fc
  .array(fc.constantFrom('voter', 'learner', 'none'), { minLength: 6, maxLength: 6 })
  .filter((roles) => roles.includes('voter'))
  .map((roles) => {
    const those = (role: string) => [1, 2, 3, 4, 5, 6].filter((id) => roles[id - 1] === role);
    return group({ voters: those('voter'), learners: those('learner') });
  });

const step: fc.Arbitrary<ChangeStep> = fc.record({
  type: fc.constantFrom('add-voter', 'add-learner', 'remove-member', 'update-member'),
  member: fc.integer({ min: 1, max: 7 }),
});
const steps = fc.array(step, { minLength: 1, maxLength: 5 });

/** The result, or undefined if the change is rejected. */
function attempt(change: () => Membership): Membership | undefined {
  try {
    return change();
  } catch (error) {
    if (error instanceof QuorateError && error.code === 'unsafe-change') return undefined;
    throw error;
  }
}

/** Whether a set is a quorum of the configuration, including both halves if it is joint. */
function decides(of: ConfigurationState, set: readonly number[]): boolean {
  return [of.voters, of.votersOutgoing]
    .filter((half) => half.length > 0)
    .every((half) => half.filter((id) => set.includes(id)).length >= majority(half.length));
}

/** Every quorum of one configuration intersects every quorum of the other. */
function intersect(first: ConfigurationState, second: ConfigurationState): boolean {
  const all = [1, 2, 3, 4, 5, 6, 7];
  for (let bits = 0; bits < 2 ** all.length; bits++) {
    const set = all.filter((_, i) => bits & (1 << i));
    const rest = all.filter((_, i) => !(bits & (1 << i)));
    if (decides(first, set) && decides(second, rest)) return false;
  }
  return true;
}

describe('configuration changes', () => {
  test('a single-step change gives the same result as entering and leaving a joint configuration with that change', async () => {
    await fc.assert(
      fc.property(configurations, steps, (current, changes) => {
        const simple = attempt(() => simpleChange(current, changes, context));
        if (simple === undefined) return;
        const through = leaveJoint(
          enterJoint(current, { autoLeave: false, steps: changes }, context),
        );
        expect(through.configuration).toEqual(simple.configuration);
        expect([...through.progress.keys()]).toEqual([...simple.progress.keys()]);
      }),
    );
  });

  test('quorums of consecutive configurations intersect', async () => {
    await fc.assert(
      fc.property(configurations, steps, (current, changes) => {
        const simple = attempt(() => simpleChange(current, changes, context));
        if (simple) expect(intersect(current.configuration, simple.configuration)).toBe(true);
        const joint = attempt(() =>
          enterJoint(current, { autoLeave: true, steps: changes }, context),
        );
        if (!joint) return;
        expect(intersect(current.configuration, joint.configuration)).toBe(true);
        const left = leaveJoint(joint).configuration;
        expect(intersect(joint.configuration, left)).toBe(true);
      }),
      { numRuns: 60 },
    );
  });

  test('entering a joint configuration gives a valid result and leaves the input unchanged', async () => {
    await fc.assert(
      fc.property(configurations, steps, fc.boolean(), (current, changes, autoLeave) => {
        const before = structuredClone(current.configuration);
        const joint = attempt(() => enterJoint(current, { autoLeave, steps: changes }, context));
        expect(current.configuration).toEqual(before);
        if (!joint) return;
        const { voters, votersOutgoing, learners, learnersNext } = joint.configuration;
        expect(votersOutgoing).toEqual(before.voters);
        expect(learners.filter((id) => [...voters, ...votersOutgoing].includes(id))).toEqual([]);
        for (const id of learnersNext) expect(votersOutgoing).toContain(id);
        const members = new Set([...voters, ...votersOutgoing, ...learners]);
        expect([...joint.progress.keys()]).toEqual([...members].sort((a, b) => a - b));
      }),
    );
  });

  test('existing members keep their replication progress when a voter is added', () => {
    const current = group({ voters: [1, 2, 3] });
    current.progress.get(2)!.match = 7;
    const next = simpleChange(current, [{ type: 'add-voter', member: 4 }], context);
    expect(next.progress.get(2)).toBe(current.progress.get(2));
    expect(next.progress.get(4)).toMatchObject({ match: 0, next: 10, active: true });
  });

  test.each<[string, Partial<ConfigurationState>, ChangeStep[], RegExp]>([
    [
      'adding two voters in one simple change',
      { voters: [1] },
      [
        { type: 'add-voter', member: 2 },
        { type: 'add-voter', member: 3 },
      ],
      /more than one voter/,
    ],
    [
      'removing the last voter',
      { voters: [1] },
      [{ type: 'remove-member', member: 1 }],
      /removed all voters/,
    ],
    [
      'a simple change in a joint configuration',
      { voters: [1, 2], votersOutgoing: [1] },
      [{ type: 'add-voter', member: 3 }],
      /in joint config/,
    ],
  ])('reject an invalid change and give the reason: %s', (_, state, changes, reason) => {
    expect(() => simpleChange(group(state), changes, context)).toThrow(reason);
  });

  test('rejects entering a joint configuration twice, or leaving a non-joint one', () => {
    const joint = group({ voters: [1, 2], votersOutgoing: [1] });
    expect(() => enterJoint(joint, { autoLeave: false, steps: [] }, context)).toThrow(/already/);
    expect(() => leaveJoint(group({ voters: [1] }))).toThrow(/non-joint/);
    expect(() =>
      enterJoint(
        group({}),
        { autoLeave: false, steps: [{ type: 'add-voter', member: 1 }] },
        context,
      ),
    ).toThrow(/zero-voter/);
  });

  // For each transition and step count: whether it is joint, and whether it leaves automatically.
  test.each([
    ['auto', 1, false, false],
    ['auto', 2, true, true],
    ['joint-implicit', 1, true, true],
    ['joint-explicit', 1, true, false],
    ['joint-explicit', 2, true, false],
  ] as const)(
    'for the transition "%s" with %i added voters, the result is joint: %s, and is left automatically: %s',
    (transition, count, joint, leaves) => {
      const changes: ChangeStep[] = [2, 3]
        .slice(0, count)
        .map((member) => ({ type: 'add-voter', member }));
      const change = { transition, steps: changes, context: new Uint8Array() };
      const { configuration } = applyChange(group({ voters: [1] }), change, context);
      expect(isJoint(configuration)).toBe(joint);
      expect(configuration.autoLeave).toBe(leaves);
    },
  );
});

test('a forced change keeps only the listed members, whatever the previous configuration', async () => {
  await fc.assert(
    fc.property(configurations, steps, fc.boolean(), (before, changes, autoLeave) => {
      const joint = attempt(() => enterJoint(before, { autoLeave, steps: changes }, context));
      for (const each of [before, joint]) {
        if (each === undefined) continue;
        const forced: ConfigurationChange = {
          transition: 'forced',
          steps: [{ type: 'add-voter', member: 9 }],
          context: new Uint8Array(),
        };
        const after = applyChange(each, decodeChange(encodeChange(forced)), context);
        expect(after.configuration).toEqual({ ...emptyConfiguration, voters: [9] });
        expect([...after.progress.keys()]).toEqual([9]);
      }
    }),
  );
});
