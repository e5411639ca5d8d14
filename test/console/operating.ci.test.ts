/** An operator's tasks in a browser, on one store that is compacted and whose responses can be held back. */
import type { Page } from 'playwright-core';
import { Server } from 'socket.io';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { createAdapter } from '../../src/socket.io.ts';
import { connectStore, type Store, text } from '../../src/store.ts';
import { QuorateCluster } from '../etcd/quorate-process.ts';
import { patienceMs, patientStore, until } from '../processes/waiting.ts';
import { browserPages, confirm, row } from './browser.ts';
import { call, failedQueue, logger, mount } from './queue-fixtures.ts';

let cluster: QuorateCluster;
let store: Store;
/** The member's console. */
let url: string;
const pages = browserPages();
beforeAll(async () => {
  cluster = await QuorateCluster.start(1, ['--ui=write']);
  url = `${cluster.urls[0]}/ui/`;
  store = connectStore({ ...patientStore, endpoints: cluster.urls[0]!, logger });
});
afterAll(async () => {
  await store?.close();
  await cluster?.stop();
});

const patient = { timeout: patienceMs };
const button = (page: Page, name: string) => page.getByRole('button', { name, exact: true });
const submit = (page: Page) => page.getByRole('dialog').locator('[type=submit]').click();

async function act(page: Page, name: string): Promise<void> {
  await button(page, name).click();
  await confirm(page, name);
}

/** Holds the next such call until the returned function is called. */
async function hold(page: Page, name: string): Promise<() => void> {
  const { promise, resolve } = Promise.withResolvers<void>();
  await page.route(`**/api/${name}`, (route) => promise.then(() => route.continue()), { times: 1 });
  return resolve;
}

describe('what the page shows can be used', () => {
  test.each(['member', 'connected'])(
    'a value from before the compaction is restored (console: %s)',
    async (kind) => {
      const old = `${'x'.repeat(2_000)}\nold`;
      const [edited, deleted] = [`${kind}/edited`, `${kind}/deleted`];
      const writeOthers = async () => {
        for (let at = 0; at < 9; at++) await store.put('other', '');
      };
      for (const key of [edited, deleted]) await store.put(key, old);
      await writeOthers();
      const { state } = await call(url, 'key', { key: btoa('other') });
      await call(url, 'compact', { revision: Object(state).modRevision });
      await store.put(edited, 'new');
      await store.delete(deleted);
      await writeOthers();
      const base = kind === 'member' ? url : await mount(store);
      const gone = { key: btoa('other'), revision: Object(state).modRevision - 1, modRevision: 0 };
      expect(await call(base, 'restore', gone)).toMatchObject({ code: 'compacted' });

      const page = await pages.open(`${base}#/keys`);
      for (const key of [edited, deleted]) {
        await page.getByLabel('Go to a key').fill(key);
        await page.keyboard.press('Enter');
        await page.getByRole('heading', { name: key }).waitFor();
        await page.getByRole('treeitem', { name: 'edited' }).waitFor();
        await button(page, 'History').click();
        await page.getByRole('button', { name: /KiB/ }).click();
        await page.getByRole('insertion').getByText('old').waitFor();
        await act(page, 'Restore');
        expect(await store.get(key)).toBe(old);
      }
    },
  );

  test("a search finds the cause of a step's error and outlasts a reload, and Run now ends the backoff", async () => {
    const flow = store.workflow('calls', undefined, { retryMs: 3_600_000 });
    const cause = Object.assign(new Error('refused'), { code: 'ECONNREFUSED' });
    void flow.work((_, run) =>
      run.step(
        'call',
        ({ attempt }) => attempt > 1 || Promise.reject(new Error('fetch failed', { cause })),
      ),
    );
    await flow.push(0, { id: 'a' });
    await until('the backoff', async () => (await flow.counts()).delayed === 1);
    const page = await pages.open(`${url}#/queues?queue=calls&state=failed`);
    const box = page.getByLabel('Search items');
    await box.fill('econnrefused');
    await box.press('Enter');
    await page.locator('.item-row').getByText('fetch failed').click();
    await page.reload();
    await page.getByText('1 found').waitFor();
    await page.getByText('Caused by: [ECONNREFUSED]').waitFor();
    expect(await box.inputValue()).toBe('econnrefused');
    await act(page, 'Run now');
    expect(await flow.result('a')).toBe(true);
    await page.getByRole('link', { name: /^Completed/ }).click();
    await expect.poll(() => box.inputValue(), patient).toBe('');
  });

  test('a search opens the item with that id, but a reload stays at the chosen one', async () => {
    await store.queue('ids').pushMany(['1', '10'].map((id) => ({ id, value: 0 })));
    const page = await pages.open(`${url}#/queues?queue=ids&id=10`);
    await page.getByLabel('Search items').fill('1');
    await page.keyboard.press('Enter');
    await page.getByRole('region', { name: '1', exact: true }).waitFor();
    await page.getByRole('link', { name: /^10/ }).click();
    await page.reload();
    await page.getByText('2 found').waitFor();
    expect(page.url()).toContain('id=10');
  });

  test("a queue's first item can be pushed, and a copy of a JSON string must be JSON", async () => {
    const queue = store.queue('first');
    const page = await pages.open(`${url}#/queues`);
    await page.getByLabel('Go to a queue').fill('first');
    await page.keyboard.press('Enter');
    await button(page, 'New item').click();
    const payload = page.getByRole('dialog').getByLabel('Payload');
    await payload.fill('"ada"');
    await confirm(page, 'Push');
    await button(page, 'Push a copy').click();
    await payload.fill('bob');
    await submit(page);
    await page.getByText('This is not JSON').waitFor();
    expect(await queue.counts()).toMatchObject({ waiting: 1 });
  });
});

describe('a pending action is visible, and loses nothing', () => {
  test('text that is typed during a slow save stays, and a slow dialog offers no Cancel', async () => {
    await store.put('slow ', '\ufeffone');
    const page = await pages.open(`${url}#/keys`);
    await page.getByRole('treeitem', { name: 'slow\\x20' }).click();
    await button(page, 'Edit').click();
    const value = page.getByRole('textbox', { name: 'Value' });
    await value.fill('\ufefftwo');
    let release = await hold(page, 'put');
    await button(page, 'Save').click();
    await page.getByText('Waiting for a response').waitFor();
    await value.fill('\ufeffthree');
    release();
    await page.getByText('not saved yet').waitFor();
    await button(page, 'Save').click();
    await button(page, 'Edit').waitFor();
    expect(await call(url, 'key', { key: btoa('slow ') })).toMatchObject({
      state: { value: Buffer.from('\ufeffthree').toBase64() },
    });

    await button(page, 'New key').click();
    const name = page.getByRole('dialog').getByLabel('Key', { exact: true });
    await name.fill('slow ');
    release = await hold(page, 'put');
    await name.press('Enter');
    await page.getByText('does not stop the action').waitFor();
    expect([await name.isDisabled(), await button(page, 'Cancel').count()]).toEqual([true, 0]);
    release();
    await page.getByText('This key already exists').waitFor();
    await page.keyboard.type('2');
    await confirm(page, 'Create');
    expect(await store.get('slow 2')).toBe('');
  });

  test('an action that ends after the operator has moved on reports a failure, and disturbs nothing', async () => {
    await store.put('left', 'one');
    const page = await pages.open(`${url}#/keys?key=left`);
    const dialog = page.getByRole('dialog');
    await button(page, 'Edit').click();
    let release = await hold(page, 'put');
    await button(page, 'Save').click();
    await button(page, 'History').click();
    await store.put('left', 'theirs');
    release();
    await page.getByText('left: This key was modified').waitFor();

    page.on('dialog', (question) => void question.accept());
    const name = dialog.getByLabel('Key', { exact: true });
    await button(page, 'New key').click();
    await name.fill('earlier');
    release = await hold(page, 'put');
    await submit(page);
    await button(page, 'Close').click();
    await button(page, 'New key').click();
    await name.fill('later');
    release();
    await page.getByRole('treeitem', { name: 'earlier' }).waitFor();
    expect(page.url()).toMatch(/key=left$/);
    await confirm(page, 'Create');

    await failedQueue(store, 'moved', 2);
    await page.goto(`${url}#/queues?queue=moved`);
    await page.getByLabel('Select id/0').check();
    await button(page, 'Discard selected').click();
    release = await hold(page, 'change-items');
    await submit(page);
    await button(page, 'Close').click();
    await page.getByLabel('Select id/1').check();
    release();
    await page.getByText('1 item changed').waitFor();
    await page.getByLabel('1 selected').waitFor();
  });

  test('a selection outlasts newer items, and the last page of a search stays', async () => {
    const queue = await failedQueue(store, 'selected', 20);
    const page = await pages.open(`${url}#/queues?queue=selected&search=stock`);
    await button(page, 'Find more').click();
    await button(page, 'Find more').or(button(page, 'Stop')).waitFor({ state: 'detached' });
    await expect.poll(() => page.locator('.item-row').count(), patient).toBe(20);
    await button(page, 'Close search').click();
    await button(page, 'Retry all').waitFor();
    await page.getByLabel('Select this page').check();
    const stop = new AbortController();
    const worker = queue.work(() => Promise.reject(new Error('later')), { signal: stop.signal });
    await queue.pushMany(Array(5).fill({ value: 0 }));
    await page.getByText('later').nth(4).waitFor();
    stop.abort();
    await worker;
    await page.getByLabel('20 selected').check();
    await queue.discard('id/0');
    await page.getByLabel('24 selected').waitFor();
    await act(page, 'Discard selected');
    expect(await queue.counts()).toMatchObject({ failed: 0 });
  });

  test('only a lost response says that the action may have taken effect', async () => {
    const { promise, resolve } = Promise.withResolvers<void>();
    const schedule = store.schedule('report', '0 0 29 2 *', () => promise);
    onTestFinished(() => schedule.stop());
    onTestFinished(() => resolve());
    const page = await pages.open(`${url}#/locks`);
    await act(page, 'Run now');
    await page.getByText('A run is in progress').waitFor();
    await button(page, 'Delete').click();
    await submit(page);
    const alert = page.getByRole('dialog').getByRole('alert');
    expect(await alert.innerText()).toMatch(/stop it on every instance first$/);
    await page.route('**/api/delete-job', (route) => route.abort());
    await submit(page);
    await alert.getByText('may have taken effect').waitFor();
  });
});

describe('live things move', () => {
  test('"Held for" grows, also across a search, which lists no internal election', async () => {
    await using _pool = await store.acquire('Pool/é', { permits: 3 });
    await using _other = await store.acquire('other');
    const queue = store.queue('scheduled', text);
    await queue.schedules.put('a', '', { cron: '0 9 * * 1' });
    void queue.work(() => {});
    await until('the election of the schedules', async () => {
      const { items } = await call(url, 'leases');
      const keys = (items as { keys: { items: string[] } }[]).flatMap(({ keys }) => keys.items);
      return keys.some((key) => atob(key).includes('stored-schedule'));
    });
    // The adapter holds a key only if its session would end as soon as its heartbeats.
    const io = new Server({ adapter: createAdapter(store, { heartbeatTimeout: patienceMs }) });
    onTestFinished(async () => io.of('/').adapter.close());
    const adapters = { prefix: btoa('quorate/socket.io/'), separator: '' };
    await until("the adapter's key", async () => (await call(url, 'tree', adapters)).keys === 1);
    const page = await pages.open(`${url}#/locks`);
    const pool = row(page, 'Pool/é semaphore, 3 permits');
    await pool.getByText(/≥ [1-9]/).waitFor();
    expect(await row(page, 'quorate/').count()).toBe(0);
    await page.getByLabel('Part of a name').fill('pool/É ');
    await row(page, 'other').waitFor({ state: 'detached' });
    expect(await pool.innerText()).toMatch(/≥ [1-9]/);
    await page.reload();
    await pool.waitFor();
    expect(await row(page, 'other').count()).toBe(0);
  });

  test('an output shows tokens as text, and follows its end until the reader scrolls up', async () => {
    const queue = store.queue('tokens');
    const started = Promise.withResolvers<(chunk: { text: string }) => Promise<unknown>>();
    const ended = Promise.withResolvers<void>();
    onTestFinished(() => ended.resolve());
    void queue.work((_, { output }) => {
      started.resolve(output.write);
      return ended.promise;
    });
    await queue.push(0, { id: 'a' });
    const page = await pages.open(`${url}#/queues?queue=tokens&id=a`);
    const box = page.locator('.output');
    const write = async (word: string) => {
      await (await started.promise)({ text: `${word}\n`.repeat(40) });
      await box.getByText(word).waitFor();
      return box.evaluate((each) => each.scrollHeight - each.clientHeight - each.scrollTop);
    };
    await write('one');
    expect(await write('two')).toBeLessThan(2);
    await box.evaluate((each) => each.scrollTo(0, 0));
    expect(await write('three')).toBeGreaterThan(1_000);
    expect(await box.textContent()).toMatch(/^one\none\n/);
  });
});

test('a grant needs a key, a user who can only write gets no New key, and an unconfirmed logout is shown', async () => {
  await store.close();
  for (const name of ['root', 'writer']) {
    await call(url, 'add-user', { name, password: 'secret' });
    await call(url, 'add-role', { name });
    await call(url, 'grant-role', { name, role: name });
  }
  const page = await pages.open(`${url}#/access`);
  await button(page, 'Grant permission').last().click();
  await page.getByLabel('Access type').selectOption('write');
  await submit(page);
  await page.locator('dialog input:invalid').waitFor();
  await page.getByLabel('The whole store').check();
  await confirm(page, 'Grant permission');
  await call(url, 'enable-access');
  await page.goto(`${url}#/keys`);
  await page.getByLabel('User', { exact: true }).fill('writer');
  await page.getByLabel('Password').fill('secret');
  await button(page, 'Log in').click();
  await page.getByText('do not allow reading any keys').waitFor();
  expect(await button(page, 'New key').count()).toBe(0);
  await page.route('**/api/*', (route) => route.abort());
  await page.getByRole('button', { name: 'Log out' }).click();
  await page.getByText('Reconnecting').waitFor();
  await page.getByText('has not confirmed your logout').waitFor();
});
