/** Which cluster feature each queue call needs, so that old and new members accept the same calls. */
import { expect, it } from 'vitest';
import { featuresOf, noFeatures, type Release } from '../../../src/base/features.ts';
import { ruleFor } from '../../../src/primitives/native/rule-table.ts';
import { noRetention, policy, throws } from '../support/rule-rig.ts';
import { ref, workflowPolicy } from '../support/step-rig.ts';

const item = { queue: 'q', id: 'a' };
const held = { queue: 'q', claim: { id: 'a', token: 1 } };
const event = { ...item, name: 'e', value: '1' };
const plainArguments = {
  cancel: item,
  discard: item,
  claim: { queue: 'q', lease: 'a', by: 'host', max: 1, policy, isolation: 0 },
  complete: held,
  fail: { ...held, policy, error: 'bad' },
  outcomes: { queue: 'q', ids: ['a'] },
  push: item,
  retry: item,
  send: event,
  step: { ...held, step: ref('s') },
  steps: held,
  write: { changes: { puts: ['k'], pushes: [item] } },
};
type Gate = [name: keyof typeof plainArguments, options: object, feature: Release];

it.each<Gate>([
  ['claim', { policy: workflowPolicy }, 'release-0.4'],
  ['claim', { takesTurns: false }, 'release-0.4'],
  ['fail', { policy: workflowPolicy }, 'release-0.4'],
  ['fail', { step: 's' }, 'release-0.4'],
  ['fail', { failure: '{}' }, 'release-0.4'],
  ['fail', { deadlines: [] }, 'release-0.4'],
  ['fail', { errorDetails: '{}' }, 'release-0.4'],
  ['outcomes', { tickets: [0] }, 'release-0.4'],
  ['push', { ifExists: 'throw' }, 'release-0.4'],
  ['push', { attemptsMax: 1 }, 'release-0.4'],
  ['retry', { from: 's' }, 'release-0.4'],
  ['retry', { keys: 'new' }, 'release-0.7'],
  ['retry', { seen: 's' }, 'release-0.9'],
  ['cancel', { seen: 's' }, 'release-0.9'],
  ['discard', { seen: 's' }, 'release-0.9'],
  ['send', { idempotencyKey: 'k' }, 'release-0.4'],
  ['step', { caught: 0 }, 'release-0.4'],
  ['step', { supersedes: [] }, 'release-0.4'],
  ['steps', { after: 0 }, 'release-0.4'],
  ['step', { step: { ...ref('s'), branch: 'm/0/0' } }, 'release-0.5'],
  ...(['write', 'complete', 'step'] as const).flatMap((name): Gate[] => [
    [name, { changes: { ttls: [['k', 1]] } }, 'release-0.4'],
    [name, { changes: { messages: [{ topic: 't', retention: noRetention }] } }, 'release-0.4'],
    [name, { changes: { events: [event] } }, 'release-0.4'],
    [name, { changes: { pushes: [item, { ...item, attemptsMax: 1 }] } }, 'release-0.4'],
  ]),
])('the operation "%s" accepts %j only with the feature %s', (name, options, feature) => {
  const isQuery = name === 'steps' || name === 'outcomes';
  const plain = plainArguments[name];
  const call = [name, { ...plain, ...options }, 0] as const;
  expect(ruleFor([name, plain, 0], isQuery, noFeatures).name).toBe(name);
  expect(ruleFor(call, isQuery, new Set(featuresOf((each) => each === feature))).name).toBe(name);
  throws(() => ruleFor(call, isQuery, noFeatures), 'malformed-message', `"${name}" has invalid`);
});
