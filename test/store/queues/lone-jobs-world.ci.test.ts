/** What a job costs in a quiet cluster of three replicas that all have workers. */
import { expect, onTestFinished, test } from 'vitest';
import { json, type QueueOptions } from '../../../src/store.ts';
import { ClusterWorld, tuning } from '../../cluster/rigs/cluster-world.ts';

const storeGroup = 1;

async function workers({ concurrency = 1, handlerMs = 0, isWorkflow = false, ...more }) {
  // The periodic comparison of state hashes takes an entry, whatever the load.
  const { engine } = tuning;
  Object.assign(tuning, { engine: { hashCheckMs: 3_600_000 } });
  onTestFinished(() => void Object.assign(tuning, { engine }));
  const w = new ClusterWorld();
  const replicas = await w.scaleUp(3);
  const ran: string[] = [];
  const queues = replicas.map(({ store, name }) => {
    const options: QueueOptions = more;
    const queue = isWorkflow
      ? store!.workflow('q', json(), options)
      : store!.queue('q', json(), options);
    const handler = async (): Promise<void> => {
      ran.push(name);
      if (handlerMs > 0) await w.sleep(handlerMs);
    };
    void queue.work(handler, { concurrency });
    return queue;
  });
  await w.pass(10_000);
  const entries = (): number => replicas[0]!.member!.engine.replica(storeGroup)!.appliedIndex;
  return { w, names: replicas.map(({ name }) => name), queues, ran, entries };
}

test.each([
  {},
  { handlerMs: 20 },
  { concurrency: 5, handlerMs: 20 },
  { version: 2 },
  { isWorkflow: true },
])('a lone job takes three log entries, and the idle workers take turns: %o', async (options) => {
  const { w, names, queues, ran, entries } = await workers(options);
  const counts: number[] = [];
  for (let job = 0; job < 6; job++) {
    const before = entries();
    await w.run(queues[0]!.push(null));
    await w.pass(200);
    counts.push(entries() - before);
  }
  expect(counts).toEqual([3, 3, 3, 3, 3, 3]);
  expect(ran.toSorted()).toEqual([...names, ...names].sort());
});

test('a backlog from one replica spreads over all', async () => {
  const { w, names, queues, ran } = await workers({ handlerMs: 100 });
  const produce = async (): Promise<void> => {
    for (let job = 0; job < 30; job++) await queues[0]!.push(job);
  };
  await w.run(produce());
  await w.until(() => ran.length === 30);
  for (const name of names) expect(ran.filter((each) => each === name).length).toBeGreaterThan(8);
});
