/** examples/next on three standalone replicas. One plain `next start` gets the same requests, and is the judge. */
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { restoreCluster } from '../../src/cluster.ts';
import { Limit, patienceMs, until } from '../processes/waiting.ts';
import { runMsMax } from './new-project.ts';
import { NextApp, type NextServer, priceOn, submitPrice } from './next-app.ts';

const app = new NextApp();
const paths = ['/price', '/api/cached', '/api/fetched'];
const replicas: NextServer[] = [];
let plain: NextServer;
let price = 100;

afterAll(() => app.close());
beforeAll(async () => {
  app.install();
  app.useHeldDatabase();
  app.build();
  plain = await app.plain();
  for (const hasLeases of [true, false, true]) replicas.push(await newReplica(hasLeases));
}, runMsMax);

/** The home page responds once the store is open. */
async function newReplica(hasLeases: boolean): Promise<NextServer> {
  // Either Next or the store may be in charge of signals.
  const signals = hasLeases ? {} : { NEXT_MANUAL_SIG_HANDLE: 'true' };
  const replica = await app.replica({ READ_LEASES: String(hasLeases), ...signals });
  expect(await (await fetch(replica.url)).text(), replica.program.log).toContain('visits: ');
  return replica;
}

const changePrice = (): void => writeFileSync(app.priceFile, String(++price));

async function pricesOn(server: NextServer): Promise<number[]> {
  const prices = [];
  for (const path of paths) prices.push((await priceOn(server, path)).price);
  return prices;
}

/** Waits until a server has cached the current price. */
async function settle(server: NextServer): Promise<void> {
  await until(`${server.url} to cache the price`, async () => {
    const isCurrent = (await pricesOn(server)).every((each) => each === price);
    return isCurrent && (await priceOn(server, '/price')).cache === 'HIT';
  });
}

async function revalidate(server: NextServer, query: string): Promise<void> {
  const response = await fetch(`${server.url}/api/revalidate?${query}`, { method: 'POST' });
  expect(response.status).toBe(204);
}

const everyServer = (): NextServer[] => [plain, ...replicas];

test('the build and the plain server open no store', async () => {
  await pricesOn(plain);
  for (const folder of [app.project.folder, plain.folder])
    expect(['data', 'bucket'].filter((name) => existsSync(join(folder, name)))).toEqual([]);
});

test('every replica caches, and serves the prerendered page', async () => {
  for (const server of everyServer()) await settle(server);
  changePrice();
  for (const server of everyServer()) expect(await pricesOn(server)).toEqual([100, 100, 100]);
});

/**
 * A busy machine can make the store late. That frees a replica from waiting, and a revalidation can then arrive in
 * the next round. So a round that fails is repeated.
 */
async function inSomeRound(round: () => Promise<void>): Promise<void> {
  for (const limit = new Limit(patienceMs); ;) {
    try {
      return await round();
    } catch (error) {
      if ((error as Error).name !== 'AssertionError' || limit.isOver()) throw error;
    }
  }
}

function expectActionSeenAtOnce(...actors: NextServer[]): Promise<void> {
  return inSomeRound(async () => {
    const seen = [];
    price++;
    for (const actor of actors) seen.push(await submitPrice(actor, price));
    for (const server of new Set([...replicas, ...actors])) seen.push(...(await pricesOn(server)));
    expect(new Set(seen)).toEqual(new Set([price]));
  });
}

test("after a Server Action's updateTag(), the next request to any replica sees the change", async () => {
  for (const replica of replicas) await expectActionSeenAtOnce(plain, replica);
});

/** Starts a request whose load reads the current price, and ends only after `meanwhile`. */
async function duringLoad(server: NextServer, path: string, meanwhile: () => Promise<unknown>) {
  await revalidate(server, 'tag=price');
  writeFileSync(`${app.priceFile}.hold`, '');
  const slow = priceOn(server, path);
  await until('the load to begin', () => existsSync(`${app.priceFile}.held`));
  try {
    await meanwhile();
    // Gives the requests that `meanwhile` has sent time to reach the load, and shows that others don't wait for it.
    for (let trip = 0; trip < 10; trip++) await priceOn(server, '/api/live');
  } finally {
    rmSync(`${app.priceFile}.held`);
  }
  await slow;
}

test.each(['/price', '/api/cached'])('an overtaken load of %s is not shared', (path) =>
  inSomeRound(async () => {
    const [reader, actor] = replicas as [NextServer, NextServer];
    let seen: Promise<{ price: number }[]> | undefined;
    await duringLoad(reader, path, async () => {
      await submitPrice(actor, ++price);
      seen = Promise.all([priceOn(reader, path), priceOn(reader, path)]);
    });
    expect(await seen).toMatchObject([{ price }, { price }]);
  }),
);

test("an action's own re-render does not share a load that it has overtaken", async () => {
  const [server] = replicas as [NextServer];
  const loading = Promise.withResolvers<void>();
  let load: Promise<void> | undefined;
  const shown = await submitPrice(server, ++price, () => {
    load = duringLoad(server, '/price', () => {
      loading.resolve();
      return until('the write', () => readFileSync(app.priceFile, 'utf8') === String(price));
    });
    return Promise.race([loading.promise, load]);
  });
  await load;
  expect(shown).toBe(price);
});

test.each([
  { query: 'tag=price', changed: paths },
  { query: 'tag=price&profile=max', changed: paths },
  { query: 'path=/price', changed: ['/price'] },
  { query: 'path=/api/fetched', changed: ['/api/fetched'] },
])('revalidating $query has the effect that it has on plain Next', ({ query, changed }) =>
  inSomeRound(async () => {
    await expectActionSeenAtOnce(plain, replicas[0]!);
    for (const server of everyServer()) await settle(server);
    const old = price;
    changePrice();
    for (const server of [plain, replicas[1]!]) await revalidate(server, query);
    const outcomeOn = async (server: NextServer) => {
      const first = await priceOn(server, changed[0]!);
      for (const path of changed)
        await until(
          `${path} to refresh`,
          async () => (await priceOn(server, path)).price === price,
        );
      return { first, fetched: (await priceOn(server, '/api/fetched')).price };
    };
    const expected = await outcomeOn(plain);
    expect(expected.first.price).toBe(query.endsWith('max') ? old : price);
    for (const replica of replicas) expect(await outcomeOn(replica)).toEqual(expected);
  }),
);

/** On a busy machine, the tags can take over 10 s. Until then, a page may be old, and says so. */
async function expectCurrentFromTheStart(server: NextServer): Promise<void> {
  let shown: number | undefined;
  await until('a page that may be stored', async () => {
    const response = await fetch(`${server.url}/price`);
    const text = await response.text();
    if (response.headers.get('cache-control') === 'no-store') return false;
    shown = Number(/price: (\d+)/.exec(text)?.[1]);
    return true;
  });
  expect([shown, ...(await pricesOn(server))]).toEqual([price, price, price, price]);
}

test("in a rolling deploy, no replica serves the build's data or misses a revalidation", async () => {
  await expectActionSeenAtOnce(replicas[0]!);
  for (const hasLeases of [false, true, true]) {
    const added = await app.replica({ READ_LEASES: String(hasLeases) });
    // Its first request, before the store is open.
    await expectCurrentFromTheStart(added);
    await (await fetch(added.url)).text();
    const old = replicas.shift()!;
    replicas.push(added);
    changePrice();
    await revalidate(old, 'tag=price');
    expect(await old.program.end('SIGTERM'), old.program.log).toBe(0);
    // A slow machine causes warnings, which may quote an error.
    const lines = old.program.log.split('\n').filter((line) => !line.startsWith('{"level":40'));
    expect(lines.filter((line) => /"level":[56]0|Error/.test(line))).toEqual([]);
    for (const replica of replicas) await settle(replica);
    await expectActionSeenAtOnce(added);
  }
});

test('a Server Action that SIGTERM interrupts is answered, reaches the others, and runs its after()', async () => {
  const old = replicas.shift()!;
  const refuses = () =>
    fetch(`${old.url}/api/live`).then(
      () => false,
      () => true,
    );
  let ended: Promise<unknown> | undefined;
  writeFileSync(`${app.priceFile}.later`, '');
  const shown = await submitPrice(old, ++price, async () => {
    ended = old.program.end('SIGTERM');
    await until('the server to stop listening', refuses);
  });
  for (const replica of replicas) await settle(replica);
  rmSync(`${app.priceFile}.later`);
  expect([shown, await ended], old.program.log).toEqual([price, 0]);
  expect(old.program.log).toContain('after() counted 1');
});

test('the last replica seals the backup, and a new one comes back from it', async () => {
  for (const { program } of replicas.splice(0)) expect(await program.end('SIGTERM')).toBe(0);
  const { bucket } = app;
  expect(await restoreCluster({ bucket, dryRun: true })).toMatchObject({ source: 'sealed' });
  const replica = await app.replica();
  expect(await (await fetch(replica.url)).text()).toContain('visits: 7');
  await expectCurrentFromTheStart(replica);
});
