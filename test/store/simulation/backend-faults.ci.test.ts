/**
 * Seeded runs in which backend calls fail, arrive late or lose their response, instances crash, the store
 * fills up and the wall clock jumps. Each checks safety, and liveness once the faults stop.
 */
import { describe, expect, it } from 'vitest';
import { QuorateError } from '../../../src/base/errors.ts';
import { latin1 } from '../../../src/base/latin1.ts';
import { SeededRandom } from '../../../src/base/seeded-random.ts';
import { KvMachine } from '../../../src/kv/machine.ts';
import { scanRows } from '../../../src/primitives/records/record-table.ts';
import { LayeredStore } from '../../../src/storage/layered-store.ts';
import { MemoryOrderedStore } from '../../../src/storage/memory-ordered-store.ts';
import { json, type Store } from '../../../src/store.ts';
import { sized } from '../../soak/sized.ts';
import { expectInOrder } from '../support/call-order.ts';
import { faultyBackend } from '../support/simulation/faulty-backend.ts';
import {
  type Outcome,
  outcomeOf,
  SimulatedFeatures,
} from '../support/simulation/native-workload.ts';
import { all, VirtualCluster } from '../support/virtual-cluster.ts';

const seeds = Array.from(
  { length: Number(process.env.QUORATE_STORE_SEEDS ?? sized({ short: 2, full: 8 })) },
  (_, at) => at + 1,
);

/** A replica that drops its record cache after every entry, as if it had restarted. */
function addReplica(machine: KvMachine, features: SimulatedFeatures): KvMachine {
  const replica = new KvMachine(new LayeredStore(new MemoryOrderedStore(() => {})));
  const apply = machine.apply.bind(machine);
  machine.apply = (bytes, context) => {
    features.observe(replica, bytes, () => replica.apply(bytes, context));
    replica.store.records.save();
    replica.store.records.reset();
    return apply(bytes, context);
  };
  return replica;
}

function stateOf(machine: KvMachine): unknown {
  const rows = scanRows(machine.recordSnapshot(), '', '\xff', false);
  return [
    machine.hash(),
    Array.from(rows, ([key, value]) => [key, JSON.parse(latin1(value).split('\n')[0]!)]),
  ];
}

describe.each(['native', 'optimistic', 'finalized midway'] as const)(
  'a store under backend faults, crashes and clock jumps, mode: %s',
  (mode) => {
    it.each(seeds)(
      'loses and repeats no work, keeps locks exclusive and recovers, seed %i',
      async (seed) => {
        const cluster = new VirtualCluster(mode === 'native' ? mode : 'optimistic');
        const { clock } = cluster;
        const random = new SeededRandom(seed);
        const features = new SimulatedFeatures(cluster, random);
        const replica = addReplica(cluster.memory.machine, features);
        const wallMs = clock.wallMs.bind(clock);
        let skewMs = 0;
        clock.wallMs = () => wallMs() + skewMs;
        let faulty = true;
        let unique = 0;
        let unsureAdds = 0;
        let lastRunMs = 0;
        const pushes = new Map<number, Outcome>();
        const sums: number[] = [];
        const holders = { l: [] as AbortSignal[], semaphore: [] as AbortSignal[] };
        const orders = new Map<unknown, (number | Outcome)[]>();
        const tokens: number[] = [];
        const violations: unknown[] = [];
        const loops: Promise<void>[] = [];
        const stores: Store[] = [];
        const isUnsure = (error: unknown): boolean => {
          if (!(error instanceof QuorateError)) violations.push(error);
          return (error as QuorateError).maybeApplied;
        };
        const open = () => cluster.open((backend) => faultyBackend(backend, random, () => faulty));
        const start = (at: number): void => {
          const store = open();
          stores[at] = store;
          const options = mode === 'native' ? { keepCompleted: { count: 5 } } : {};
          const queue = store.queue('q', json<number>(), {
            ...options,
            attempts: 100,
            retryMs: 10,
            visibilityMs: 3_000,
          });
          void queue.work(
            async (value, run) => {
              await cluster.sleep(random.below(300));
              if (value % 8 === 1) run.writes.push(queue, -value);
              if (faulty && random.below(5) === 0) throw new Error('flaky');
              run.writes.put(`done/${unique++}`, `${value}`);
            },
            { concurrency: 3 },
          );
          store.schedule('s', '*/2 * * * * *', ({ time, writes }) => {
            lastRunMs = clock.monotonicMs();
            writes.put(`ran/${unique++}`, time.toISOString());
          });
          const repeat = async (
            call: (limits: { timeoutMs: number }) => Promise<unknown>,
          ): Promise<void> => {
            while (faulty && stores[at] === store) {
              await call({ timeoutMs: 20 + random.below(2_000) }).catch(isUnsure);
              await cluster.sleep(1 + random.below(1_500));
            }
          };
          if (mode === 'native') loops.push(repeat(features.start(store, at)));
          if (mode === 'native') {
            // Overlapping calls are pipelined, and the sums show the order in which they applied.
            const counter = store.counter(`order${unique++}`);
            loops.push(
              repeat(async (limits) => {
                const adds: Promise<number | Outcome>[] = [];
                for (let left = 5; left > 0; left--) {
                  adds.push(counter.add(1, limits).catch((error) => isUnsure(error) && 'unsure'));
                  await cluster.sleep(random.below(8));
                }
                const before = orders.get(counter) ?? [];
                orders.set(counter, before.concat(await Promise.all(adds)));
              }),
            );
          }
          loops.push(
            repeat(async (limits) => {
              const value = unique++;
              const delayMs = random.below(2) * 700;
              const push = [
                () => queue.push(value, { ...limits, delayMs }),
                () => queue.pushMany([{ value, delayMs }], limits),
                () => store.transaction((txn) => txn.push(queue, value, { delayMs }), limits),
              ][random.below(3)]!;
              pushes.set(value, await outcomeOf(push()));
            }),
            repeat((limits) =>
              store
                .counter('c')
                .add(1, limits)
                .then(
                  (sum) => sums.push(sum),
                  (error) => (unsureAdds += Number(isUnsure(error))),
                ),
            ),
            repeat((limits) =>
              store.limit(`l${random.below(3)}`, { ...limits, points: 2, perMs: 1_000 }),
            ),
            repeat((limits) =>
              store.put(`ttl/${random.below(3)}`, '', { ...limits, ttlMs: 1_000 }),
            ),
            repeat(({ timeoutMs }) => {
              const [name, permits] =
                random.below(2) === 0 ? (['l', 1] as const) : (['semaphore', 2] as const);
              return store.lock(
                name,
                async ({ signal, fencingToken }) => {
                  holders[name] = [...holders[name], signal].filter(({ aborted }) => !aborted);
                  if (holders[name].length > permits)
                    violations.push(`too many holders of ${name}`);
                  if (permits === 1) tokens.push(fencingToken);
                  // Some holders release the lock so soon that its key is never written.
                  await cluster.sleep(permits === 1 ? random.below(3) * 90 : 1_500);
                },
                { waitMs: timeoutMs, permits },
              );
            }),
          );
        };
        if (mode === 'native') await features.prepare(cluster.open(), open());
        for (const at of [0, 1, 2]) start(at);
        for (let round = 0; round < 20; round++) {
          await clock.advance(500 + random.below(2_000));
          cluster.setFull(random.below(6) === 0);
          if (random.below(6) === 0) skewMs = random.below(10_000) - 5_000;
          const victim = random.below(12);
          if (victim < 3) {
            cluster.crash(stores[victim]!);
            start(victim);
          }
          if (mode === 'finalized midway' && round === 8) cluster.mode = 'native';
          if (mode === 'finalized midway' && round === 12)
            await cluster.within(500, cluster.open().finalize());
        }
        faulty = false;
        cluster.setFull(false);
        await cluster.within(15_000, Promise.all(loops));

        const store = cluster.open();
        if (mode === 'native') await store.queue('f').resume();
        const unfinished = async () =>
          (await store.queue('q').size()) + (await store.queue('f').size());
        for (let left = 45; left > 0 && (await unfinished()) > 0; left--)
          await clock.advance(1_000);
        await clock.advance(100);
        expect(await unfinished()).toBe(0);
        if (mode === 'native') {
          await features.check(store);
          expect(await store.queue('q').counts()).toMatchObject({ completed: 5 });
        }
        const valuesOf = async (prefix: string): Promise<string[]> =>
          (await all(store.entries({ prefix }))).map(({ value }) => value);
        const done = await valuesOf('done/');
        expect(violations).toEqual([]);
        expect(cluster.lines.filter(({ text }) => text.includes('unexpectedly'))).toEqual([]);
        for (const values of [done, sums, await valuesOf('ran/')])
          expect(new Set<unknown>(values).size).toBe(values.length);
        for (const [value, pushed] of pushes)
          if (pushed !== 'unsure') expect(done.includes(`${value}`), `item ${value}`).toBe(pushed);
        for (const value of done)
          expect(done.includes(`-${value}`), `the push by ${value}`).toBe(Number(value) % 8 === 1);
        for (const outcomes of orders.values()) expectInOrder(outcomes);
        expect(done.length).toBeGreaterThan(10);
        expect(tokens).toEqual([...new Set(tokens)].sort((a, b) => a - b));
        const count = await store.counter('c').get();
        expect(count).toBeGreaterThanOrEqual(sums.length);
        expect(count).toBeLessThanOrEqual(sums.length + unsureAdds);
        expect(await valuesOf('ttl/')).toEqual([]);
        for (const name in holders)
          expect(await store.lock(name, () => 'free', { waitMs: 0 })).toBe('free');
        expect(clock.monotonicMs() - lastRunMs).toBeLessThan(3_000);
        expect(stateOf(replica)).toEqual(stateOf(cluster.memory.machine));
      },
    );
  },
);
