/**
 * The CPU time of a cached page of examples/next: three standalone replicas with and without read leases,
 * against three plain `next start`. It counts all of their threads, so also what an idle cluster costs.
 *
 * `npm run bench -- next [--ms N] [--rounds N]`. Needs Linux, and installs Next.js.
 */
import { pathToFileURL } from 'node:url';
import type * as Rig from '../test/package/next-app.ts';
import { until } from '../test/processes/waiting.ts';
import { durationMs } from './store/flags.ts';
import { cpuMsOf } from './store/processes.ts';
import { inTurns, median, printRow } from './store/rounds.ts';

type NextServer = Rig.NextServer;

// From its source, because it finds the checkout's files from there.
const rig = pathToFileURL('test/package/next-app.ts');
const { NextApp, priceOn }: typeof Rig = await import(rig.href);

const lanesPerServer = 4;
const warmUpMs = 10_000;
const leasedRatioMax = 1.1;

async function cpuMsPerPage(servers: readonly NextServer[], forMs: number): Promise<number> {
  const cpuMs = () => servers.reduce((sum, { program }) => sum + cpuMsOf(program.pid), 0);
  const [beforeMs, endMs] = [cpuMs(), performance.now() + forMs];
  let pages = 0;
  async function lane(server: NextServer): Promise<void> {
    for (; performance.now() < endMs; pages++) {
      const { cache } = await priceOn(server, '/price');
      if (cache !== 'HIT') throw new Error(`the page was not cached, but ${cache}`);
    }
  }
  await Promise.all(
    servers.flatMap((each) => Array.from({ length: lanesPerServer }, () => lane(each))),
  );
  return (cpuMs() - beforeMs) / pages;
}

async function three(start: () => Promise<NextServer>): Promise<NextServer[]> {
  const servers = [await start(), await start(), await start()];
  for (const server of servers)
    await until('a hit', async () => (await priceOn(server, '/price')).cache === 'HIT');
  await cpuMsPerPage(servers, warmUpMs);
  return servers;
}

const app = new NextApp();
try {
  app.install();
  app.build();
  const cluster = (READ_LEASES: string) =>
    three(() => app.replica({ READ_LEASES, STORE_BUCKET: `${app.bucket}-${READ_LEASES}` }));
  const systems = [await three(() => app.plain()), await cluster('true'), await cluster('false')];
  const results = await inTurns(systems, (servers) => cpuMsPerPage(servers, durationMs));
  console.log('| Cache | CPU per page, ms | ÷ plain |\n|---|--:|--:|');
  for (const [at, name] of ['plain Next.js', 'with readLeases', 'without'].entries()) {
    const ratio = median(results[at]!.map((each, round) => each / results[0]![round]!));
    const verdict = at === 1 && ratio > leasedRatioMax ? `, above ${leasedRatioMax}` : '';
    printRow([name, median(results[at]!).toFixed(2), ratio.toFixed(2) + verdict]);
  }
} finally {
  await app.close();
}
