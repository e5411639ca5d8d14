/** The console of a self-managing cluster, on members, clients and processes that share a directory. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import type { Page } from 'playwright-core';
import { afterEach, expect, test } from 'vitest';
import { consoleListener } from '../../src/console.ts';
import { temporaryDirectory } from '../../src/platform/files/temporary-directory.ts';
import { openStore, type Store } from '../../src/store.ts';
import { until } from '../processes/waiting.ts';
import { browserPages, row } from './browser.ts';

const pages = browserPages();
const undo: (() => unknown)[] = [];
afterEach(async () => {
  for (const each of undo.splice(0).reverse()) await each();
});

async function replicas(standbys: number, options: { thread?: boolean; share?: boolean }) {
  const directory = await temporaryDirectory();
  undo.push(() => directory.remove());
  const cluster = { bucket: join(directory.path, 'bucket'), voters: 1, standbys };
  return async (name: string, dataDir: string): Promise<Store> => {
    const own = { name, dataDir: join(directory.path, dataDir) };
    const store = await openStore({ ...options, ...own, cluster });
    undo.push(() => store.close());
    return store;
  };
}

async function overviewOf(store: Store): Promise<Page> {
  const listener = consoleListener({ store, authorize: () => 'write' });
  const server = createServer(listener).listen(0, '127.0.0.1');
  await once(server, 'listening');
  undo.push(() => {
    listener.close();
    server.close();
    server.closeAllConnections();
  });
  return pages.open(`http://127.0.0.1:${(server.address() as AddressInfo).port}/#/overview`);
}

function shows(page: Page, label: string, value: string): Promise<void> {
  const region = page.getByRole('region', { name: 'Replicas' });
  return region.locator(`dt:text-is("${label}") + dd:text-is("${value}")`).waitFor();
}

test("a member's console lists standby replicas, and has no add or promote buttons if the cluster manages its own membership", async () => {
  const open = await replicas(1, { thread: false, share: false });
  const page = await overviewOf(await open('first', 'a'));
  await open('second', 'b');
  await row(page, 'first').getByText('Voter · Leader').waitFor();
  await row(page, 'second').getByText('Standby').waitFor();
  await shows(page, 'Standbys', '1');
  await shows(page, 'Backup', 'Up to date');
  expect(await page.getByRole('button', { name: /Add|Promote/ }).count()).toBe(0);
});

test.each([
  ['on the main thread', { thread: false, share: false }],
  ['with a thread and a shared directory', {}],
])(
  "a client replica's console lists all replicas' roles, and updates when that replica is promoted to leader (%s)",
  async (_, options) => {
    const open = await replicas(0, options);
    const markup = '<img src=x onerror=alert(1)>';
    const voter = await open(markup, 'a');
    const client = await open('second', 'b');
    await client.put('<b>cache/1', 'x'.repeat(10_000));
    const page = await overviewOf('share' in options ? client : await open('second', 'b'));
    await page.getByText('This replica is a client').waitFor();
    await row(page, markup).getByText('Voter').waitFor();
    await shows(page, 'Clients', '1');
    await shows(page, 'Failures tolerated', '0');
    await shows(page, 'Release level', '0.10');
    await page.getByText('Prefix <b>cache/').waitFor();
    await page.getByText('The cluster stops if one more voter fails.').waitFor();
    expect(await page.getByRole('link', { name: 'Access' }).count()).toBe(0);

    await voter.close();
    await page.getByRole('heading', { name: 'second is the leader' }).waitFor();
    await shows(page, 'Clients', '0');
    await page.getByRole('link', { name: 'Access' }).waitFor();
    await until('the old member to go', async () => (await row(page, markup).count()) === 0);
  },
);
