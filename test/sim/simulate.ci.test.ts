/**
 * The simulator's public API: correct machines pass, and failures are caught, explained and
 * reproducible.
 */
import { mkdtemp, readdir, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { type Machine, SimulationFailure, simulate } from '../../src/sim.ts';

/** Adds numbers. `wrong` can distort its results. */
class Adder implements Machine {
  total = 0;
  readonly #answer: (total: number) => number;

  constructor(answer: (total: number) => number = (total) => total) {
    this.#answer = answer;
  }

  apply(command: Uint8Array) {
    this.total += command[0] ?? 0;
    return { ok: true, value: this.#answer(this.total) } as const;
  }

  snapshot() {
    return [Uint8Array.from(String(this.total), (digit) => digit.charCodeAt(0))].values();
  }

  restore() {
    let text = '';
    return {
      chunk: (bytes: Uint8Array) => {
        text += String.fromCharCode(...bytes);
      },
      finish: () => {
        this.total = Number(text);
      },
    };
  }
}

const options = { members: 3, seeds: 2, faultyMs: 4_000, shrinkRunsMax: 12 } as const;

async function failureOf(run: Promise<unknown>): Promise<SimulationFailure> {
  const error = await run.then(
    () => undefined,
    (thrown: unknown) => thrown,
  );
  expect(error).toBeInstanceOf(SimulationFailure);
  return error as SimulationFailure;
}

describe('simulate', () => {
  afterEach(() => vi.unstubAllEnvs());

  it('runs a correct machine through faults, and returns a summary', async () => {
    const summary = await simulate(() => new Adder(), {
      ...options,
      workload: ({ group, random }) => group.propose(Uint8Array.of(1 + random.below(9))),
      check: ({ machine }) => machine.total > 0,
    });
    expect(summary.seeds).toBe(2);
    expect(summary.operations.done).toBeGreaterThan(20);
    expect(Object.keys(summary.faults).length).toBeGreaterThan(1);
  });

  it('lets the workload reset its own state before each run', async () => {
    let added = 0;
    let runs = 0;
    await simulate(() => new Adder(), {
      ...options,
      faults: [],
      beforeRun: () => {
        added = 0;
        runs++;
      },
      workload: async ({ group }) => {
        await group.propose(Uint8Array.of(1));
        added++;
      },
      check: ({ machine }) => (machine.total === added ? true : `${machine.total}, not ${added}`),
    });
    expect(runs).toBe(2);
    expect(added).toBeGreaterThan(20);
  });

  it('catches and explains a machine whose results depend on outside state', async () => {
    let calls = 0;
    const { report, message } = await failureOf(
      simulate(() => new Adder((total) => total + (++calls % 50 === 0 ? 1 : 0)), {
        ...options,
        workload: ({ group }) => group.propose(Uint8Array.of(1)),
      }),
    );
    expect(['states-differ', 'replay-differs']).toContain(report.rule);
    expect(message).toMatch(/entry \d+/);
    expect(message).toContain('not deterministic');
    expect(message).toContain('QUORATE_SEED=1 ');
    // The replay page, or the static page if the player has not been built.
    expect(report.html).toMatch(/^<!doctype html>/);
    expect(report.html).toMatch(/<svg|id="recording"/);
  });

  it('fails the run if the code under test calls Math.random', async () => {
    const { message } = await failureOf(
      simulate(() => new Adder((total) => total + Math.random()), {
        ...options,
        workload: ({ group }) => group.propose(Uint8Array.of(1)),
      }),
    );
    expect(message).toContain('Math.random');
  });

  it('reports a failed check with a seed that reproduces it deterministically', async () => {
    const seeds: string[] = [];
    const run = () =>
      failureOf(
        simulate(() => new Adder(), {
          ...options,
          workload: ({ group }) => group.propose(Uint8Array.of(1)),
          check: ({ machine }) => machine.total < 5 || `${machine.total} is too much`,
        }),
      );
    for (let time = 0; time < 2; time++) {
      const { report } = await run();
      expect(report.rule).toBe('check');
      // After shrinking no fault remains, because counting to five needs none.
      expect(report.plan.faults).toEqual([]);
      seeds.push(report.text);
    }
    expect(seeds[0]).toBe(seeds[1]);
  });

  it("saves a failure's page in the folder that QUORATE_PAGES names", async () => {
    const parent = await mkdtemp(join(tmpdir(), 'quorate-pages-'));
    const folder = join(parent, 'pages');
    const run = () =>
      failureOf(
        simulate(() => new Adder(), {
          ...options,
          seeds: 1,
          faults: [],
          faultyMs: 300,
          shrinkRunsMax: 0,
          workload: ({ group }) => group.propose(Uint8Array.of(1)),
          check: () => 'nothing is right',
        }),
      );
    expect((await run()).message).toMatch(/QUORATE_PAGES=FOLDER to save an HTML replay/);
    vi.stubEnv('QUORATE_PAGES', folder);
    const { message, report } = await run();
    const [name = ''] = await readdir(folder);
    expect(message).toContain(`HTML replay of this run: ${join(folder, name)}`);
    expect(await readFile(join(folder, name), 'utf8')).toBe(report.html);
    // The failure is still reported if the folder cannot be created.
    vi.stubEnv('QUORATE_PAGES', join(folder, name));
    expect((await run()).message).toMatch(
      /nothing is right[\s\S]*Could not save the HTML replay of this run: Error: EEXIST/,
    );
    await rm(parent, { recursive: true });
  });

  it('reproduces a failure with the printed environment variables, whatever the first seed', async () => {
    const from = (seed: number) =>
      failureOf(
        simulate(() => new Adder(), {
          ...options,
          members: 3,
          seeds: 1,
          seed,
          faults: ['pause', 'crash'],
          workload: ({ group, random }) => group.propose(Uint8Array.of(random.below(9))),
          check: ({ machine }) => machine.total < 5 || `${machine.total} is too much`,
        }),
      );
    const first = await from(7);
    const [, value = ''] = /^Repeat it with: QUORATE_SEED=(\d+) /m.exec(first.message) ?? [];
    expect(value).toBe('7');
    vi.stubEnv('QUORATE_SEED', value);
    const again = await from(100);
    expect(again.message).toBe(first.message);
  });
});
