/** The permissions that a retried call needs to see its result again, and the features that a call needs. */
import { expect, it } from 'vitest';
import { featuresOf, type Release, releases } from '../../../src/base/features.ts';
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
  ['try-lock', [['l/k', 'm/k']], ['read l/ l0', 'write l/k', 'read m/ m0', 'write m/k']],
  ['unlock', ['l/k'], ['write l/k']],
  ['session', {}, []],
  ['invoke', { queue: 'q', child: { queue: 'c' } }, [...writeQueue('q'), ...writeQueue('c')]],
  ['step-result', ['q'], writeQueue('q')],
  ['output-append', item, writeQueue('q')],
  ['output-open', item, [range('read', 'queue/q')]],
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

function check(name: string, args: unknown, active: readonly Release[]) {
  const features = featuresOf((release) => active.includes(release));
  return () => ruleFor([name, args, 0], rulesByName.get(name)!.query === true, new Set(features));
}
const without = (feature: Release) => releases.filter((each) => each !== feature);

it.each<[string, Release, unknown]>([
  ['limit-hit', 'release-0.4', { key: 'quorate/limit/l', action: 'read', hits: 1, windowMs: 1 }],
  ['limit-until', 'release-0.5', ['quorate/limit/l', 1, 1, 1, 1]],
  ['topic-follow', 'release-0.4', { topic: 't', after: 0 }],
  ['await', 'release-0.4', { queue: 'q', ids: [] }],
  ['unawait', 'release-0.4', { queue: 'q', tickets: [] }],
  ['purge', 'release-0.4', { queue: 'q', state: 'failed' }],
  ['queue-hook', 'release-0.4', { queue: 'q', state: 'failed' }],
  ['queue-regular-ready', 'release-0.4', 'q'],
  ['queue-startable', 'release-0.10', 'q'],
  ['queue-hook-trim', 'release-0.5', { queue: 'q', state: 'failed', calls: 'waiting' }],
  ['extend', 'release-0.5', { ...held, durationMs: 1 }],
  ['steps-running', 'release-0.9', { ...held, steps: [] }],
  ['workflows', 'release-0.4', 'q'],
  ['step-start', 'release-0.4', { ...step, attempts: 1 }],
  ['step-stop', 'release-0.4', { ...step, stoppedBy: 1 }],
  ['step-fail', 'release-0.4', { ...step, attempt: 1, failure: '', durationMs: 0 }],
  ['step-result', 'release-0.4', ['q', 'i', 1, 's', 0, 0, '']],
  ['step-ended', 'release-0.4', { ...held, after: 0 }],
  ['invoke', 'release-0.4', { ...step, child: item }],
])(
  'the command %s is rejected as unknown while the cluster feature %s is inactive, just as release 0.3 rejects it',
  (name, feature, args) => {
    throws(check(name, args, without(feature)), 'unknown-command', `no store operation "${name}"`);
    expect(check(name, args, [feature])().name).toBe(name);
  },
);

it.each<[string, object, Release, object]>([
  ['push', { ifExists: 'replace' }, 'release-0.4', item],
  ['push', { attemptsMax: 1 }, 'release-0.4', item],
  ['claim', { takesTurns: true }, 'release-0.4', claim],
  ['claim', { longRunning: 0 }, 'release-0.5', claim],
  ['claim', { graceMs: 1 }, 'release-0.5', claim],
  ['claim', workflow, 'release-0.4', claim],
  ['fail', { errorDetails: '{}' }, 'release-0.4', failure],
  ['fail', workflow, 'release-0.4', failure],
  ['fail', { step: 's' }, 'release-0.4', failure],
  ['fail', { failure: '{}' }, 'release-0.4', failure],
  ['outcomes', { tickets: [] }, 'release-0.4', { queue: 'q', ids: [] }],
  ['retry', { from: 's' }, 'release-0.4', item],
  ['send', { idempotencyKey: 'k' }, 'release-0.4', event],
  ['send', { seen: 's' }, 'release-0.9', event],
  ['steps', { after: 0 }, 'release-0.4', held],
  ['step', { caught: 1 }, 'release-0.4', step],
  ['step', { supersedes: [] }, 'release-0.4', step],
  ['step', { changes: { ttls: [] } }, 'release-0.4', step],
  ['complete', { changes: { events: [event] } }, 'release-0.4', { ...held, changes: {} }],
  ['write', { changes: { messages: [message] } }, 'release-0.4', { changes: { pushes: [item] } }],
  [
    'write',
    { changes: { pushes: [item, { ...item, attemptsMax: 1 }] } },
    'release-0.4',
    { changes: {} },
  ],
  ['publish', { removeAfterMs: 1 }, 'release-0.4', message],
])(
  'the command %s with %j is rejected as malformed while the cluster feature %s is inactive',
  (name, added, feature, args) => {
    throws(check(name, { ...args, ...added }, without(feature)), 'malformed-message');
    expect(check(name, { ...args, ...added }, [feature])().name).toBe(name);
    expect(check(name, args, [])().name).toBe(name);
  },
);
