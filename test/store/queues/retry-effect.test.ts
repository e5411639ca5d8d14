/** `get()` says when a retry would run no step again. Each case checks that against a real retry. */
import { expect, it } from 'vitest';
import {
  type Json,
  json,
  PermanentError,
  type Queue,
  type WorkflowRun,
} from '../../../src/store.ts';
import { captureWarnings } from '../../member/warnings.ts';
import { forever, rig } from '../support/rig.ts';

interface Calls {
  good(): Promise<unknown>;
  bad(): Promise<unknown>;
  /** Invokes a child that runs `handler`. */
  child(handler: Handler): Promise<unknown>;
}
type Handler = (calls: Calls) => Promise<unknown>;

const compensate: Handler = ({ good, bad }) =>
  bad().catch((error) => good().then(() => Promise.reject(error)));

it.each<[string, 'queue' | 'workflow', boolean, Handler]>([
  ['a step failed', 'workflow', false, ({ good, bad }) => good().then(bad)],
  ['a step failed', 'queue', false, ({ good, bad }) => good().then(bad)],
  ['the handler compensated and threw again', 'workflow', true, compensate],
  [
    'the handler threw after its steps',
    'queue',
    true,
    ({ good }) => good().then(() => Promise.reject(new PermanentError('no'))),
  ],
  ["a child's step failed", 'workflow', false, ({ child }) => child(({ bad }) => bad())],
  ['a child compensated and threw again', 'workflow', true, ({ child }) => child(compensate)],
])('when %s in a %s, retryRunsNoStep is %s', async (_, kind, expected, handler) => {
  captureWarnings();
  const t = rig();
  const own: Queue<Json> =
    kind === 'queue'
      ? t.store.queue('w', json(), { attempts: 1 })
      : t.store.workflow('w', json(), { attempts: 1 });
  const children = t.store.workflow('c', json(), { attempts: 1 });
  let childHandler: Handler;
  const callsOf = (run: WorkflowRun): Calls => ({
    good: () => run.step('good', () => t.seen.push(0)),
    bad: () => run.step('bad', () => Promise.reject(new Error(`${t.seen.push(0)}`))),
    child(given) {
      childHandler = given;
      return run.invoke('child', children, 0);
    },
  });
  void own.work((_, run) => handler(callsOf(run as WorkflowRun)));
  void children.work((_, run) => childHandler(callsOf(run)));
  const id = await own.push(0);
  await t.pass(100);
  const { state, retryRunsNoStep = false } = (await own.get(id))!;
  const before = t.seen.length;
  await own.retry(id);
  await t.pass(100);
  expect([state, retryRunsNoStep, t.seen.length === before]).toEqual([
    'failed',
    expected,
    expected,
  ]);
});

it('does not say so for an item whose step was cut off by a timeout', async () => {
  const t = rig('native', { attempts: 1, visibilityMs: 1_000 });
  void t.queue.work((_, run) => run.step('a', () => 1).then(() => run.step('b', forever)));
  const id = await t.queue.push(0);
  await t.pass(2_000);
  expect(await t.queue.get(id)).toMatchObject({ state: 'failed' });
  expect(await t.queue.get(id)).not.toHaveProperty('retryRunsNoStep');
});
