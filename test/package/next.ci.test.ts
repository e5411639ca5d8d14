/** examples/next on three standalone replicas. One plain `next start` gets the same requests, and is the judge. */
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { restoreCluster } from '../../src/cluster.ts';
import { until } from '../processes/waiting.ts';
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
  app.build();
  plain = await app.plain();
  for (const hasLeases of [true, false, true]) replicas.push(await newReplica(hasLeases));
}, runMsMax);

/** The home page responds once the store is open. */
async function newReplica(hasLeases: boolean): Promise<NextServer> {
  const replica = await app.replica({ READ_LEASES: String(hasLeases) });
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

/** The route responds before its revalidation is stored. */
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

/** A busy machine can make the store late, which frees a replica from waiting. So a round may be repeated. */
async function expectActionSeenAtOnce(...actors: NextServer[]): Promise<void> {
  await until('the next requests to see an action', async () => {
    const seen = [];
    price++;
    for (const actor of actors) seen.push(await submitPrice(actor, price));
    for (const server of new Set([...replicas, ...actors])) seen.push(...(await pricesOn(server)));
    return seen.every((each) => each === price);
  });
}

test("after a Server Action's updateTag(), the next request to any replica sees the change", async () => {
  for (const replica of replicas) await expectActionSeenAtOnce(plain, replica);
});

/** The first response of a server that differs from a hit with the old price. */
async function firstChange(server: NextServer, path: string, old: number) {
  let found = await priceOn(server, path);
  await until(`${path} to change`, async () => {
    if (found.price !== old || found.cache === 'STALE') return true;
    found = await priceOn(server, path);
    return false;
  });
  return found;
}

test.each([
  { query: 'tag=price', changed: paths },
  { query: 'tag=price&profile=max', changed: paths },
  { query: 'path=/price', changed: ['/price'] },
  { query: 'path=/api/fetched', changed: ['/api/fetched'] },
])('revalidating $query has the effect that it has on plain Next', async ({ query, changed }) => {
  await expectActionSeenAtOnce(plain, replicas[0]!);
  for (const server of everyServer()) await settle(server);
  const old = price;
  changePrice();
  for (const server of [plain, replicas[1]!]) await revalidate(server, query);
  const outcomeOn = async (server: NextServer) => {
    const first = await firstChange(server, changed[0]!, old);
    for (const path of changed)
      await until(`${path} to refresh`, async () => (await priceOn(server, path)).price === price);
    return { first, fetched: (await priceOn(server, '/api/fetched')).price };
  };
  const expected = await outcomeOn(plain);
  expect(expected.first.price).toBe(query.endsWith('max') ? old : price);
  for (const replica of replicas) expect(await outcomeOn(replica)).toEqual(expected);
});

test("in a rolling deploy, no replica serves the build's data or misses a revalidation", async () => {
  await expectActionSeenAtOnce(replicas[0]!);
  for (const hasLeases of [false, true, true]) {
    const added = await app.replica({ READ_LEASES: String(hasLeases) });
    // Its first request, before the store is open.
    expect(await pricesOn(added)).toEqual([price, price, price]);
    await (await fetch(added.url)).text();
    const old = replicas.shift()!;
    replicas.push(added);
    changePrice();
    await revalidate(old, 'tag=price');
    expect(await old.program.end('SIGTERM'), old.program.log).toBe(0);
    expect(old.program.log).not.toMatch(/"level":"error"|Error/);
    for (const replica of replicas) await settle(replica);
    await expectActionSeenAtOnce(added);
  }
});

test('a Server Action that SIGTERM interrupts is answered, and reaches the others', async () => {
  const old = replicas.shift()!;
  const refuses = () =>
    fetch(`${old.url}/api/live`).then(
      () => false,
      () => true,
    );
  let ended: Promise<unknown> | undefined;
  const shown = await submitPrice(old, ++price, async () => {
    ended = old.program.end('SIGTERM');
    await until('the server to stop listening', refuses);
  });
  expect([shown, await ended], old.program.log).toEqual([price, 0]);
  for (const replica of replicas) await settle(replica);
});

test('the last replica seals the backup, and a new one comes back from it', async () => {
  for (const { program } of replicas.splice(0)) expect(await program.end('SIGTERM')).toBe(0);
  const { bucket } = app;
  expect(await restoreCluster({ bucket, dryRun: true })).toMatchObject({ source: 'sealed' });
  const replica = await app.replica();
  expect(await (await fetch(replica.url)).text()).toContain('visits: 7');
  expect(await pricesOn(replica)).toEqual([price, price, price]);
});
