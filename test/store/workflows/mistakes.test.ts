/** Mistakes that fail a run before they have a wrong effect, and the runs of release 0.8 that have them. */

import { describe, expect, it } from 'vitest';
import type { WorkflowRun } from '../../../src/store.ts';
import { featuresBefore } from '../../compat/features.ts';
import { allowMismatches, allowMisplacedCalls } from '../support/lenient-runs.ts';
import { rig } from '../support/rig.ts';

type Rig = ReturnType<typeof rig>;
type Code = (run: WorkflowRun, t: Rig) => unknown;

const nested: Code = (run, t) =>
  run.step('outer', () => run.step('inner', () => t.seen.push('effect')));
const locked: Code = (run, t) =>
  t.store.lock('l', () => run.step('s', () => t.seen.push('effect')));
const effect = (run: WorkflowRun, t: Rig) => run.step('effect', () => t.seen.push('effect'));

/** Runs `code` until the item has settled or sleeps, and then stops the worker. */
async function deploy(t: Rig, code: Code, durationMs = 10_000) {
  const stop = new AbortController();
  const flow = t.store.workflow('w');
  const working = flow.work((_, run) => code(run, t), { signal: stop.signal });
  await flow.push(null, { id: 'a' });
  await t.pass(durationMs);
  stop.abort();
  await t.within(1_000, working);
  return (await flow.get('a'))!;
}

describe.each<[string, string, Code]>([
  ['a nested step', 'called "inner" inside a step', nested],
  ['a nested sleep', 'inside a step', (run) => run.step('outer', () => run.sleep('inner', 1))],
  ['a lock around a step', 'inside lock()', locked],
  [
    'once() around a step',
    'inside lock() or once()',
    (run, t) => t.store.once('o', () => effect(run, t)),
  ],
  [
    "the run's writes in a step",
    'used run.writes',
    (run, t) => run.step('s', () => run.writes.put('k', 'v')).then(() => effect(run, t)),
  ],
  [
    "a step's late writes",
    'used the writes of step "s"',
    async (run, t) => {
      await run.step('s', ({ writes }) => void t.sleep(10).then(() => writes.put('k', 'v')));
      await run.step('next', () => t.sleep(20));
      await effect(run, t);
    },
  ],
  ['an unawaited step', 'returned before "s"', (run, t) => void run.step('s', () => t.sleep(10))],
  [
    'an unawaited map',
    'returned before "m"',
    (run) => void run.map('m', [1], () => run.sleep('s', 5)),
  ],
  [
    'a sleep in forEach()',
    'returned before "pack"',
    (run, t) =>
      [1].forEach(async () => {
        await run.sleep('pack', 10);
        await effect(run, t);
      }),
  ],
  [
    'a wait in forEach()',
    'returned before "go"',
    (run, t) =>
      [1].forEach(async () => {
        await run.waitFor('go');
        await effect(run, t);
      }),
  ],
])('%s', (_, text, code) => {
  it.each(['at once', 'after a sleep'])('fails the run uncatchably, %s', async (when) => {
    const t = rig();
    const item = await deploy(t, async (run) => {
      if (when !== 'at once') await run.sleep('first', 1_000);
      try {
        await code(run, t);
      } catch {
        t.seen.push('caught');
      }
    });
    expect(item).toMatchObject({
      state: 'failed',
      attempts: 1,
      code: 'invalid-config',
      error: expect.stringContaining(text),
    });
    expect([t.seen, await t.store.get('k')]).toEqual([[], undefined]);
    expect(await t.other.lock('l', () => 'free', { waitMs: 0 })).toBe('free');
  });
});

it.each<[string, Code]>([
  ['a lock inside a step', (run, t) => run.step('s', () => t.store.lock('l', () => 1))],
  [
    'a timer that nothing awaits',
    (run, t) => {
      void run.sleep('unused', 60_000);
      return effect(run, t);
    },
  ],
  [
    'the loser of a native race',
    (run, t) => Promise.race([run.sleep('deadline', 60_000), effect(run, t)]),
  ],
  [
    'a wait in the background',
    async (run, t) => {
      void (async () => t.seen.push(await run.waitFor('cancel')))();
      await effect(run, t);
    },
  ],
])('%s is no mistake', async (_, code) => {
  expect((await deploy(rig(), code)).state).toBe('completed');
});

describe('a run that began below level 0.9', () => {
  /** Returns a function that activates the level. */
  function atOldLevel({ cluster: { memory } }: Rig): () => void {
    const { features } = memory;
    memory.features = featuresBefore('release-0.9');
    return () => void Object.assign(memory, { features });
  }

  it.each(Object.entries({ nested, locked }))('finishes with a %s call', async (_, code) => {
    const t = rig();
    const activate = atOldLevel(t);
    const handler: Code = async (run) => {
      for (const name of ['first', 'second']) {
        await code(run, t);
        await run.waitFor(name);
      }
    };
    const restore = allowMisplacedCalls();
    await deploy(t, handler);
    restore();
    activate();
    for (const name of ['first', 'second']) await t.store.workflow('w').send('a', name);
    expect((await deploy(t, handler)).state).toBe('completed');
  });

  const renaming =
    (name: string): Code =>
    async (run, t) => {
      await run.step(name, () => t.seen.push(name));
      for (const day of [1, 2]) {
        await run.sleep('day', 15_000);
        await run.step(`day ${day}`, () => t.seen.push(day));
      }
    };

  it('finishes after a mismatch that release 0.8 has passed', async () => {
    const t = rig();
    const activate = atOldLevel(t);
    await deploy(t, renaming('charge'));
    const restore = allowMismatches();
    await deploy(t, renaming('pay'));
    restore();
    activate();
    expect((await deploy(t, renaming('pay'), 30_000)).state).toBe('completed');
    expect(t.seen).toEqual(['charge', 'pay', 1, 2]);
  });

  it('fails for a step that is renamed now', async () => {
    const t = rig();
    atOldLevel(t);
    await deploy(t, renaming('charge'));
    expect(await deploy(t, renaming('pay'))).toMatchObject({
      state: 'failed',
      code: 'workflow-mismatch',
    });
    expect(t.seen).toEqual(['charge']);
  });
});
