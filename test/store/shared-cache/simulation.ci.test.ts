/** The shared cache keeps its promises under simulated faults, and its checker catches planted bugs. */
import { afterEach, expect, it, vi } from 'vitest';
import { LeaseGrants } from '../../../src/kv/store/read-leases/grants.ts';
import { readCache, writeCache } from '../../../src/primitives/cache-rules.ts';
import { Counters } from '../../../src/store/shared-cache/counters.ts';
import { Entries } from '../../../src/store/shared-cache/entries.ts';
import { Peers } from '../../../src/store/shared-cache/peers.ts';
import { RowCounters } from '../../../src/store/shared-cache/row-counters.ts';
import { releasedBuild } from '../../cluster/rigs/released-build.ts';
import { latestRelease, releasedCheckout } from '../../compat/released.ts';
import { sized } from '../../soak/sized.ts';
import { CacheWorld, type FaultKind, faultKinds } from './cache-world.ts';

afterEach(() => void vi.restoreAllMocks());

const seeds = Array.from({ length: sized({ short: 7, full: 140 }) }, (_, at) => at + 1);
const hitsOf = ({ history }: CacheWorld) =>
  history.calls.filter(({ type, value }) => type === 'get' && value).length;

for (const readLeases of [false, true]) {
  it.each(seeds)(`seed %i breaks no promise, with readLeases: ${readLeases}`, async (seed) => {
    const faults = [0, 1].map((step) => faultKinds[(2 * seed + step) % faultKinds.length]!);
    const world = new CacheWorld(seed, { readLeases, drifts: seed % 3 !== 1 });
    // With six replicas, one is a client.
    expect(await world.run(faults, seed % 7 === 1 ? 6 : 3)).toEqual({});
    expect([hitsOf(world) > 50, world.leasedHits > 0]).toEqual([true, readLeases]);
  });

  it(`holds beside members and a client of the latest release, with readLeases: ${readLeases}`, async (context) => {
    const released = await releasedBuild(await releasedCheckout(context, latestRelease));
    const world = new CacheWorld(readLeases ? 1 : 2, { readLeases, released });
    const inWindow = readLeases ? 'cut-off reader' : 'full';
    expect(await world.run(['deploy', inWindow, 'upgrade', 'full', 'cut-off reader'])).toEqual({});
    expect([hitsOf(world) > 50, world.leasedHits > 0]).toEqual([true, readLeases]);
  });
}

/** Replaces a method with one that gets the original, bound to the same object. */
// biome-ignore lint/suspicious/noExplicitAny: each bug knows the method that it replaces
function plant(target: object, name: string, bug: (...args: any[]) => unknown) {
  const methods = target as Record<string, (...args: unknown[]) => unknown>;
  const original = methods[name]!;
  vi.spyOn(methods, name).mockImplementation(function (this: object, ...args) {
    return bug(original.bind(this), ...args);
  });
}

function changeVersions(change: (versions: string) => string): void {
  for (const rule of [readCache, writeCache])
    plant(rule, 'run', (run, ...args) => {
      const result = run(...args);
      return { ...result, versions: result.versions.map(change) };
    });
}

it.each<[string, FaultKind[], string, () => unknown]>([
  [
    'ignores a recovery',
    ['recovery'],
    'stale after delete',
    () => vi.spyOn(Counters.prototype, 'era', 'get').mockReturnValue(0),
  ],
  [
    'gives up on a write to a full store',
    ['full'],
    'stale after set',
    () =>
      plant(writeCache, 'run', (run, view, args) =>
        run(view, view.isFull ? args.with(2, []) : args),
      ),
  ],
  [
    'ignores its head',
    [],
    'stale after clear',
    () => {
      vi.spyOn(Counters.prototype, 'free').mockResolvedValue();
      changeVersions((versions) => versions.replace(/^\d+/, ''));
    },
  ],
  [
    'ignores tags',
    [],
    'stale after invalidate',
    () => changeVersions((versions) => versions.replace(/ .*/, '')),
  ],
  [
    'uses its own copy of a key without the write id',
    [],
    'stale after set',
    () => {
      let last: unknown;
      plant(Entries.prototype, 'latest', (latest, key) => (last = latest(key)));
      plant(Entries.prototype, 'use', (use, writeId) => use(writeId) ?? last);
    },
  ],
  [
    'uses each read of a counter twice',
    [],
    'stale after set',
    () => {
      const reads = new Map<string, Promise<unknown>>();
      plant(RowCounters.prototype, 'read', (read, key, ...rest) => {
        const earlier = reads.get(key);
        return reads.delete(key) ? earlier : reads.set(key, read(key, ...rest)).get(key);
      });
    },
  ],
  [
    'stores a load whatever was written meanwhile',
    [],
    'stale after set',
    () =>
      plant(RowCounters.prototype, 'store', (store, about, writeId, ticket) =>
        store(about, writeId, { ...ticket, lastOrder: null }),
      ),
  ],
  [
    'has no gate',
    ['cut-off reader'],
    'stale after delete',
    () => vi.spyOn(LeaseGrants.prototype, 'outlast').mockReturnValue(undefined),
  ],
  [
    "does not wait for an earlier leader's leases",
    ['handover'],
    'stale after delete',
    () => vi.spyOn(LeaseGrants.prototype, 'noteTerm').mockReturnValue(),
  ],
  [
    'never asks a writer',
    [],
    'hits resume',
    () => vi.spyOn(Peers.prototype, 'fetch').mockReturnValue(undefined),
  ],
])('catches a cache that %s', async (_, faults, violation, plantBug) => {
  plantBug();
  let found: string[] = [];
  for (let seed = 1; seed <= 10 && !found.includes(violation); seed++)
    found = Object.keys(await new CacheWorld(seed, { readLeases: true }).run(faults));
  expect(found).toContain(violation);
});
