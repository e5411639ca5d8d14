/** The permissions that a retried call needs to see its result again, and the features that a call needs. */
import { expect, it } from 'vitest';
import { type Feature, knownFeatures } from '../../../src/base/features.ts';
import { authorizeRetry } from '../../../src/primitives/native/retry-access.ts';
import { ruleFor, rulesByName } from '../../../src/primitives/native/rule-table.ts';
import type { View } from '../../../src/primitives/view.ts';
import { noRetention, policy, throws } from '../support/rule-rig.ts';
import { ref } from '../support/step-rig.ts';

const range = (access: string, prefix: string) => `${access} quorate/${prefix}/ quorate/${prefix}0`;
const writeQueue = (name: string) => ['read', 'write'].map((each) => range(each, `queue/${name}`));
const holding = { key: 'h', token: 1 };
const item = { queue: 'q', id: 'i' };

it.each<[string, unknown, string[]]>([
  ['put', ['k', 0], ['write k']],
  ['push', item, ['write quorate/queue/q/waiting/i']],
  ['write', { changes: {} }, []],
  [
    'write',
    {
      changes: { puts: ['p'] },
      holding,
      exists: 'e',
      unchanged: [{ key: 'u' }],
      counters: [{ key: 'c' }],
    },
    ['read h', 'read e', 'read u', 'read c', 'write p'],
  ],
  [
    'write',
    { changes: { deletes: ['d'], messages: [{ topic: 't' }], events: [item] } },
    ['write d', range('write', 'topic/t'), ...writeQueue('q')],
  ],
  ['delete-range', { key: 'a', end: 'b' }, ['write a b']],
  ['delete-range', { key: 'a', end: 'b', holding }, ['write a b', 'read h']],
  ['counter-add', ['c'], ['read c', 'write c']],
  ['counter-set', ['c'], ['write c']],
  ['limit', ['l'], ['read l']],
  ['limit-until', ['l'], ['read l']],
  ['limit-reset', 'l', ['write l']],
  ['limit-hit', { key: 'l', action: 'read' }, ['read l']],
  ['limit-hit', { key: 'l', action: 'add' }, ['read l', 'write l']],
  ['lock', ['l/k'], ['read l/ l0', 'write l/k']],
  ['unlock', ['l/k'], ['write l/k']],
  ['session', {}, []],
  ['invoke', { queue: 'q', child: { queue: 'c' } }, [...writeQueue('q'), ...writeQueue('c')]],
  ['step-result', ['q'], writeQueue('q')],
  ['await', item, [range('read', 'queue/q')]],
  ['unawait', item, [range('read', 'queue/q')]],
  ['publish', { topic: 't' }, [range('write', 'topic/t')]],
  ['topic-offset', 't', [range('read', 'topic/t')]],
  ['cancel', { ...item, holding }, [...writeQueue('q'), 'read h']],
  ['complete', { ...item, changes: { puts: ['p'] } }, [...writeQueue('q'), 'write p']],
  ['complete', {}, ['write \0 \0']],
])(
  'fetching the deduplicated result of a retried %s call with %j needs the permissions %j',
  (name, args, expected) => {
    const checks: string[] = [];
    const view: Partial<View> = {
      checksAccess: true,
      has: () => true,
      authorize: (...parts) => void checks.push(parts.join(' ')),
    };
    authorizeRetry(view as View, rulesByName.get(name)!, args);
    expect(checks).toEqual(expected);
  },
);

const held = { queue: 'q', claim: { id: 'i', token: 1 } };
const step = { ...held, step: ref('s') };
const claim = { queue: 'q', lease: 'a', by: '', max: 1, policy, isolation: 0 };
const failure = { ...held, policy, error: '' };
const workflow = { policy: { ...policy, isWorkflow: true } };
const event = { ...item, name: 'n', value: '1' };
const message = { topic: 't', retention: noRetention };

function check(name: string, args: unknown, features: readonly Feature[]) {
  return () => ruleFor([name, args, 0], rulesByName.get(name)!.query === true, new Set(features));
}
const without = (feature: Feature) => knownFeatures.filter((each) => each !== feature);

it.each<[string, Feature, unknown]>([
  ['limit-hit', 'hit-counts', { key: 'quorate/limit/l', action: 'read', hits: 1, windowMs: 1 }],
  ['limit-until', 'release-0.5', ['quorate/limit/l', 1, 1, 1, 1]],
  ['topic-follow', 'topic-removal', { topic: 't', after: 0 }],
  ['await', 'queue-controls', { queue: 'q', ids: [] }],
  ['unawait', 'queue-controls', { queue: 'q', tickets: [] }],
  ['purge', 'queue-controls', { queue: 'q', state: 'failed' }],
  ['queue-hook', 'queue-controls', { queue: 'q', state: 'failed' }],
  ['queue-regular-ready', 'queue-controls', 'q'],
  ['queue-hook-trim', 'release-0.5', { queue: 'q', state: 'failed' }],
  ['extend', 'release-0.5', { ...held, durationMs: 1 }],
  ['workflows', 'workflows', 'q'],
  ['step-start', 'workflows', { ...step, attempts: 1 }],
  ['step-stop', 'workflows', { ...step, stoppedBy: 1 }],
  ['step-fail', 'workflows', { ...step, attempt: 1, failure: '', durationMs: 0 }],
  ['step-result', 'workflows', ['q', 'i', 1, 's', 0, 0, '']],
  ['step-ended', 'workflows', { ...held, after: 0 }],
  ['invoke', 'workflows', { ...step, child: item }],
])(
  'the command %s is rejected as unknown while the cluster feature %s is inactive, just as release 0.3 rejects it',
  (name, feature, args) => {
    throws(check(name, args, without(feature)), 'unknown-command', `no store operation "${name}"`);
    expect(check(name, args, [feature])().name).toBe(name);
  },
);

it.each<[string, object, Feature, object]>([
  ['push', { ifExists: 'replace' }, 'queue-controls', item],
  ['push', { attemptsMax: 1 }, 'queue-controls', item],
  ['claim', { takesTurns: true }, 'queue-controls', claim],
  ['claim', { longRunning: 0 }, 'release-0.5', claim],
  ['claim', { graceMs: 1 }, 'release-0.5', claim],
  ['claim', workflow, 'workflows', claim],
  ['fail', { errorDetails: '{}' }, 'queue-controls', failure],
  ['fail', workflow, 'workflows', failure],
  ['fail', { step: 's' }, 'workflows', failure],
  ['fail', { failure: '{}' }, 'workflows', failure],
  ['outcomes', { tickets: [] }, 'queue-controls', { queue: 'q', ids: [] }],
  ['retry', { from: 's' }, 'workflows', item],
  ['send', { idempotencyKey: 'k' }, 'workflows', event],
  ['steps', { after: 0 }, 'workflows', held],
  ['step', { caught: 1 }, 'workflows', step],
  ['step', { supersedes: [] }, 'workflows', step],
  ['step', { changes: { ttls: [] } }, 'full-writes', step],
  ['complete', { changes: { events: [event] } }, 'full-writes', { ...held, changes: {} }],
  ['write', { changes: { messages: [message] } }, 'full-writes', { changes: { pushes: [item] } }],
  [
    'write',
    { changes: { pushes: [item, { ...item, attemptsMax: 1 }] } },
    'queue-controls',
    { changes: {} },
  ],
  ['publish', { removeAfterMs: 1 }, 'topic-removal', message],
])(
  'the command %s with %j is rejected as malformed while the cluster feature %s is inactive',
  (name, added, feature, args) => {
    throws(check(name, { ...args, ...added }, without(feature)), 'malformed-message');
    expect(check(name, { ...args, ...added }, [feature])().name).toBe(name);
    expect(check(name, args, [])().name).toBe(name);
  },
);
