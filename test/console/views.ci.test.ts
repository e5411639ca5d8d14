/** The console in a browser: each view and action, on a cluster that loses a member meanwhile. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { readSnapshotStatus } from '../../src/server.ts';
import { freePorts } from '../processes/ports.ts';
import { until } from '../processes/waiting.ts';
import { browserPages, confirm, row } from './browser.ts';
import { base64, WatchedCluster } from './cluster.ts';

let cluster: WatchedCluster;
const pages = browserPages();
beforeAll(async () => {
  cluster = await WatchedCluster.start(['--ui=write']);
});
afterAll(() => cluster?.processes.stop());

test('shows members and their connections, and transfers leadership', async () => {
  const page = await pages.open(cluster.page());
  await page.getByText('3 of 3 voters online, 2 needed').waitFor();
  for (const name of ['m1', 'm2', 'm3']) {
    await row(page, name)
      .getByText(/^[\d.]+ ms$/)
      .nth(1)
      .waitFor();
  }
  const follower = page.getByRole('row').filter({ hasText: 'Follower' }).first();
  const [name] = (await follower.getByRole('rowheader').innerText()).split(/\s/);
  await follower.getByRole('button', { name: 'Make leader' }).click();
  await confirm(page, 'Make leader');
  await page.getByRole('heading', { name: `${name} is the leader` }).waitFor();
  await page
    .getByRole('listitem')
    .filter({ hasText: `${name} became leader in term` })
    .waitFor();
});

test('loads once a proxy stops responding with errors', async () => {
  const page = await pages.open('about:blank');
  await page.route('**/api/session', (route) =>
    route.fulfill({ status: 502, body: '<html><h1>Bad Gateway</h1></html>' }),
  );
  await page.goto(cluster.page());
  await page.getByText('Reconnecting').waitFor();
  await page.getByText('A proxy responded: 502').waitFor();
  await page.unrouteAll({ behavior: 'wait' });
  await page.getByText('3 of 3 voters online, 2 needed').waitFor();
});

test("leaves a proxy's own login alone, and repeats the calls that reach a replica of another release", async () => {
  const page = await pages.open('about:blank');
  await page.addInitScript("sessionStorage.setItem('quorate-token', 'token')");
  const calls = new Map<string, number>();
  await page.route('**/api/*', (route) => {
    const [url, headers] = [route.request().url(), route.request().headers()];
    calls.set(url, (calls.get(url) ?? 0) + 1);
    if ('authorization' in headers) return route.fulfill({ status: 401 });
    if (calls.get(url)! % 3 === 0) return route.continue();
    // Release 0.8 runs only calls of this type.
    if (/^application\/json\b/.test(headers['content-type']!)) return route.abort();
    return route.fulfill({ status: 403, body: 'the content type must be application/json\n' });
  });
  await page.goto(cluster.page());
  await page.getByText('3 of 3 voters online, 2 needed').waitFor();
});

test('a section that is hidden while empty shows why its query fails, until it succeeds', async () => {
  const page = await pages.open('about:blank');
  await page.route(/api\/(space|jobs)$/, (route) =>
    route.fulfill({ status: 502, body: 'no upstream' }),
  );
  const alertIn = (name: string) =>
    page.getByRole('region', { name }).getByRole('alert').getByText('no upstream');
  await page.goto(cluster.page());
  await alertIn('Space').waitFor();
  await page.getByRole('link', { name: 'Locks and jobs' }).click();
  await alertIn('Scheduled jobs').waitFor();
  await page.unrouteAll({ behavior: 'wait' });
  await alertIn('Scheduled jobs').waitFor({ state: 'detached' });
});

test('creates keys, edits them despite concurrent writes, and restores earlier values', async () => {
  const page = await pages.open(cluster.page('keys'));
  await page.getByRole('button', { name: 'New key' }).click();
  await page.getByLabel('Key', { exact: true }).fill('config/web/colour');
  await page.getByLabel('Value').fill('{"sky":"grey"}');
  await confirm(page, 'Create');
  expect(await cluster.get('config/web/colour')).toBe('{"sky":"grey"}');

  await page.getByRole('button', { name: 'Edit' }).click();
  await page.getByRole('textbox', { name: 'Value' }).fill('{"sky": "blue"}');
  await cluster.put('config/web/colour', '{"sky":"red"}');
  await page.getByRole('button', { name: 'Save' }).click();
  await page.getByText('This key was modified after you opened it.').waitFor();
  expect(await cluster.get('config/web/colour')).toBe('{"sky":"red"}');
  await page.getByRole('button', { name: 'Keep my changes' }).click();
  await page.getByRole('button', { name: 'Save' }).click();
  await page.getByText('"sky": "blue"').waitFor();
  expect(await cluster.get('config/web/colour')).toBe('{"sky":"blue"}');

  await page.getByRole('button', { name: 'History' }).click();
  await page.getByRole('insertion').filter({ hasText: '"sky": "blue"' }).waitFor();
  await page.getByRole('button', { name: /14 B/ }).last().click();
  await page.getByRole('button', { name: 'Restore' }).click();
  await confirm(page, 'Restore');
  await until('the first value', async () => {
    return (await cluster.get('config/web/colour')) === '{"sky":"grey"}';
  });

  await page.getByRole('button', { name: 'Value' }).click();
  await cluster.put('config/web/colour', 'written elsewhere');
  await page.getByText('written elsewhere').waitFor();
  await page.getByRole('button', { name: 'Delete' }).click();
  await confirm(page, 'Delete');
  await page.getByText('This key does not exist.').waitFor();
  expect(await cluster.get('config/web/colour')).toBeUndefined();
});

test('the key tree supports keyboard navigation and updates live', async () => {
  await cluster.put('a/b/one', '1');
  await cluster.put('a/b/two', '2');
  const page = await pages.open(cluster.page('keys'));
  const folder = page.getByRole('treeitem', { name: 'a/' });
  await folder.focus();
  await page.keyboard.press('ArrowRight');
  await page.getByRole('treeitem', { name: 'b/' }).waitFor();
  await page.keyboard.press('ArrowDown');
  await page.keyboard.press('ArrowRight');
  await page.getByRole('treeitem', { name: 'two' }).waitFor();
  await cluster.put('a/b/three', '3');
  await page.getByRole('treeitem', { name: 'three' }).waitFor();
  await page.keyboard.press('ArrowDown');
  await page.keyboard.press('Enter');
  await page.getByRole('heading', { name: 'a/b/one' }).waitFor();
});

test('shows locks with their waiters, and revokes leases', async () => {
  const grant = async () => String((await cluster.ask('lease/grant', { TTL: 600 })).ID);
  const [first, later] = [await grant(), await grant()];
  // The second call returns only once it has the lock.
  const name = base64('printer');
  await cluster.ask('lock/lock', { name, lease: first });
  const second = cluster.ask('lock/lock', { name, lease: later });
  const page = await pages.open(cluster.page('locks'));
  const [holder, waiting] = [BigInt(first).toString(16), BigInt(later).toString(16)];
  const lock = page.getByRole('row').filter({ hasText: 'printer' }).first();
  await lock.getByRole('cell').nth(1).getByText(waiting).waitFor();
  await lock.getByRole('cell').first().getByRole('link', { name: holder }).waitFor();
  const lease = page.getByRole('row').filter({ has: page.getByRole('button', { name: 'Revoke' }) });
  await lease.filter({ hasText: holder }).getByRole('button', { name: 'Revoke' }).click();
  await confirm(page, 'Revoke');
  await second;
  await lock.getByRole('cell').nth(1).getByText('none').waitFor();
  await lock.getByRole('cell').first().getByRole('link', { name: waiting }).waitFor();
});

test('disarms an alarm, downloads a snapshot and compacts history', async () => {
  const page = await pages.open(cluster.page());
  const { members } = await cluster.ask('cluster/member/list');
  const { ID } = (members as { name: string; ID: string }[]).find(({ name }) => name === 'm1')!;
  await cluster.ask('maintenance/alarm', { action: 'ACTIVATE', memberID: ID, alarm: 'NOSPACE' });
  const alarm = page.getByRole('alert').filter({ hasText: 'm1 is out of space' });
  await alarm.getByRole('button', { name: 'Disarm' }).click();
  await confirm(page, 'Disarm');
  await alarm.waitFor({ state: 'detached' });

  const coming = page.waitForEvent('download');
  await page.getByRole('button', { name: 'Take a snapshot' }).click();
  const status = readSnapshotStatus((await (await coming).path())!);
  expect(status.totalKeys).toBeGreaterThan(0);

  await cluster.put('old', 'before');
  await cluster.put('old', 'after');
  await page.getByRole('button', { name: 'Compact' }).click();
  await confirm(page, 'Compact');
  const compacted = page.getByText('Compacted to').locator('..');
  await compacted.filter({ hasNotText: /to\s*0$/ }).waitFor();
});

test('the console keeps working when the leader is killed, shows it as offline, and can replace it with a new member', async () => {
  const page = await pages.open(cluster.page());
  await page.getByText('3 of 3 voters online').waitFor();
  if ((await row(page, 'm3').getByText('Leader', { exact: true }).count()) === 0) {
    await row(page, 'm3').getByRole('button', { name: 'Make leader' }).click();
    await confirm(page, 'Make leader');
    await page.getByRole('heading', { name: 'm3 is the leader' }).waitFor();
  }
  await cluster.processes.members[2]!.stop('SIGKILL');
  await page.getByText('2 of 3 voters online, 2 needed').waitFor();
  await row(page, 'm3').getByText('Offline').waitFor();
  await page.getByRole('heading', { name: /m[12] is the leader/ }).waitFor();
  await cluster.put('still', 'writing');

  await page.getByRole('button', { name: 'Add member' }).click();
  const [client, peer] = (await freePorts(2)) as [number, number];
  await page.getByLabel('Peer URL').fill(`http://127.0.0.1:${peer}`);
  await page.getByRole('button', { name: 'Register' }).click();
  await page.getByText('Now start it').waitFor();
  await page.getByRole('button', { name: 'Close' }).click();
  await page.getByText('Not started yet').waitFor();
  await cluster.processes.join('m4', { client, peer }).ready();
  await row(page, 'm4').getByText('Learner').waitFor();
  await row(page, 'm4').getByRole('button', { name: 'Promote' }).click();
  const dialog = page.getByRole('dialog');
  const promote = (disabled: boolean) => dialog.getByRole('button', { name: 'Promote', disabled });
  await until('the newcomer has caught up, and votes', async () => {
    // The dialog may close at any moment while its request is in flight.
    if (await promote(true).isVisible()) return false;
    if (await row(page, 'm4').getByText('Follower').isVisible()) return true;
    if (await promote(false).isVisible()) await promote(false).click();
    return false;
  });
  // The dialog stays open if the response arrived too late to confirm success.
  if ((await dialog.count()) > 0) await dialog.getByRole('button', { name: 'Cancel' }).click();
  await row(page, 'm3').getByRole('button', { name: 'Remove' }).click();
  await confirm(page, 'Remove');
  await page.getByText('3 of 3 voters online').waitFor();
  await row(page, 'm3').waitFor({ state: 'detached' });
});
