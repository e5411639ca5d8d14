/** With many keys, measures a member's memory use and its time to serve reads after a restart. */
import { Cluster } from './cluster.ts';
import type { Contender } from './contenders.ts';
import { fill } from './fill.ts';
import { keyOf, paths, rangeOf } from './requests.ts';
import { heading, line, median, oneCell, oneColumn, verdict } from './table.ts';
import { Connection } from './unary.ts';

const members = 3;

interface Filled {
  readonly cluster: Cluster;
  readonly fillMs: number;
  readonly restartsMs: number[];
}

export async function measureLarge(
  contenders: readonly Contender[],
  { count, rounds }: { readonly count: number; readonly rounds: number },
): Promise<void> {
  const all: Filled[] = [];
  for (const contender of contenders) {
    const cluster = await Cluster.start(contender, members);
    const startedMs = performance.now();
    await fill(cluster, 'x', count);
    all.push({ cluster, fillMs: performance.now() - startedMs, restartsMs: [] });
  }
  const filledMiB = all.map(({ cluster }) => highestMemory(cluster));
  for (let round = 0; round < rounds; round++) {
    for (const { cluster, restartsMs } of round % 2 === 0 ? all : [...all].reverse()) {
      const follower = ((await cluster.leader()) + 1) % members;
      restartsMs.push(await cluster.restartOne(follower, (port) => readsLast(port, count)));
    }
  }
  const names = contenders.map(({ name }) => name);
  console.log(heading(`${count.toLocaleString('en')} keys, ${members} members`, names, oneColumn));
  const lines = [
    { what: 'filling them, ms', unit: 'ms', values: all.map(({ fillMs }) => fillMs) },
    { what: 'memory, MiB', unit: 'MiB', values: filledMiB.map((each) => each.all) },
    { what: 'without files, MiB', unit: 'MiB', values: filledMiB.map(({ own }) => own) },
    {
      what: 'restart to the first read, ms',
      unit: 'ms',
      values: all.map(({ restartsMs }) => median(restartsMs)),
    },
  ];
  const etcd = contenders.findIndex(({ eventLoop }) => !eventLoop);
  for (const { what, unit, values } of lines) {
    const text = verdict({ ours: values[0]!, most: values[etcd], unit });
    console.log(line(what, values.map(oneCell), text));
  }
  await Promise.all(all.map(({ cluster }) => cluster.stop()));
}

/** The memory use of the member that uses the most. */
function highestMemory(cluster: Cluster): { readonly all: number; readonly own: number } {
  return cluster.memoryMiB().reduce((most, each) => (each.all > most.all ? each : most));
}

/** Whether a server can serve a linearizable read of the last key. */
async function readsLast(port: number, count: number): Promise<boolean> {
  const connection = new Connection(port);
  try {
    const response = await connection.call(paths.range, rangeOf(keyOf('x', count - 1)));
    return response.length > 256;
  } finally {
    connection.close();
  }
}
