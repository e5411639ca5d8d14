/** An event of send-or-start is neither lost nor handled twice if a replay does not reach its wait. */

import { describe, expect, it } from 'vitest';
import { eventsMax } from '../../../src/primitives/workflow/journal.ts';
import { json, type WorkflowRun } from '../../../src/store.ts';
import { allowMismatches, allowMisplacedCalls } from '../support/lenient-runs.ts';
import { fail, failing, numbers, rig } from '../support/rig.ts';
import { all } from '../support/virtual-cluster.ts';

type Code = (run: WorkflowRun) => Promise<unknown>;

function setUp() {
  // Runs that release 0.8 has begun can have skipped a wait in these ways.
  allowMisplacedCalls();
  allowMismatches();
  const t = rig();
  const flow = t.store.workflow('w', json(), { keepCompleted: { count: 0 } });
  const booked: unknown[] = [];
  const book = (run: WorkflowRun, event: unknown) =>
    run.step('book', () => void booked.push(event));
  const send = (event: number) => flow.sendOrStart('a', 'e', event, { start: null });
  async function deploy(code: Code): Promise<void> {
    const stop = new AbortController();
    const working = flow.work((_, run) => code(run), { signal: stop.signal });
    await t.pass(5_000);
    stop.abort();
    await t.within(60_000, working);
  }
  const eventsInWaits = async (id: string) =>
    (await flow.get(id))?.steps.flatMap(({ name, result }) => (name === 'e' && result) || []);
  const copies = async () =>
    (await all(t.store.entries({ prefix: 'quorate/unhandled/w/' }))).map(({ value }) =>
      JSON.parse(value),
    );
  return { ...t, flow, booked, book, send, deploy, eventsInWaits, copies };
}

const otherWork: Code = async (run) => {
  await run.step('other', () => {});
  await run.sleep('pause', 1_000);
};

describe.each<[string, (run: WorkflowRun, code: Code) => Promise<unknown>]>([
  ['in the handler', (run, code) => code(run)],
  ['in a map', (run, code) => run.map('m', [0], () => code(run))],
  ['in a race', (run, code) => run.race('r', { only: () => code(run) })],
])('a wait %s', (_, around) => {
  it.each<[string, Code]>([
    ['renames it', (run) => run.waitFor('renamed', { timeoutMs: 1_000 })],
    ['runs a step', (run) => run.step('other', () => {})],
    ['returns at once', async () => {}],
  ])('gives its event back if the code %s', async (_, changed) => {
    const t = setUp();
    await t.flow.push(null, { id: 'a' });
    await t.deploy((run) => around(run, async () => t.book(run, await run.waitFor('e'))));
    await t.send(1);
    await t.deploy((run) => around(run, changed));
    expect(await t.flow.get('a')).toMatchObject({ state: 'completed', events: [{ value: 1 }] });
  });

  it('sets its event aside if the code runs a step and suspends', async () => {
    const t = setUp();
    await t.flow.push('start', { id: 'a' });
    await t.deploy((run) => around(run, async () => t.book(run, await run.waitFor('e'))));
    await t.send(1);
    t.inject('run-complete', failing('timeout'));
    await t.deploy((run) => around(run, otherWork));
    expect(await t.flow.get('a')).toBeUndefined();
    expect(await t.copies()).toEqual([
      { id: 'a', name: 'e', event: 1, position: 0, start: '"start"' },
    ]);
  });

  it('fails its run if that copy is rejected, until the old code is back', async () => {
    const t = setUp();
    const original: Code = (run) => around(run, async () => t.book(run, await run.waitFor('e')));
    await t.flow.push(null, { id: 'a' });
    await t.deploy(original);
    await t.send(1);
    t.inject('write', failing('access-denied'));
    await t.deploy((run) => around(run, otherWork));
    expect(await t.flow.get('a')).toMatchObject({
      state: 'failed',
      attempts: 1,
      code: 'workflow-mismatch',
    });
    expect(await t.eventsInWaits('a')).toEqual([1]);
    await t.flow.retry('a');
    await t.deploy(original);
    expect([t.booked, await t.flow.get('a')]).toEqual([[1], undefined]);
  });
});

it.each<[string, Code]>([
  ['completes', async () => {}],
  ['continues as new', (run) => run.continueAsNew(null)],
])('code that %s early passes on only the events that no step has followed', async (_, changed) => {
  const t = setUp();
  const loop: Code = async (run) => {
    for (;;) await t.book(run, await run.waitFor('e'));
  };
  await t.send(1);
  await t.deploy(loop);
  for (const event of [2, 3]) await t.send(event);
  let calls = 0;
  await t.deploy((run) => (calls++ === 0 ? changed(run) : loop(run)));
  expect([t.booked, (await t.flow.counts()).failed]).toEqual([[1, 2, 3], 0]);
});

it('an early return sets aside the event of a step that has failed', async () => {
  const t = setUp();
  await t.send(1);
  await t.deploy(async (run) => {
    await run.waitFor('e');
    await run.step('book', fail, { retryMs: 60_000 });
  });
  await t.pass(60_000);
  await t.deploy(async () => {});
  expect(await t.copies()).toMatchObject([{ event: 1 }]);
});

it('an async function that is late behind a lock gives back what none of its steps has followed', async () => {
  const t = setUp();
  const code: Code = async (run) => {
    const lane = async () => {
      await t.store.lock('l', () => run.step('prepare', () => {}));
      await t.book(run, await run.waitFor('e'));
      await run.waitFor('e');
      await run.waitFor('never');
    };
    lane().catch(() => {});
    await run.sleep('pause', 1_000);
    await run.step('tick', () => {});
    await run.waitFor('stop');
  };
  for (const event of [1, 2]) await t.send(event);
  await t.deploy(code);
  await t.flow.send('a', 'stop');
  const held = t.store.lock('l', () => t.sleep(100));
  await t.deploy(code);
  await held;
  expect([t.booked, (await t.flow.counts()).failed]).toEqual([[1, 2], 0]);
});

it('changed code in a branch that then loses its race sets its event aside', async () => {
  const t = setUp();
  const racing = (code: Code): Code => {
    return (run) => run.race('r', { work: () => code(run), stop: () => run.waitFor('stop') });
  };
  await t.flow.push(null, { id: 'a' });
  await t.deploy(racing((run) => run.waitFor('e')));
  await t.send(1);
  const changed = racing((run) => otherWork(run).then(() => run.waitFor('never')));
  await t.deploy(changed);
  await t.flow.send('a', 'stop');
  await t.deploy(changed);
  expect(await t.copies()).toMatchObject([{ event: 1 }]);
});

it.each<[string, Code]>([
  ['loses its race', (run) => run.waitFor('stop')],
  ['ends with its run', (run) => run.waitFor('stop').then(() => run.continueAsNew(null))],
])(
  'a branch that is late behind a lock and %s gives back what no step has followed',
  async (_, stop) => {
    const t = setUp();
    const racing: Code = async (run) => {
      const work = async () => {
        await t.store.lock('l', () => run.step('prepare', () => {}));
        await t.book(run, await run.waitFor('e'));
        await run.waitFor('e');
        await run.waitFor('never');
      };
      await run.race('r', { work, stop: () => stop(run) });
      await otherWork(run);
    };
    for (const event of [1, 2]) await t.send(event);
    await t.deploy(racing);
    await t.flow.send('a', 'stop');
    const held = t.store.lock('l', () => t.sleep(100));
    await t.deploy(racing);
    await held;
    expect([t.booked, (await t.flow.counts()).failed]).toEqual([[1, 2], 0]);
  },
);

it.each<[string, Code]>([
  ['is retrying', (run) => run.step('book', fail, { retryMs: 60_000 })],
  ['has failed', (run) => run.step('book', fail, { attempts: 1 }).catch(() => {})],
])('a late loser whose step %s sets its event aside', async (_, book) => {
  const t = setUp();
  const racing: Code = async (run) => {
    const work = async () => {
      await t.store.lock('l', () => run.step('prepare', () => {}));
      await run.map('m', [0], () => run.waitFor('e').then(() => book(run)));
      await run.waitFor('never');
    };
    await run.race('r', { work, stop: () => run.sleep('stop', 500) });
    await run.step('other', () => {});
    await run.waitFor('end');
  };
  await t.send(1);
  await t.deploy(racing);
  await t.flow.send('a', 'end');
  const held = t.store.lock('l', () => t.sleep(100));
  await t.deploy(racing);
  await held;
  expect([await t.flow.get('a'), await t.copies()]).toMatchObject([undefined, [{ event: 1 }]]);
});

it('a loser that gets its lock after the race sets its event aside', async () => {
  const t = setUp();
  const racing: Code = async (run) => {
    const work = async () => {
      await t.store.lock('l', () => run.step('prepare', () => {}));
      await run.waitFor('e');
      await run.step('book', fail, { retryMs: 60_000 });
    };
    await run.race('r', { work, stop: () => run.sleep('stop', 10_000) });
    await t.store.lock('l', () => run.step('other', () => {}));
  };
  await t.send(1);
  await t.deploy(racing);
  await t.pass(10_000);
  const held = t.store.lock('l', () => t.sleep(100));
  await t.deploy(racing);
  await held;
  expect([await t.flow.get('a'), await t.copies()]).toMatchObject([undefined, [{ event: 1 }]]);
});

it('changed code in a loser that is late behind a lock sets its event aside', async () => {
  const t = setUp();
  const racing = (code: Code): Code => {
    const work: Code = async (run) => {
      await t.store.lock('l', () => run.step('prepare', () => {}));
      await code(run);
      await run.waitFor('wake');
      await run.waitFor('never');
    };
    return (run) => run.race('r', { work: () => work(run), stop: () => run.waitFor('stop') });
  };
  await t.send(1);
  await t.deploy(racing((run) => run.waitFor('e')));
  await t.flow.send('a', 'wake');
  await t.deploy(racing(otherWork));
  expect(await t.copies()).toEqual([]);
  await t.flow.send('a', 'stop');
  const held = t.store.lock('l', () => t.sleep(100));
  await t.deploy(racing(otherWork));
  await held;
  expect(await t.copies()).toMatchObject([{ event: 1 }]);
});

it("a step that lost an earlier race has not followed a late loser's wait", async () => {
  const t = setUp();
  const racing: Code = async (run) => {
    const work = async () => {
      await t.store.lock('l', () => run.step('prepare', () => {}));
      await run.race('inner', {
        retrying: () => run.step('book', fail, { retryMs: 60_000 }),
        pause: () => run.sleep('pause', 100),
      });
      await run.waitFor('e');
      await run.waitFor('never');
    };
    await run.race('r', { work, stop: () => run.waitFor('stop') });
    await t.book(run, await run.waitFor('e', { timeoutMs: 100 }));
  };
  await t.send(1);
  await t.deploy(racing);
  await t.flow.send('a', 'stop');
  const held = t.store.lock('l', () => t.sleep(100));
  await t.deploy(racing);
  await held;
  expect([t.booked, await t.copies()]).toEqual([[1], []]);
});

const third: Code = (run) => run.step('third', () => {});
const waitInRace: Code = (run) => run.race('other', { only: () => run.waitFor('e') });

it.each<[string, Code, Code]>([
  ['runs a step', (run) => run.waitFor('never'), third],
  ['returns at once', (run) => run.waitFor('never'), async () => {}],
  ['follows a wait for the same name elsewhere', waitInRace, third],
])('a second code change that %s sets aside only the skipped event', async (_, rest, second) => {
  const t = setUp();
  await t.send(1);
  await t.deploy(async (run) => {
    for (;;) await t.book(run, await run.waitFor('e'));
  });
  await t.send(2);
  await t.deploy((run) => {
    const ended = run.step('second', () => {}).then(() => rest(run));
    return Promise.all([ended, run.sleep('wake', 60_000)]);
  });
  await t.pass(60_000);
  await t.deploy(second);
  expect([t.booked, await t.copies()]).toMatchObject([[1], [{ event: 2 }]]);
  // A hash of the event would let the log's readers guess it.
  expect(t.cluster.lines.at(-1)!.text).toMatch(/ quorate\/unhandled\/w\/\d{15}-\w+,/);
});

it('changed code may skip a wait that holds an event of send()', async () => {
  const t = setUp();
  await t.flow.push(null, { id: 'a' });
  await t.deploy((run) => run.waitFor('e'));
  await t.flow.send('a', 'e', 1);
  await t.deploy(otherWork);
  expect(await t.flow.get('a')).toBeUndefined();
});

it('skipped waits give back more events than an inbox accepts', async () => {
  const t = setUp();
  const collect: Code = async (run) => {
    for (;;) await run.waitFor('e');
  };
  const half = eventsMax / 2 + 1;
  for (const first of [0, half]) {
    await Promise.all(numbers(half).map((at) => t.send(first + at)));
    await t.deploy((run) => Promise.all([collect(run), run.waitFor('stop')]));
  }
  await t.flow.send('a', 'stop');
  await t.deploy((run) => run.waitFor('stop'));
  expect((await t.flow.get('a'))?.events?.map(({ value }) => value)).toEqual(numbers(2 * half));
});
