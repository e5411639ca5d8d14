/**
 * An unexpected exception in a command fails the run, even if all checks pass. A deliberate
 * rejection does not.
 */
import { expect, it } from 'vitest';
import { list, machine, map, Refusal } from '../../src/index.ts';
import { SimulationFailure, simulate } from '../../src/sim.ts';

const tickets = machine({
  state: { sold: map<string, number>(), seats: list<number>() },
  commands: {
    sell({ sold }, { to, seats }: { to: string; seats?: number[] }) {
      sold.set(to, seats!.length);
    },
    count: ({ sold }, factor: number) => BigInt(sold.size + factor),
    draw: ({ seats }) => void seats.push(...crypto.getRandomValues(new Uint8Array(1))),
    refuse(_, how: string) {
      if (how === 'refusal') throw new Refusal('sold-out', 'there are no tickets left');
      if (how === 'range') throw new RangeError('there are only nine rows');
      if (how === 'type') throw TypeError('a row is a number');
      try {
        JSON.parse(how).rows.length;
      } catch (cause) {
        throw new Refusal('no-rows', 'no rows are named', { cause });
      }
    },
  },
});
const options = { members: 3, seeds: 1, faults: [], faultyMs: 300, shrinkRunsMax: 6 } as const;

it.each([
  [
    'a TypeError',
    'sell',
    { to: 'Ada' },
    /sell\(\{ to: "Ada" \}\) failed on [abc], at entry \d+: TypeError: /,
  ],
  ['a RangeError', 'count', 0.5, /count\(0.5\) failed .* RangeError: /],
  [
    'real randomness',
    'draw',
    undefined,
    /draw\(\) failed .* crypto.getRandomValues was used within a simul/,
  ],
] as const)(
  "%s in a command fails the simulation, and is reported with the command's input and location",
  async (_, name, input, says) => {
    const run = simulate(tickets, {
      ...options,
      async workload({ group }) {
        const commands: Readonly<Record<string, (input: never) => Promise<unknown>>> =
          group.commands;
        // Ignore the errors, as a workload that expects rejections would.
        await group.commands.refuse('refusal').catch(() => {});
        await commands[name]?.(input as never).catch(() => {});
      },
    });
    const error = (await run.catch((thrown: unknown) => thrown)) as SimulationFailure;
    expect(error).toBeInstanceOf(SimulationFailure);
    expect(error.report.rule).toBe('command-failed');
    expect(error.message).toMatch(says);
    expect(error.message).toMatch(/\n\s+at .*failing-commands\.test\.ts:\d+/);
  },
);

it("counts a command's deliberate rejections by error code, whatever type was thrown", async () => {
  const ways = ['refusal', 'range', 'type', '{}'];
  const { refusals, operations } = await simulate(tickets, {
    ...options,
    workload: ({ group, random }) => group.commands.refuse(ways[random.below(ways.length)]!),
  });
  expect(Object.keys(refusals).sort()).toEqual(['command-failed', 'no-rows', 'sold-out']);
  const sum = Object.values(refusals).reduce((total, count) => total + count, 0);
  expect(sum).toBe(operations.done);
});
