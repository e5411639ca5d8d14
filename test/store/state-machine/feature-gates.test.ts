/** Which cluster feature each queue call needs, so that old and new members accept the same calls. */
import { expect, it } from 'vitest';
import { type Feature, noFeatures } from '../../../src/base/features.ts';
import { ruleFor } from '../../../src/primitives/native/rule-table.ts';
import { noRetention, policy, throws } from '../support/rule-rig.ts';
import { ref, workflowPolicy } from '../support/step-rig.ts';

const item = { queue: 'q', id: 'a' };
const held = { queue: 'q', claim: { id: 'a', token: 1 } };
const event = { ...item, name: 'e', value: '1' };
const plainArguments = {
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
type Gate = [name: keyof typeof plainArguments, options: object, feature: Feature];

it.each<Gate>([
  ['claim', { policy: workflowPolicy }, 'workflows'],
  ['claim', { takesTurns: false }, 'queue-controls'],
  ['fail', { policy: workflowPolicy }, 'workflows'],
  ['fail', { step: 's' }, 'workflows'],
  ['fail', { failure: '{}' }, 'workflows'],
  ['fail', { deadlines: [] }, 'workflows'],
  ['fail', { errorDetails: '{}' }, 'queue-controls'],
  ['outcomes', { tickets: [0] }, 'queue-controls'],
  ['push', { ifExists: 'throw' }, 'queue-controls'],
  ['push', { attemptsMax: 1 }, 'queue-controls'],
  ['retry', { from: 's' }, 'workflows'],
  ['send', { idempotencyKey: 'k' }, 'workflows'],
  ['step', { caught: 0 }, 'workflows'],
  ['step', { supersedes: [] }, 'workflows'],
  ['steps', { after: 0 }, 'workflows'],
  ['step', { step: { ...ref('s'), branch: 'm/0/0' } }, 'release-0.5'],
  ...(['write', 'complete', 'step'] as const).flatMap((name): Gate[] => [
    [name, { changes: { ttls: [['k', 1]] } }, 'full-writes'],
    [name, { changes: { messages: [{ topic: 't', retention: noRetention }] } }, 'full-writes'],
    [name, { changes: { events: [event] } }, 'full-writes'],
    [name, { changes: { pushes: [item, { ...item, attemptsMax: 1 }] } }, 'queue-controls'],
  ]),
])('the operation "%s" accepts %j only with the feature %s', (name, options, feature) => {
  const isQuery = name === 'steps' || name === 'outcomes';
  const plain = plainArguments[name];
  const call = [name, { ...plain, ...options }, 0] as const;
  expect(ruleFor([name, plain, 0], isQuery, noFeatures).name).toBe(name);
  expect(ruleFor(call, isQuery, new Set([feature])).name).toBe(name);
  throws(() => ruleFor(call, isQuery, noFeatures), 'malformed-message', `"${name}" has invalid`);
});
