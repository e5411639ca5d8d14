/**
 * Enough writes to keys that stores flush by size, in the simulator. Meanwhile commands are rejected, history
 * is removed, and replicas lose power or are replaced. Every replica must read what was acknowledged.
 */
import type { Store } from '../../../src/store/store.ts';
import { ClusterWorld } from './cluster-world.ts';

const [rounds, keyCount, writesPerRound] = [8, 12, 156];
const options = { historyMs: 3_000, timeoutMs: 60_000 };

/** @throws an error that names the seed and what went wrong */
export async function runRandomWrites(seed: number): Promise<void> {
  const cluster = new ClusterWorld(seed);
  try {
    await play(cluster);
  } catch (cause) {
    const story = cluster.lines.slice(-12).join('\n');
    throw new Error(`seed ${seed} (writes): ${(cause as Error).message}\n${story}`, { cause });
  }
}

async function play(cluster: ClusterWorld): Promise<void> {
  const { random } = cluster.world;
  const keys = Array.from({ length: keyCount }, (_, at) => `k${at}`);
  const expected = new Map<string, string>();
  let writes = 0;

  async function change(store: Store, key: string): Promise<void> {
    for (let left = writesPerRound / keyCount; left > 0; left--) {
      if (random.below(8) === 0) {
        await store.delete(key);
        expected.delete(key);
        continue;
      }
      // Some values are too long for the run of history.
      const value = `${++writes}`.padEnd(4_000 + random.below(4_500), key);
      // An overwrite would hide an earlier loss, so some keys are written once.
      const target = random.below(16) === 0 ? `once${writes}` : key;
      await store.put(target, value, random.below(2) === 0 ? { ttlMs: 3_600_000 } : {});
      expected.set(target, value);
    }
  }

  await cluster.scaleUp(3, options);
  for (let round = 0; round < rounds; round++) {
    const running = cluster.running;
    const [victim] = running.splice(random.below(running.length), 1);
    const store = running[0]!.store!;
    const written = Promise.all([...keys.map((key) => change(store, key)), writeTooLate(store)]);
    await cluster.run(Promise.race([written, cluster.sleep(random.below(60))]));
    cluster.kill(victim!, 'lost');
    const restarted = cluster.start(options, random.below(4) === 0 ? undefined : victim);
    await cluster.run(Promise.all([written, restarted.opened]), 120_000);
    await cluster.until(() => cluster.voters.length === 3);
    await cluster.pass(random.below(3_000));
    const all = [...new Set([...keys, ...expected.keys()])];
    for (const { name, store: reader } of cluster.running) {
      const values = await cluster.run(Promise.all(all.map((key) => reader!.get(key))));
      const wrong = all.find((key, at) => values[at] !== expected.get(key));
      if (wrong !== undefined) throw new Error(`${name} has another value of ${wrong}`);
    }
    const bug = cluster.lines.find((line) => /invariant|diverged/.test(line));
    if (bug !== undefined) throw new Error(bug);
  }
}

async function writeTooLate(store: Store): Promise<void> {
  const holding = await store.lock('released', (held) => held);
  const outcome = await store.put('k0', 'late', { holding }).catch(({ code }) => code);
  if (outcome !== 'lock-lost') throw new Error(`a write without its lock ended with ${outcome}`);
}
