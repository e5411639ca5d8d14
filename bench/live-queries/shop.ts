/** The machine of the benchmark, on a durable member of any release. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type * as library from '../../src/store.ts';

export async function openShop({ machine, map, openStore }: typeof library) {
  const dataDir = mkdtempSync(join(tmpdir(), 'quorate-live-'));
  process.once('exit', () => rmSync(dataDir, { recursive: true, force: true }));
  const store = await openStore({ name: 'a', dataDir, listen: '127.0.0.1:0' });
  const definition = machine({
    state: { shows: map<number, { sold: number; user: string }>() },
    commands: {
      sell: ({ shows }, { show, user }: { show: number; user: string }) =>
        void shows.set(show, { sold: (shows.get(show)?.sold ?? 0) + 1, user }),
    },
    queries: { plan: ({ shows }) => [...shows.values()] },
  });
  return { store, shop: await store.machine('shop', definition) };
}

export function cpuMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1000;
}
