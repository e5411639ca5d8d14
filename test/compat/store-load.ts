/** A workload over the store's native features, and an exact audit of its effects. */
import { expect } from 'vitest';
import type { QuorateError, Store } from '../../src/store.ts';
import { until } from '../processes/waiting.ts';
import { all } from '../store/support/virtual-cluster.ts';
import { Load } from './load.ts';

const window = { points: 1_000_000, perMs: 86_400_000 };
const upTo = (count: number): number[] => Array.from({ length: count }, (_, at) => at + 1);
const sorted = (numbers: number[]): number[] => numbers.toSorted((a, b) => a - b);

export class StoreLoad {
  #rounds = 0;
  #commits = 0;
  readonly #sums: number[] = [];
  readonly #spent: number[] = [];
  readonly #tokens: number[] = [];
  readonly #published = new Map<number, string>();
  readonly #workerErrors: QuorateError[] = [];
  #isLocked = false;

  /**
   * Repeats the workload until the returned load is stopped. A failed call fails `stop()` or the
   * audit.
   */
  run(store: Store, group: string): Load {
    return new Load(async () => {
      const id = String(++this.#rounds);
      await store.queue('grouped').push(`${group} ${id}`, { group });
      await store.queue('sleeping').push(id, { id });
      this.#sums.push(await store.counter('rounds').add());
      this.#spent.push(window.points - (await store.limit('calls', window)).remaining);
      this.#published.set(await store.topic('news').publish(id), id);
      await store.lock('turn', async ({ fencingToken }) => {
        expect(this.#isLocked).toBe(false);
        this.#isLocked = true;
        this.#tokens.push(fencingToken);
        await store.put('holder', id);
        this.#isLocked = false;
      });
    });
  }

  /** Starts workers. Each commit writes its own key, so that a duplicate commit is visible. */
  work(store: Store): void {
    const key = (prefix: string): string => `${prefix}/${String(++this.#commits).padStart(8, '0')}`;
    const options = { attempts: 20, groupConcurrency: 1 };
    const workers = [
      store.queue('grouped', undefined, options).work((value, { writes }) => {
        writes.put(key('grouped'), String(value));
      }),
      store.queue('sleeping', undefined, { attempts: 20 }).work(async (id, run) => {
        await run.step('first', ({ writes }) => void writes.put(key('first'), String(id)));
        await run.sleep('nap', 200);
        // Only `audit()` sends `wake`, so these workflow runs stay suspended through every restart.
        if (Number(id) % 5 === 1) await run.waitFor('wake');
        run.writes.put(key('last'), String(id));
      }),
    ];
    for (const worker of workers) worker.catch((error) => this.#workerErrors.push(error));
  }

  /** Call it after every load has stopped. */
  async audit(store: Store): Promise<void> {
    const rounds = upTo(this.#rounds);
    const woken = rounds.filter((id) => id % 5 === 1);
    const sent = woken.map((id) => store.queue('sleeping').send(`${id}`, 'wake', true));
    expect(await Promise.all(sent)).not.toContain(false);
    for (const name of ['grouped', 'sleeping']) {
      await until(`an empty ${name} queue`, async () => (await store.queue(name).size()) === 0);
    }
    const values = async (prefix: string): Promise<string[]> =>
      (await all(store.entries({ prefix }))).map(({ value }) => value);
    expect(sorted((await values('first/')).map(Number))).toEqual(rounds);
    expect(sorted((await values('last/')).map(Number))).toEqual(rounds);
    const groups = new Map<string, number[]>();
    for (const [group = '', id] of (await values('grouped/')).map((value) => value.split(' '))) {
      groups.set(group, [...(groups.get(group) ?? []), Number(id)]);
    }
    for (const ids of groups.values()) expect(ids).toEqual(sorted(ids));
    expect(sorted([...groups.values()].flat())).toEqual(rounds);
    expect(sorted(this.#sums)).toEqual(rounds);
    expect(sorted(this.#spent)).toEqual(rounds);
    expect(this.#tokens).toEqual(sorted([...new Set(this.#tokens)]));
    expect(sorted([...this.#published.keys()])).toEqual(rounds);
    for await (const { offset, value } of store.topic('news').subscribe({ after: 0 })) {
      expect(value).toBe(this.#published.get(offset));
      if (offset === this.#rounds) break;
    }
    expect(this.#workerErrors.filter(({ code }) => code !== 'closing')).toEqual([]);
  }
}
