/** The console's four rules, and its search and item actions, in a browser on one cluster. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { consoleListener, type Rights } from '../../src/console.ts';
import { machine, map } from '../../src/index.ts';
import { connectStore, type Store } from '../../src/store.ts';
import { patientStore, until } from '../processes/waiting.ts';
import { browserPages, confirm, conflictOn, keyboardOf, row } from './browser.ts';
import { base64, WatchedCluster } from './cluster.ts';
import { call, failedQueue, logger } from './queue-fixtures.ts';

let cluster: WatchedCluster;
let store: Store;
const pages = browserPages();
beforeAll(async () => {
  cluster = await WatchedCluster.start(['--ui=write']);
  store = connectStore({ ...patientStore, endpoints: cluster.processes.urls[0]!, logger });
  await store.put('started', '');
});
afterAll(async () => {
  await store?.close();
  await cluster?.processes.stop();
});

const button = (page: Page, name: string) => page.getByRole('button', { name, exact: true });
const keyPage = (key: string) => cluster.page(`keys?${new URLSearchParams({ key })}`);
const oldNotice = (page: Page) => page.getByRole('alert').getByText('Not current');
const numbers = (length: number) => Array.from({ length }, (_, at) => 1_000 + at);

/** Returns the function that resumes them. */
function pause(...members: number[]): () => void {
  const signal = (name: string) => {
    for (const at of members) process.kill(cluster.processes.members[at]!.pid, name);
  };
  signal('SIGSTOP');
  onTestFinished(() => signal('SIGCONT'));
  return () => signal('SIGCONT');
}

/** An application with a route of its own, and the console of its connected store. */
async function application() {
  const app = { url: '', rights: 'write' as Rights };
  const listener = consoleListener({ store, authorize: () => app.rights });
  const server = createServer((request, response) => {
    if (request.url === '/buy') response.end('bought');
    else listener(request, response);
  }).listen(0, '127.0.0.1');
  onTestFinished(() => {
    listener.close();
    server.close().closeAllConnections();
  });
  await once(server, 'listening');
  app.url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/`;
  return app;
}

describe('an action changes what its dialog showed', () => {
  test('Delete and Restore report a second writer, and differences are found after 64 KiB', async () => {
    const long = '汉'.repeat(30_000);
    await cluster.put('doc', `${long}\nfirst`);
    await cluster.put('doc', `${long}\nsecond`);
    const page = await pages.open(keyPage('doc'));
    await page.getByText('汉汉汉').waitFor();
    await button(page, 'History').click();
    await page.getByRole('insertion').getByText('second').waitFor();
    await page.getByRole('button', { name: /KiB/ }).last().click();
    await button(page, 'Restore').click();
    const title = await page.getByRole('dialog').getByRole('heading').innerText();
    await cluster.put('doc', 'third');
    await page.getByText('5 B').first().waitFor();
    expect(await page.getByRole('dialog').getByRole('heading').innerText()).toBe(title);
    await conflictOn(page, 'Restore');
    await button(page, 'Value').click();
    await button(page, 'Delete').click();
    await cluster.put('doc', 'fourth');
    await page.getByText('fourth').waitFor();
    await conflictOn(page, 'Delete');
    expect(await cluster.get('doc')).toBe('fourth');
  });

  test('keys and values keep their bytes, and no draft is lost without asking', async () => {
    await cluster.put('id', 'plain');
    await cluster.put('\ufeffid', '\ufeffa=1\r\nb=2\r\n');
    const page = await pages.open(cluster.page('keys'));
    await page.getByRole('treeitem', { name: '\\xef\\xbb\\xbfid' }).click();
    await button(page, 'Edit').click();
    const value = page.getByRole('textbox', { name: 'Value' });
    await value.fill('a=1\nb=3\n');
    await button(page, 'History').click();
    await page.getByRole('treeitem', { name: 'id', exact: true }).click();
    await cluster.ask('kv/deleterange', { key: base64('\ufeffid') });
    await page.getByRole('link', { name: 'Unsaved changes' }).click();
    await page.getByText('This key does not exist').waitFor();
    for (const name of ['Save', 'Keep my changes', 'Save']) await button(page, name).click();
    await button(page, 'Edit').waitFor();
    expect([await cluster.get('\ufeffid'), await cluster.get('id')]).toEqual([
      '\ufeffa=1\r\nb=3\r\n',
      'plain',
    ]);

    await button(page, 'New key').click();
    await page.getByLabel('Key', { exact: true }).fill('C:\\new\\table');
    const asked = page.waitForEvent('dialog').then((question) => question.dismiss());
    await Promise.all([page.keyboard.press('Escape'), asked]);
    await confirm(page, 'Create');
    expect(await cluster.get('C:\\new\\table')).toBe('');
  });

  test('a lease, a role and a queue item that have changed are left alone', async () => {
    const { ID: lease } = await cluster.ask('lease/grant', { TTL: 600 });
    await cluster.put('leased/shown', '', { lease });
    const page = await pages.open(cluster.page('locks'));
    await page.getByRole('row').filter({ hasText: 'leased/shown' }).getByRole('button').click();
    await cluster.put('leased/later', '', { lease });
    await conflictOn(page, 'Revoke');

    await cluster.ask('auth/role/add', { name: 'a-role' });
    await page.getByRole('link', { name: 'Access' }).click();
    await button(page, 'Delete').click();
    await cluster.ask('auth/role/grant', { name: 'a-role', perm: { key: base64('k') } });
    await conflictOn(page, 'Delete');

    const queue = await failedQueue(store, 'changed', 1);
    await page.goto(cluster.page('queues?queue=changed&id=id/0'));
    await button(page, 'Discard').click();
    await queue.discard('id/0');
    await failedQueue(store, 'changed', 1);
    await conflictOn(page, 'Discard');
    await button(page, 'Discard all').click();
    await page.getByRole('heading', { name: 'Discard 1 failed item in changed?' }).waitFor();
    await page.goto(cluster.page('queues?queue=chagned'));
    await page.getByText('has had no item yet').waitFor();
    expect(await page.getByRole('main').getByRole('button').allInnerTexts()).toEqual(['New item']);
    expect(await queue.counts()).toMatchObject({ failed: 1 });
  });
});

test('the keyboard creates and deletes a key, a user and a role, and revokes a lease', async () => {
  const page = await pages.open(cluster.page('keys'));
  const { press, act } = keyboardOf(page);
  await act('New key', 'Create', ['typed']);
  expect(await cluster.get('typed')).toBe('');
  await act('Delete');
  expect(await cluster.get('typed')).toBeUndefined();

  await press('Access', 'Enter', 'link');
  await act('Add user', 'Create', ['bob', 'secret']);
  await page.getByText('bob').waitFor();
  await act('Delete');
  await page.getByText('bob').waitFor({ state: 'detached' });
  await act('Add role', 'Create', ['0-role']);
  await page.getByText('0-role').waitFor();
  await act('Delete');
  await page.getByText('0-role').waitFor({ state: 'detached' });

  await cluster.ask('lease/grant', { ID: 1, TTL: 600 });
  await press('Locks', 'Enter', 'link');
  await act('Revoke');
  expect(await cluster.ask('lease/timetolive', { ID: 1 })).toMatchObject({ TTL: '-1' });
});

describe('what is shown is current, or marked as old', () => {
  test('a paused member is noticed, and what changed meanwhile is loaded', async () => {
    await cluster.put('paused/a', 'before');
    await cluster.put('paused/b', '');
    const keys = await pages.open(keyPage('paused/a').replace(cluster.page(), cluster.page('', 2)));
    const overview = await pages.open(cluster.page('', 2));
    await keys.getByRole('treeitem', { name: 'b', exact: true }).waitFor();
    await overview.getByText('3 of 3 voters online').waitFor();
    await until('another member to lead', async () => {
      const { code } = await call(`${cluster.processes.urls[0]}/ui/`, 'move-leader', {
        member: 'm1',
      });
      return code === undefined;
    });
    const resume = pause(2);
    await cluster.put('paused/a', 'after');
    await cluster.ask('kv/deleterange', { key: base64('paused/b') });
    await Promise.all([oldNotice(keys).waitFor(), oldNotice(overview).waitFor()]);
    await overview.getByRole('heading', { name: 'The state of the cluster is unknown' }).waitFor();
    resume();
    await keys.getByText('after').waitFor();
    await keys.getByRole('treeitem', { name: 'b', exact: true }).waitFor({ state: 'detached' });
    await oldNotice(keys).waitFor({ state: 'detached' });
  });

  test('silence is marked within five seconds, and a hidden tab sends nothing', async () => {
    const page = await pages.open('about:blank');
    await page.clock.install();
    await page.goto(cluster.page());
    await page.getByText('3 of 3 voters online').waitFor();
    let requests = 0;
    await page.route('**/api/session', () => void requests++);
    await until('a heartbeat without a response', () => requests > 0);
    // It started at most 1.5 s after the last one that succeeded.
    await page.clock.runFor(3_400);
    expect(await oldNotice(page).count()).toBe(1);
    await page.evaluate(`Object.defineProperty(document, 'hidden', { value: true });
      document.dispatchEvent(new Event('visibilitychange'))`);
    await page.evaluate('fetch("lab", { method: "HEAD" }).then(() => {})');
    const before = requests;
    await page.clock.runFor(10_000);
    await page.evaluate('fetch("lab", { method: "HEAD" }).then(() => {})');
    expect(requests).toBe(before);
  });

  test("eight tabs leave the application its connections, also while the store's member is paused", async () => {
    const { url } = await application();
    await cluster.put('tabs', 'first');
    const tabs = [await pages.open(`${url}#/keys?key=tabs`)];
    while (tabs.length < 8) {
      tabs.push(await tabs[0]!.context().newPage());
      await tabs.at(-1)!.goto(tabs[0]!.url());
    }
    await cluster.put('tabs', 'second');
    for (const tab of tabs) await tab.getByText('second').waitFor();
    const resume = pause(0);
    for (const tab of tabs) await oldNotice(tab).waitFor();
    // Well before the pages abort their reads, which would free the connections too.
    const buy = "fetch('/buy', { signal: AbortSignal.timeout(15000) }).then((each) => each.text())";
    expect(await tabs[0]!.evaluate(buy)).toBe('bought');
    resume();
    // It waits for the election that the pause may have caused.
    await store.put('tabs', 'third');
  });
});

describe('nothing is cut silently', () => {
  test('1,000 locks have pages, with the real holders and the count of waiters', async () => {
    const other = connectStore({ ...patientStore, endpoints: cluster.processes.urls[0]!, logger });
    onTestFinished(() => other.close());
    await Promise.all(numbers(998).map((at) => other.acquire(`lock ${at}`)));
    await Promise.all(numbers(3).map(() => other.acquire('a/50% pool', { permits: 3 })));
    await store.acquire('busy').then((held) => onTestFinished(() => held.release()));
    for (const _ of numbers(250)) other.acquire('busy').catch(() => {});
    const page = await pages.open(cluster.page('locks'));
    const cells = (name: string) => row(page, name).getByRole('cell');
    await cells('busy').nth(1).getByText('and 245 more').waitFor();
    expect(await cells('busy').first().innerText()).toBe(store.core.instance);
    expect(await cells('a/50% pool').first().getByRole('link').count()).toBe(3);
    expect(await cells('a/50% pool').nth(1).innerText()).toBe('none');
    await page.getByText('50 of 1,000').waitFor();
    await page.getByText(/and 1,2\d\d more/).waitFor();
    await button(page, 'Next').first().click();
    await row(page, 'lock 1048').waitFor();

    // As release 0.8 writes them, without their permits.
    const { ID: lease } = await cluster.ask('lease/grant', { TTL: 600 });
    for (const at of [1, 2])
      await cluster.put(
        `quorate/lock/lock 1048 old/${BigInt(String(lease)).toString(16)}-${at}`,
        'old',
        { lease },
      );
    await row(page, 'lock 1048 old').getByText('Some may hold it too').waitFor();
  });

  test("roles have pages, and a machine's further entries stay current and can be looked up", async () => {
    await Promise.all(numbers(200).map((at) => cluster.ask('auth/role/add', { name: `r${at}` })));
    const page = await pages.open(cluster.page('access'));
    await page.getByText(/50 of 20[01]/).waitFor();
    const stock = await store.machine(
      'stock',
      machine({
        state: { left: map<number, string>() },
        commands: {
          set(state, [keys, value]: [number[], string]) {
            for (const key of keys) state.left.set(key, value);
          },
        },
      }),
    );
    await stock.commands.set([numbers(40), 'full']);
    await page.getByRole('link', { name: 'Machines' }).click();
    await page.getByText('32 of 40').waitFor();
    await button(page, 'Show more').click();
    await page.getByText('1039').waitFor();
    await stock.commands.set([[1_039], 'sold out']);
    await page.getByText('sold out').waitFor();
    await page.getByLabel('Look up a key').fill('1039');
    await page.getByText('full').first().waitFor({ state: 'detached' });
    await page.getByText('sold out').waitFor();
    await stock.close();
  });
});

describe("a connected store's console", () => {
  test("shows a job's owner and the cause of its failure, and nothing once access has ended", async () => {
    const app = await application();
    const fail = () => Promise.reject(new Error('no report', { cause: new Error('disk gone') }));
    const schedule = store.schedule('report', '0 0 29 2 *', fail, { attempts: 1 });
    onTestFinished(() => schedule.stop());
    const page = await pages.open(`${app.url}#/locks`);
    await using _held = await store.acquire('printer');
    await row(page, 'printer').getByRole('link', { name: store.core.instance }).waitFor();
    await row(page, 'report').getByRole('link', { name: store.core.instance }).waitFor();
    await button(page, 'Run now').click();
    await confirm(page, 'Run now');
    await page.locator('summary').getByText('no report').click();
    await page.getByText(/rules\.ci\.test\.ts.*Caused by: disk gone/s).waitFor();
    app.rights = 'read';
    await button(page, 'Run now').waitFor({ state: 'detached' });
    app.rights = 'none';
    await page.getByText('You do not have access to this console.').waitFor();
    expect(await page.getByRole('main').innerText()).not.toContain('report');
  });

  test('searches in slices, and the keyboard selects, retries, runs, copies and purges items', async () => {
    const { url } = await application();
    const queue = await failedQueue(store, 'mails', 23);
    const labels = { name: 'welcome', group: 'eu', delayMs: 3_600_000 };
    await store
      .queue('mails', undefined, { version: 3 })
      .push({ to: 'ada@example.com' }, { id: '7f3a-11', ...labels });
    const page = await pages.open(`${url}#/queues?queue=mails&state=failed`);
    const { press, act } = keyboardOf(page);
    const search = (text: string) =>
      page
        .getByLabel('Search items')
        .fill(text)
        .then(() => page.keyboard.press('Enter'));

    await page.route('**/api/search-items', () => {}, { times: 1 });
    await search('OUT OF STOCK');
    await press('Stop');
    await page.unrouteAll();
    await press('Find more');
    await page.getByText('21 of 24 searched, 20 found').waitFor();
    await press('Find more');
    await page.getByText('24 of 24 searched, 23 found').waitFor();
    await press('Select this page', 'Space', 'checkbox');
    await act('Discard selected');
    expect(await queue.counts()).toMatchObject({ failed: 20 });

    await search('7f3a ');
    await press('7f3a-11', 'Enter', 'link');
    await press('Push a copy');
    await page.getByRole('dialog').getByLabel('ID').fill('copy');
    await page.getByRole('dialog').getByLabel('Payload').fill('{ "to": "bob" }');
    await press('Push');
    await page.getByRole('heading', { name: 'copy Waiting' }).waitFor();
    expect(await queue.get('copy')).toMatchObject({
      value: { to: 'bob' },
      name: 'welcome',
      group: 'eu',
      version: 3,
    });
    await search('7f3a-11 ');
    await page.getByRole('heading', { name: '7f3a-11 Delayed' }).waitFor();
    await act('Run now');
    expect(await queue.get('7f3a-11')).toMatchObject({ state: 'waiting' });

    await press('New item');
    await page.getByRole('dialog').getByLabel('ID').fill('new');
    await page.getByRole('dialog').getByLabel('Payload').fill('"text"');
    await press('Push');
    await page.getByRole('heading', { name: 'new Waiting' }).waitFor();
    const stop = new AbortController();
    const worker = queue.work(() => {}, { signal: stop.signal });
    await queue.result('new');
    stop.abort();
    await worker;
    await page.goto(`${url}#/queues`);
    await page.goto(`${url}#/queues?queue=mails&id=new`);
    await page.getByRole('region', { name: 'Items' }).getByRole('link', { name: 'new' }).waitFor();
    await press('Purge');
    await page.getByRole('dialog').getByText('This frees their IDs').waitFor();
    await confirm(page, 'Purge');
    expect(await queue.counts()).toMatchObject({ completed: 0 });
  });

  test('returns to the first page once a later one is empty, and shows the step of a running item', async () => {
    const { url } = await application();
    const queue = await failedQueue(store, 'steps', 21);
    const page = await pages.open(`${url}#/queues?queue=steps&state=failed`);
    await button(page, 'Next').click();
    await page.getByText('Page 2 · 1 of 21').waitFor();
    await queue.discard(await page.locator('.item-row strong').innerText());
    await page.locator('.item-row').nth(19).waitFor();

    const flow = store.workflow('slow');
    const [first, second] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    void flow.work(async (_, run) => {
      await run.step('reserve', () => {});
      await run.step('charge', () => first.promise, { attempts: 3 });
      await run.step('ship', () => second.promise, { attempts: 1 });
    });
    await flow.push(0, { id: 'a' });
    await page.goto(`${url}#/queues?queue=slow&id=a`);
    await page.getByText('Running step “charge”').waitFor();
    first.resolve();
    await page.getByText('Running step “ship”').waitFor();
    second.resolve();
    await flow.result('a');
  });
});

test('a login follows its permissions, keeps drafts, survives the loss of the quorum, and ends in every tab', async () => {
  await failedQueue(store, 'granted', 1);
  await store.close();
  const api = `${cluster.processes.urls[0]}/ui/`;
  for (const key of ['team/a', 'team/m', 'team/z']) await cluster.put(key, 'secret');
  for (const name of ['root', 'ada']) {
    await call(api, 'add-user', { name, password: name });
    await call(api, 'add-role', { name });
    await call(api, 'grant-role', { name, role: name });
  }
  await call(api, 'enable-access');
  const root = String((await call(api, 'login', { name: 'root', password: 'root' })).token);
  const grant = (type: string, key: string, end: string) =>
    call(api, 'grant-permission', { name: 'ada', type, key: base64(key), end: base64(end) }, root);
  await grant('read', 'team/b', 'team/n');
  const page = await pages.open(cluster.page('keys'));
  const logIn = async () => {
    await page.locator('.login input:focus').waitFor();
    for (const key of ['Tab', 'Enter']) {
      await page.keyboard.type('ada');
      await page.keyboard.press(key);
    }
  };
  await logIn();
  for (const name of ['team/b … team/n', /^team\/ ?1$/, /^m$/])
    await page.getByRole('treeitem', { name }).click();
  await page.getByText('secret').waitFor();
  expect(await button(page, 'Edit').count()).toBe(0);
  await grant('write', 'team/m', '');
  await button(page, 'Edit').click();
  const draft = page.getByRole('textbox', { name: 'Value' });
  await draft.fill('a draft');
  await button(page, 'New key').click();
  const newKey = page.getByRole('dialog').getByLabel('Key', { exact: true });
  await newKey.fill('a draft in a dialog');
  await call(api, 'change-password', { name: 'ada', password: 'ada' }, root);
  await logIn();
  expect(await newKey.inputValue()).toBe('a draft in a dialog');
  await confirm(page, 'Cancel');
  expect(await draft.inputValue()).toBe('a draft');
  await button(page, 'Cancel').click();
  await grant('read', '\0', '\0');
  await page.getByRole('treeitem', { name: 'started' }).waitFor();
  await page.goto(cluster.page('queues?queue=granted&id=id/0'));
  await page.getByRole('heading', { name: 'Last error' }).waitFor();
  expect(
    await page.getByRole('button', { name: /Retry|Discard|Pause|Push|New item/ }).count(),
  ).toBe(0);

  const user = { name: 'ada', password: 'ada' };
  store = connectStore({ ...patientStore, endpoints: cluster.processes.urls[0]!, user, logger });
  const connected = await pages.open(`${(await application()).url}#/keys?key=team/m`);
  await button(connected, 'Edit').waitFor();
  await connected.getByRole('treeitem', { name: 'a', exact: true }).click();
  await connected.getByRole('heading', { name: 'team/a' }).waitFor();
  await connected.getByText('secret').waitFor();
  expect(await connected.getByRole('button', { name: /Edit|Delete|Log out/ }).count()).toBe(0);
  await connected.close();
  await store.close();

  const token = await page.evaluate<string>("sessionStorage.getItem('quorate-token')");
  const other = await pages.open(cluster.page('keys', 1));
  await other.evaluate(`sessionStorage.setItem('quorate-token', '${token}')`);
  await other.getByRole('treeitem', { name: 'started' }).waitFor();
  const resume = pause(1, 2);
  await page.goto(cluster.page());
  await page.reload();
  await page.getByRole('heading', { name: 'No leader' }).waitFor();
  await button(page, 'ada · Log out').click();
  await page.getByText('The cluster has not confirmed your logout yet.').waitFor();
  resume();
  await button(other, 'Log in').waitFor();
  expect(await other.getByRole('treeitem').count()).toBe(0);
  expect(await call(api, 'session', {}, root)).toMatchObject({ user: { name: 'root' } });
});
