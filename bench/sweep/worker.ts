/** Measures one workload of bench/sweep.ts. Member and client share this process, so both count. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect } from '../../src/client.ts';
import { silentLogger } from '../../src/ports/logger.ts';
import { connectStore, openStore } from '../../src/store.ts';
import { freePort } from '../../test/processes/ports.ts';
import { workloads } from './workloads.ts';

const [name, mode] = process.argv.slice(2);
const { size, prepare } = workloads[name!]!;
const address = `127.0.0.1:${await freePort()}`;
const shared = { logger: silentLogger, timeoutMs: 300_000, sessionTtlMs: 300_000 };

async function cpuUsPerUnit(units: number): Promise<number> {
  const dataDir = mkdtempSync(join(tmpdir(), 'quorate-bench-'));
  const member = await openStore({ ...shared, name: 'a', dataDir, listen: address });
  const store =
    mode === 'embedded'
      ? member
      : connectStore({ ...shared, client: connect({ endpoints: [address] }) });
  try {
    const run = await prepare(store, units);
    globalThis.gc!();
    const before = process.cpuUsage();
    await run();
    const { user, system } = process.cpuUsage(before);
    return (user + system) / units;
  } finally {
    await store.close({ graceMs: 0 });
    await member.close({ graceMs: 0 });
    rmSync(dataDir, { recursive: true, force: true });
  }
}

// The large size runs first, because cold code would make the small one look expensive.
const large = [await cpuUsPerUnit(10 * size)];
const small: number[] = [];
while (small.length < 3) small.push(await cpuUsPerUnit(size));
const median = small.sort((a, b) => a - b)[1]!;
if (large[0]! > median) large.push(await cpuUsPerUnit(10 * size));
console.log(JSON.stringify([median, Math.min(...large)]));
