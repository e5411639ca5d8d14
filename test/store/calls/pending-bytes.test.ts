/** The exact accounting behind `pendingBytesMax`, and the calls that are exempt from it. */
import { expect, it } from 'vitest';
import { write } from '../../../src/primitives/keys.ts';
import { releaseLock } from '../../../src/primitives/lock.ts';
import { sizeOf } from '../../../src/primitives/native/entry-budget.ts';
import { rulesByName } from '../../../src/primitives/native/rule-table.ts';
import { configureQueue } from '../../../src/primitives/queue/manage.ts';
import { completeItem, reportProgress } from '../../../src/primitives/queue/work.ts';
import { readJournal } from '../../../src/primitives/workflow/journal-reads.ts';
import { recordStep } from '../../../src/primitives/workflow/steps.ts';
import { startStep } from '../../../src/primitives/workflow/workflow-steps.ts';
import { ManualClock } from '../../../src/store/backends/memory/manual-clock.ts';
import {
  callBytes,
  PendingBytes,
  type Sized,
  writeBytes,
} from '../../../src/store/runtime/pending-bytes.ts';
import { rejects } from '../support/rig.ts';

const put: Sized = { rule: write, args: { key: 'k' }, blobs: [new Uint8Array(100)] };
const putBytes = callBytes + writeBytes + sizeOf(put.args) + 100;

it('admits calls up to exactly the limit, and rejects the rest with one error per turn', async () => {
  const clock = new ManualClock(0);
  const max = 2 * putBytes;
  const pending = new PendingBytes(clock, max);
  expect([pending.admit(put), pending.admit(put)]).toEqual([putBytes, putBytes]);
  const error = await rejects(
    Promise.reject(pending.admit(put)),
    'store-overloaded',
    `pendingBytesMax is ${max}`,
  );
  expect(error.details).toEqual({ pendingBytes: max, pendingBytesMax: max });
  expect(pending.admit(put)).toBe(error);
  await clock.settle();
  expect(pending.admit(put)).not.toBe(error);
  pending.release(putBytes);
  expect(pending.admit(put)).toBe(putBytes);
});

it.each<[string, boolean, Sized['rule'], object]>([
  ['releasing a lock', true, releaseLock, {}],
  ['completing an item', true, completeItem, {}],
  ['starting a step', true, startStep, {}],
  ['recording a step', true, recordStep, {}],
  ['configuring a queue', true, configureQueue, {}],
  ['renewing a claim', true, reportProgress, {}],
  ['reporting progress', false, reportProgress, { progress: undefined }],
  ['resuming a run', true, readJournal, { token: 1 }],
  ['inspecting a run', false, readJournal, {}],
  ['recording the end of a run', true, write, { completion: true }],
  ['committing a transaction', true, write, { unchanged: [] }],
  ['writing a key', false, write, {}],
])('an overloaded store allows %s: %s', (_, isAllowed, rule, args) => {
  const pending = new PendingBytes(new ManualClock(0), 1);
  expect(pending.admit(put)).toBe(putBytes);
  expect(typeof pending.admit({ rule, args, blobs: [] }) === 'number').toBe(isAllowed);
});

it('every operation has `isEssential`, or is listed here as safe to reject', () => {
  const newWork = [
    ...['put', 'delete-range', 'counter-add', 'counter-set', 'lock', 'try-lock', 'publish'],
    ...['limit', 'limit-until', 'limit-reset', 'limit-hit'],
    ...['push', 'send', 'send-or-start', 'retry', 'discard', 'cancel', 'purge', 'queue-hook-trim'],
    ...['tenant', 'tenants', 'tenant-set', 'tenant-pause', 'tenant-resume', 'tenant-purge'],
    ...['reschedule', 'steps-running', 'cache-free', 'cache-get', 'cache-set', 'cache-drop'],
    ...['cache-read', 'cache-write'],
  ];
  const reads = [
    'get',
    'key-inspect',
    'counter-get',
    'queue-stats',
    'queues',
    'item',
    'items',
    'outcomes',
  ];
  const waits = [
    ...[
      'queue-ready',
      'queue-lane-ready',
      'queue-batch-ready',
      'queue-regular-ready',
      'queue-startable',
      'queue-finished',
      'step-ended',
      'children-stopped',
    ],
    ...['topic-read', 'topic-follow', 'output-read'],
  ];
  const rejectable = [...rulesByName.values()].filter((rule) => rule.isEssential === undefined);
  expect(rejectable.map(({ name }) => name).sort()).toEqual(
    [...newWork, ...reads, ...waits].sort(),
  );
});

it.each([
  [1, 1],
  [2 * callBytes, 2],
  [3 * callBytes - 1, 2],
])('counts calls that are still encoding: a limit of %i starts %i', async (max, count) => {
  const pending = new PendingBytes(new ManualClock(0), max);
  let started = 0;
  await Promise.allSettled([1, 2, 3].map(() => pending.start('value', async () => started++)));
  expect(started).toBe(count);
});
