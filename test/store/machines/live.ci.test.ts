/** Live queries under generated commands, and with many viewers. */
import { isDeepStrictEqual } from 'node:util';
import { expect, it } from 'vitest';
import { SeededRandom } from '../../../src/base/seeded-random.ts';
import type { StateOf } from '../../../src/machine/shape.ts';
import { machine, map, orderedMap, Refusal } from '../../../src/store.ts';
import { numbers, rig } from '../support/rig.ts';

type Change = [kind: number, key: number, value: number];
type Read = [kind: number, key: number];

const shape = { cells: map<number, number>(), tree: orderedMap<number[], number>(), total: 0 };

function read({ cells, tree, total }: StateOf<typeof shape>, [kind, key]: Read): unknown {
  if (kind === 0) return cells.get(key);
  if (kind === 1) return cells.get(cells.get(key) ?? 0);
  if (kind === 2) return [...tree.range({ prefix: [key % 3] })];
  if (kind === 3) return cells.has(key) ? tree.size : total;
  return kind === 4 ? [...cells.values()] : tree.last();
}

const reads = numbers(6).flatMap((kind) => numbers(4).map((key): Read => [kind, key]));
const definition = machine({
  state: shape,
  commands: {
    change(state, changes: Change[]) {
      for (const [kind, key, value] of changes) {
        if (kind < 3) state.cells.set(key, value);
        else if (kind < 4) state.cells.delete(key);
        else if (kind < 6) state.tree.set([key % 3, value], key);
        else if (kind < 7) state.tree.delete([key % 3, value]);
        else if (kind < 8) state.total += value;
        else if (value === 0) state.tree.clear();
        else throw new Refusal('refused', 'undoes the changes so far');
      }
    },
  },
  queries: { read, all: (state) => reads.map((each) => read(state, each)) },
});

async function trial(seed: number): Promise<void> {
  const random = new SeededRandom(seed);
  const below = (max: number) => Math.floor(random.fraction() * max);
  const t = rig();
  const [viewed, writer] = [
    await t.store.machine('m', definition),
    await t.other.machine('m', definition),
  ];
  const history = [await writer.queries.all()];
  const viewers: { at: number; seen: unknown[] }[] = [];
  const view = async (at: number, pauseMs: number) => {
    const seen: unknown[] = [];
    viewers.push({ at, seen });
    for await (const result of viewed.live.read(reads[at]!)) {
      seen.push(result);
      if (pauseMs > 0) await t.sleep(pauseMs);
    }
  };
  for (let left = 60; left > 0; left--) {
    void view(below(reads.length), below(2) * below(500));
    if (below(10) === 0) t.cluster.setConnected(t.store, below(3) > 0);
    const changes = numbers(1 + below(4)).map((): Change => [below(9), below(4), below(4)]);
    if (below(30) === 0) await t.within(10, t.other.deleteMachine('m'));
    else await writer.commands.change(changes).catch((error) => expect(error.code).toBe('refused'));
    history.push(await writer.queries.all());
    if (below(2) === 0) await t.pass(below(200));
  }
  t.cluster.setConnected(t.store, true);
  await t.pass(20_000);
  for (const { at, seen } of viewers) {
    const label = `seed ${seed}, query ${reads[at]}`;
    let commit = -1;
    for (const [index, result] of seen.entries()) {
      commit = history.findIndex(
        (all, later) => later > commit && isDeepStrictEqual(all[at], result),
      );
      expect(commit, label).not.toBe(-1);
      if (index > 0) expect(result, label).not.toEqual(seen[index - 1]);
    }
    expect(seen.slice(-1), label).toEqual([history.at(-1)![at]]);
  }
  await Promise.all([t.store.close(), t.other.close()]);
}

it('yields results of committed states in order, and ends with the current one', async () => {
  for (let seed = 1; seed <= 40; seed++) await trial(seed);
}, 240_000);

it('runs one query for a commit to one of the keys of 1,000 viewers', async () => {
  const t = rig();
  const [runs, seen]: unknown[][] = [[], []];
  const { commands, live } = await t.store.machine(
    'm',
    machine({
      state: { seats: map<number, string>() },
      commands: { book: ({ seats }, seat: number) => void seats.set(seat, 'ada') },
      queries: { seat: ({ seats }, seat: number) => runs!.push(seat) && seats.get(seat) },
    }),
  );
  const views = numbers(1_000).map(async (seat) => {
    for await (const user of live.seat(seat)) if (user !== undefined) seen!.push(seat);
  });
  await t.pass(0);
  expect(runs!.splice(0)).toHaveLength(1_000);
  await t.within(0, commands.book(7));
  expect([runs, seen]).toEqual([[7], [7]]);
  await Promise.all([t.store.close(), ...views]);
});
