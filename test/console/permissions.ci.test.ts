/** Console permissions: users are limited by their roles, and other origins have no access. */
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { Page } from 'playwright-core';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { until } from '../processes/waiting.ts';
import { browserPages } from './browser.ts';
import { base64, WatchedCluster } from './cluster.ts';

const tag = '<img src=x onerror=alert(1)>';

let cluster: WatchedCluster;
const pages = browserPages();
beforeAll(async () => {
  cluster = await WatchedCluster.start(['--ui=write']);
});
afterAll(() => cluster?.processes.stop());

/** Asserts that the name was rendered as text and not as markup. */
async function expectText(page: Page): Promise<void> {
  await page.getByText(tag).first().waitFor();
  expect(await page.locator('img').count()).toBe(0);
}

test('names that look like HTML tags are rendered as text everywhere', async () => {
  const { ID: lease } = await cluster.ask('lease/grant', { TTL: 600 });
  await cluster.ask('lock/lock', { name: base64(tag), lease });
  await cluster.put(tag, 'first');
  await cluster.put(tag, `${tag}\n{{7*7}}`);
  await cluster.put(`${tag}/folder/${tag}`, `{"${tag}":"${tag}"}`, { lease });
  await cluster.ask('auth/role/add', { name: tag });
  await cluster.ask('auth/user/add', { name: tag, password: 'secret' });
  await cluster.ask('auth/role/grant', {
    name: tag,
    perm: { permType: 'READ', key: base64(tag), range_end: base64('=') },
  });

  const page = await pages.open(cluster.page('keys'));
  await page.getByRole('treeitem', { name: tag, exact: true }).click();
  await expectText(page);
  await page.getByRole('button', { name: 'History' }).click();
  await page.getByRole('insertion').first().waitFor();
  await expectText(page);
  await page.getByRole('button', { name: 'Value' }).click();
  await page.getByRole('button', { name: 'Delete' }).click();
  await expectText(page);
  await page.getByRole('button', { name: 'Cancel' }).click();
  for (const view of ['Locks and jobs', 'Access']) {
    await page.getByRole('link', { name: view }).click();
    await page.getByRole('heading', { name: /^(Leases|Users)$/ }).waitFor();
    await expectText(page);
  }
});

test('another origin can neither read nor write', async () => {
  await cluster.put('mine', 'untouched');
  const { urls } = cluster.processes;
  const attempts = `
    const url = '${urls[0]}/ui/';
    const put = JSON.stringify({ key: btoa('mine'), value: btoa('taken'), modRevision: 0 });
    const tries = [
      () => fetch(url).then((answer) => answer.text()),
      () => fetch(url + 'api/session', { method: 'POST', body: '{}' }).then((a) => a.text()),
      () => fetch(url + 'api/put', { method: 'POST', body: put }).then((a) => a.text()),
      () => fetch(url + 'api/put', {
        method: 'POST', body: put, headers: { 'content-type': 'application/json' },
      }).then((a) => a.text()),
      () => fetch(url + 'api/put', { method: 'POST', body: put, mode: 'no-cors' })
        .then((answer) => answer.text()).then((text) => { if (text === '') throw 0; return text; }),
    ];
    const read = await Promise.all(tries.map((each) => each().then(String, () => 'nothing')));
    const frame = document.createElement('iframe');
    frame.src = url;
    document.body.append(frame);
    await new Promise((resolve) => frame.addEventListener('load', resolve));
    document.title = read.join();`;
  const server = await foreignServer(`<script type="module">${attempts}</script>`);
  try {
    const page = await pages.open(`http://localhost:${(server.address() as AddressInfo).port}/`);
    await until('all was tried', async () => (await page.title()) !== '');
    expect(await page.title()).toBe(Array(5).fill('nothing').join());
    const framed = page.frames().find((frame) => frame !== page.mainFrame());
    expect(await framed!.getByRole('heading', { name: /leader/ }).count()).toBe(0);
  } finally {
    server.close();
    server.closeAllConnections();
  }
  expect(await cluster.get('mine')).toBe('untouched');
});

function foreignServer(body: string): Promise<Server> {
  const server = createServer((_request, response) => {
    response.setHeader('content-type', 'text/html');
    response.end(`<!doctype html><body>${body}`);
  });
  return new Promise((resolve) => {
    server.listen(0, '127.0.0.1', () => resolve(server));
  });
}

async function logIn(name: string, password: string): Promise<Page> {
  const page = await pages.open(cluster.page('keys'));
  await page.getByLabel('User').fill(name);
  await page.getByLabel('Password').fill(password);
  await page.getByRole('button', { name: 'Log in' }).click();
  await page.getByRole('button', { name: `${name} · Log out` }).waitFor();
  return page;
}

test('users and roles can be created in the console, and are enforced there', async () => {
  await cluster.put('team/plan', 'ship');
  await cluster.put('team/secret/code', '1234');
  await cluster.put('other', 'hidden');
  const page = await pages.open(cluster.page('access'));
  const dialog = page.getByRole('dialog');
  const answer = async (action: string): Promise<void> => {
    await dialog.getByRole('button', { name: action, exact: true }).click();
    await dialog.waitFor({ state: 'detached' });
  };
  const item = (name: string) =>
    page
      .getByRole('listitem')
      .filter({ has: page.getByText(name, { exact: true }) })
      .first();
  for (const name of ['root', 'ada']) {
    await page.getByRole('button', { name: 'Add user' }).click();
    await dialog.getByLabel('Name').fill(name);
    await dialog.getByLabel('Password').fill(`of ${name}`);
    await answer('Create');
  }
  await page.getByRole('button', { name: 'Turn on' }).click();
  await dialog.getByRole('button', { name: 'Turn on' }).click();
  await dialog.getByText('First grant the role root to the user root.').waitFor();
  await answer('Cancel');
  await page.getByRole('button', { name: 'Add role' }).click();
  await dialog.getByLabel('Name').fill('reader');
  await answer('Create');
  await item('reader').getByRole('button', { name: 'Grant permission' }).click();
  await dialog.getByLabel('Access type').selectOption('read');
  await dialog.getByLabel('Key', { exact: true }).fill('team/');
  await answer('Grant permission');
  for (const [user, role] of [
    ['ada', 'reader'],
    ['root', 'root'],
  ] as const) {
    await item(user).getByRole('button', { name: 'Grant role' }).click();
    await dialog.getByLabel('Role').selectOption(role);
    await answer('Grant role');
  }
  await page.getByRole('button', { name: 'Turn on' }).click();
  await answer('Turn on');
  await page.getByText('This cluster requires you to log in.').waitFor();

  const reader = await logIn('ada', 'of ada');
  await reader.getByRole('treeitem', { name: 'team/' }).click();
  await reader.getByRole('treeitem', { name: 'plan' }).click();
  await reader.getByText('ship').waitFor();
  expect(await reader.getByRole('treeitem', { name: 'other' }).count()).toBe(0);
  expect(await reader.getByRole('button', { name: /Edit|Delete|New key/ }).count()).toBe(0);
  expect(await reader.getByRole('link', { name: 'Access' }).count()).toBe(0);
  await reader.getByRole('link', { name: 'Overview' }).click();
  await reader.getByRole('rowheader', { name: 'm3' }).waitFor();
  expect(await reader.getByRole('button', { name: /Remove|Compact|snapshot/ }).count()).toBe(0);
  const denialIn = (name: string) =>
    reader
      .getByRole('region', { name })
      .getByRole('status')
      .getByText(/permission/);
  await denialIn('Space').waitFor();
  await reader.getByRole('link', { name: 'Locks and jobs' }).click();
  await denialIn('Scheduled jobs').waitFor();
  await reader.getByRole('heading', { name: 'Leases' }).waitFor();
  // The store enforces the roles, whatever the page offers.
  const authorization = String(await reader.evaluate("sessionStorage.getItem('quorate-token')"));
  const ask = async (name: string, fields: object): Promise<number> => {
    const headers = { 'content-type': 'application/json', authorization };
    const init = { method: 'POST', headers, body: JSON.stringify(fields) };
    return (await fetch(`${cluster.processes.urls[0]}/ui/api/${name}`, init)).status;
  };
  const key = base64('other');
  expect(await ask('key', { key: base64('team/plan') })).toBe(200);
  const refused = await Promise.all([
    ask('put', { key, value: '', modRevision: 0 }),
    ask('key', { key }),
    ask('users', {}),
    ask('add-user', { name: 'eve', password: 'x' }),
    ask('snapshot', {}),
    ask('machines', {}),
  ]);
  expect(refused).toEqual(Array(6).fill(403));

  const root = await logIn('root', 'of root');
  await root.getByRole('treeitem', { name: 'other' }).click();
  await root.getByText('hidden').waitFor();
  await root.getByRole('link', { name: 'Access' }).click();
  await root.getByRole('button', { name: 'Turn off' }).click();
  await root.getByRole('dialog').getByRole('button', { name: 'Turn off' }).click();
  await root.getByText('Access control is off').waitFor();
});
