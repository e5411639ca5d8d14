/**
 * Runs a real kube-apiserver against a freshly started server, and measures its time to readiness
 * and the time to create 5,000 objects. Each object costs one transaction and one watch event.
 */
import { spawnSync } from 'node:child_process';
import { ApiServer, apiServerProgram } from './api-server.ts';
import { Cluster } from './cluster.ts';
import type { Contender } from './contenders.ts';
import { heading, line, measureInterleaved, oneCell, oneColumn } from './table.ts';

const objectsCount = 5000;
const clientsCount = 16;
const configMaps = '/api/v1/namespaces/kube-system/configmaps';
const data = { text: 'x'.repeat(1024) };

const lines = {
  readyMs: 'start to ready, ms',
  createMs: 'creating 5,000 objects, ms',
  createCpuMs: 'the store meanwhile, CPU ms',
} as const;

type Results = Readonly<Record<keyof typeof lines, number>>;

export async function measureKubernetes(
  contenders: readonly Contender[],
  { rounds, folder }: { readonly rounds: number; readonly folder: string },
): Promise<void> {
  const { error, stdout } = spawnSync(apiServerProgram, ['--version'], { encoding: 'utf8' });
  if (error !== undefined) {
    return console.log(`\nKubernetes is left out: there is no ${apiServerProgram} on the PATH.`);
  }
  const medians = await measureInterleaved(contenders, rounds, (each) => measure(each, folder));
  const names = contenders.map(({ name }) => name);
  console.log(heading(`${stdout.trim()}, one member`, names, oneColumn));
  for (const metric of Object.keys(lines) as (keyof Results)[]) {
    const cells = medians.map((each) => oneCell(each[metric]));
    console.log(line(lines[metric], cells, ''));
  }
}

async function measure(contender: Contender, folder: string): Promise<Results> {
  const cluster = await Cluster.start(contender, 1);
  const startedMs = performance.now();
  const server = await ApiServer.start(cluster.ports[0]!, folder);
  try {
    await server.ready();
    const readyAtMs = performance.now();
    const beforeMicros = cluster.cpuMicros();
    await createObjects(server);
    return {
      readyMs: readyAtMs - startedMs,
      createMs: performance.now() - readyAtMs,
      createCpuMs: (cluster.cpuMicros() - beforeMicros) / 1000,
    };
  } finally {
    server.kill();
    await cluster.stop();
  }
}

async function createObjects(server: ApiServer): Promise<void> {
  let next = 0;
  const client = async (): Promise<void> => {
    while (next < objectsCount) {
      const status = await server.ask(configMaps, { metadata: { name: `c${next++}` }, data });
      if (status !== 201) throw new Error(`an object was refused with status ${status}`);
    }
  };
  await Promise.all(Array.from({ length: clientsCount }, client));
}
