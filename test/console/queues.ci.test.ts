/** Queues and schedules in the console: each action in a browser, and the permissions behind them. */
import type { Page } from 'playwright-core';
import { expect, test } from 'vitest';
import type { ItemDetails } from '../../src/console/queue-protocol.ts';
import { putRequest } from '../../src/mvcc/make-request.ts';
import type { Core } from '../../src/store/runtime/core.ts';
import { until } from '../processes/waiting.ts';
import { browserPages, confirm, conflictOn, row } from './browser.ts';
import {
  call,
  deploy,
  failedQueue,
  idleJob,
  markup,
  refundedOrder,
  sleepingOrder,
} from './queue-fixtures.ts';

const pages = browserPages();
const name = 'orders/é?';

async function act(page: Page, action: string): Promise<void> {
  await page.getByRole('button', { name: action, exact: true }).click();
  await confirm(page, action);
}

const kinds = ['thread', 'connected'] as const;

test.each(kinds)(
  'the console pauses a queue, manages its failed items, and runs and deletes a scheduled job (store: %s)',
  async (kind) => {
    const { store, url } = await deploy(kind);
    const queue = await failedQueue(store, name, 23);
    const page = await pages.open(`${url}#/queues`);
    await act(page, 'Pause');
    expect(await store.queues()).toMatchObject([{ paused: true }]);
    await row(page, name).getByRole('link', { name: '23' }).click();
    await page.getByRole('heading', { name }).waitFor();
    await act(page, 'Resume');
    expect(await store.queues()).toMatchObject([{ paused: false }]);

    const items = page.getByRole('link', { name: /^id\// });
    await page.getByRole('button', { name: 'Next' }).click();
    await until('the second page', async () => (await items.count()) === 3);
    const id = await items.first().locator('strong').innerText();
    await items.first().click();
    await page.getByRole('list', { name: 'Steps' }).getByText('reserve').waitFor();
    await page.getByText('queue-fixtures.ts').waitFor();
    const headings = await page.getByRole('heading', { level: 3 }).allInnerTexts();
    expect(headings.slice(0, 2)).toEqual(['Last error', 'Steps']);
    await page.getByText(`"markup": "${markup}"`).waitFor();
    expect(await page.locator('img').count()).toBe(0);

    await page.setViewportSize({ width: 390, height: 800 });
    await act(page, 'Retry');
    expect(await queue.get(id)).toMatchObject({ state: 'waiting' });
    await act(page, 'Cancel item');
    expect(await queue.get(id)).toMatchObject({ state: 'cancelled' });
    expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(390);
    await page.getByRole('link', { name: 'Close' }).click();
    await page.getByLabel('Search items').fill(id === 'id/9' ? 'id/8' : 'id/9');
    await page.keyboard.press('Enter');
    await act(page, 'Discard');
    await page.getByText('This item does not exist').waitFor();
    await page.getByRole('link', { name: 'Close' }).click();
    await page.getByRole('button', { name: 'Close search' }).click();
    await act(page, 'Retry all');
    await page.getByRole('link', { name: 'Waiting 21' }).click();
    await act(page, 'Cancel all');
    expect(await queue.counts()).toMatchObject({ waiting: 0, failed: 0, cancelled: 22 });

    const schedule = await idleJob(store);
    await page.getByRole('link', { name: 'Locks and jobs' }).click();
    await act(page, 'Run now');
    await page.getByRole('row').filter({ hasText: 'Manual' }).getByText('Completed').waitFor();
    await page.getByRole('button', { name: 'Delete' }).click();
    await page.getByRole('dialog').getByRole('button', { name: 'Delete' }).click();
    await page.getByRole('alert').getByText('while it is scheduled').waitFor();
    await schedule.stop();
    await confirm(page, 'Delete');
    expect(await store.jobs()).toEqual([]);
  },
);

test('the console finds a queue that has only schedules, and pages, pauses and resumes those', async () => {
  const { store, url } = await deploy('embedded');
  const { schedules } = store.queue(name);
  const ids = [markup, ...Array.from({ length: 21 }, (_, at) => `user/${10 + at}`)];
  await Promise.all(ids.map((id) => schedules.put(id, 1, { cron: '0 9 * * 1' })));
  const page = await pages.open(`${url}#/queues`);
  await page.getByRole('link', { name }).click();
  await page.getByText(markup).waitFor();
  expect(await page.locator('img').count()).toBe(0);
  await page.getByRole('button', { name: 'Next' }).click();
  await row(page, 'user/30').waitFor();
  await page.getByLabel('Schedule ID starts with').fill('user/17');
  for (const [action, paused] of [
    ['Pause', true],
    ['Resume', false],
  ] as const) {
    await row(page, 'user/17').getByRole('button', { name: action }).click();
    await confirm(page, action);
    expect(await schedules.get('user/17')).toMatchObject({ paused });
  }
  await row(page, 'user/17').getByRole('button', { name: 'Delete' }).click();
  await schedules.put('user/17', 'another payload', { everyMs: 3_600_000, endAt: new Date(1e12) });
  await conflictOn(page, 'Delete');
  await row(page, 'user/17').getByText('"another payload"').waitFor();
  await schedules.pause('user/17');
  expect(await call(url, 'queue-schedules', { queue: name, prefix: 'user/17' })).toMatchObject({
    items: [{ paused: true, hasEnded: true }],
  });
  expect(await row(page, 'user/17').getByRole('button').allInnerTexts()).toEqual(['Delete']);
  await act(page, 'Delete');
  expect(await schedules.get('user/17')).toBeUndefined();
  await call(`${url}read-only/`, 'change-schedule', { queue: name, id: markup, action: 'pause' });
  expect(await schedules.get(markup)).toMatchObject({ paused: false });
});

test('the console shows what a run waits for, sends it an event, links its child and retries it from a step', async () => {
  const { store, url } = await deploy('embedded');
  const { orders, carrier } = await sleepingOrder(store);
  const page = await pages.open(`${url}read-only/#/queues?queue=orders&id=o`);
  const list = (name: string) => page.getByRole('list', { name });
  await list('Waiting for').getByText(`Event “decision › ${markup} › approval”`).waitFor();
  await list('Waiting for')
    .getByText(/Sleep “decision › late › deadline” until/)
    .waitFor();
  expect(await page.getByRole('button', { name: 'Send event' }).count()).toBe(0);

  await page.goto(page.url().replace('read-only/', ''));
  await page.getByRole('button', { name: 'Send event' }).click();
  await page.getByLabel('Event name').fill('aproval ');
  await confirm(page, 'Send');
  await page.getByText('The item is not waiting for “aproval”').waitFor();
  await page.getByRole('definition').getByText('aproval').waitFor();
  expect((await orders.get('o'))?.events).toMatchObject([{ name: 'aproval' }]);
  await page.getByRole('button', { name: 'Send event' }).click();
  expect(await page.getByLabel('Event name').inputValue()).toBe('approval');
  await page.getByLabel('Value').fill('ada');
  await page.getByRole('button', { name: 'Send', exact: true }).click();
  await page.getByRole('alert').getByText('is not JSON').waitFor();
  await page.getByLabel('Value').fill('"ada"');
  await confirm(page, 'Send');
  await page.getByText('A retry would run no step again').waitFor();
  await list('Steps').getByText(`won by ${markup}`).waitFor();
  await list('Steps').getByText('lost the race').waitFor();
  expect(await page.locator('img').count()).toBe(0);

  await list('Steps').getByRole('link', { name: 'ship/ments / s/1' }).click();
  await list('Steps').getByText('on a, 3 attempts').waitFor();
  expect(await page.getByText('A retry would run no step again').count()).toBe(0);
  await list('Invoked by').getByRole('link', { name: 'orders / o' }).click();

  carrier.isUp = true;
  await page.setViewportSize({ width: 390, height: 800 });
  await list('Steps').getByText('refund').waitFor();
  expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(390);
  await page.getByRole('button', { name: 'Retry from step' }).click();
  await page.getByRole('combobox').selectOption({ label: 'ship' });
  await confirm(page, 'Retry');
  expect(await orders.result('o')).toEqual(['ada', 'labelled']);
  // A completed child still links to its parent, and shows the attempt that failed.
  await list('Steps').getByRole('link', { name: 'ship/ments / s/1' }).click();
  await list('Steps').getByText('2 attempts').waitFor();
  await list('Invoked by').getByRole('link', { name: 'orders / o' }).waitFor();
});

test('the console asks for the keys of a retry if the run may have undone a step', async () => {
  const { store, url } = await deploy('embedded');
  const keys = await refundedOrder(store);
  const page = await pages.open(`${url}#/queues?queue=orders&id=o`);
  const dialog = page.getByRole('dialog');
  const submit = () => dialog.getByRole('button', { name: 'Retry', exact: true }).click();
  await page.getByRole('button', { name: 'Retry from step' }).click();
  await page.getByRole('combobox').selectOption({ label: 'charge' });
  await submit();
  await dialog.getByText('These succeeded: charge, refund.').waitFor();
  await submit();
  await dialog.getByText('choose the idempotency keys').waitFor();
  await page.getByRole('combobox').last().selectOption('new');
  await confirm(page, 'Retry');
  await store.workflow('orders').result('o');
  expect(new Set(keys).size).toBe(2);
});

test("the console shows an item's name, first start and crashed attempt, and what waits for newer code", async () => {
  const { store, url } = await deploy('embedded');
  const flow = store.workflow('w');
  const { sessions, client }: Core = Reflect.get(store, 'core');
  void flow.work((_, run) =>
    run.step('s', async ({ attempt }) => {
      if (attempt === 1)
        await client.retry({}, (limits) =>
          client.backend.call('revokeLease', sessions.live!.lease, limits),
        );
    }),
  );
  await store.workflow('w', undefined, { version: 1 }).push(0);
  await flow.result(await flow.push(0, { id: 'a', name: markup }));
  const item = (await call(url, 'queue-item', { queue: 'w', id: 'a' })) as unknown as ItemDetails;
  expect(item.crashes).toMatchObject([{ by: 'a', startedMs: item.startedMs }]);
  const page = await pages.open(`${url}#/queues?queue=w&id=a`);
  await page.getByRole('list', { name: 'Steps' }).getByText('Crashed attempt').waitFor();
  await page.getByRole('definition').getByText(markup).waitFor();
  await page.getByRole('term').getByText('Waiting for newer code').waitFor();
});

test("managing failed queue items in the console does not call finalize(), which would make a store's upgrade irreversible", async () => {
  const { store, url } = await deploy('embedded');
  expect(await call(url, 'queue', { queue: name })).toMatchObject({ native: false });
  await store.served!.kv.put(putRequest('quorate/counter/old', '1'));
  const queue = store.queue(name, undefined, { attempts: 1 });
  await queue.pushMany([{ value: 1 }, { value: 2 }]);
  void queue.work(() => Promise.reject(new Error('broken')));
  await until('the items to fail', async () => (await queue.counts()).failed === 2);

  const page = await pages.open(`${url}read-only/#/queues`);
  await page.getByRole('link', { name }).click();
  await page.getByText('broken').nth(1).waitFor();
  expect(await page.getByRole('main').getByRole('button').count()).toBe(0);
  for (const method of [
    'change-item',
    'change-items',
    'change-queue',
    'change-tenant',
    'send-event',
    'push-item',
    'purge-items',
    'run-job',
    'delete-job',
  ]) {
    expect(await call(`${url}read-only/`, method)).toMatchObject({ code: 'access-denied' });
  }
  await page.goto(page.url().replace('read-only/', ''));
  await page.getByText('This store is not finalized').waitFor();
  await act(page, 'Discard all');
  expect(await queue.counts()).toMatchObject({ failed: 0 });
});

test('pages through queues and truncates large payloads', async () => {
  const { store, url } = await deploy('embedded');
  await Promise.all(Array.from({ length: 51 }, (_, at) => store.queue(`q/${100 + at}`).push(at)));
  const { items, next: cursor } = await call(url, 'queues');
  expect(items).toHaveLength(50);
  expect(await call(url, 'queues', { cursor })).toMatchObject({ items: [{ name: 'q/150' }] });

  const large = Array.from({ length: 20 }, (_, at) => ({ value: 'é'.repeat(at ? 1 : 70_000) }));
  const [id] = await store.queue(name).pushMany(large);
  const listed = await call(url, 'queue-items', { queue: name, state: 'waiting' });
  expect(listed).not.toHaveProperty('next');
  expect(JSON.stringify(listed).length).toBeLessThan(6_000);
  expect(await call(url, 'queue-item', { queue: name, id })).toMatchObject({
    truncated: true,
    encoding: 'utf8',
  });
});

test("a server's roles decide which queues a user sees and changes", async () => {
  const { store, url } = await deploy('server');
  for (const queue of ['hidden', 'read', 'read-write']) await failedQueue(store, queue, 1);
  await store.close();
  for (const name of ['root', 'support']) {
    await call(url, 'add-user', { name, password: 'secret' });
    await call(url, 'add-role', { name });
    await call(url, 'grant-role', { name, role: name });
  }
  for (const type of ['read', 'read-write']) {
    const [key, end] = [btoa(`quorate/queue/${type}/`), btoa(`quorate/queue/${type}0`)];
    await call(url, 'grant-permission', { name: 'support', type, key, end });
  }
  await call(url, 'enable-access');
  expect(await call(url, 'queues')).toMatchObject({ code: 'user-name-empty' });
  const { token } = await call(url, 'login', { name: 'support', password: 'secret' });
  const asUser = (method: string, queue = '', action = 'retry') =>
    call(url, method, { queue, action, id: 'id/0', state: 'failed', name: 'job' }, String(token));

  expect(await asUser('queues')).toMatchObject({
    items: [{ name: 'read' }, { name: 'read-write' }],
  });
  expect(await asUser('queue-item', 'read')).toMatchObject({ state: 'failed' });
  expect(await asUser('item-output', 'read')).toMatchObject({ changes: [] });
  expect(await asUser('item-output', 'hidden')).toMatchObject({ code: 'access-denied' });
  expect(await asUser('change-item', 'read-write')).toEqual({ changed: 1 });
  const denied = await Promise.all([
    ...['queue', 'queue-items', 'queue-item'].map((method) => asUser(method, 'hidden')),
    ...['change-item', 'change-items'].map((method) => asUser(method, 'read')),
    ...['job-history', 'run-job', 'delete-job'].map((method) => asUser(method)),
    asUser('change-queue', 'read', 'pause'),
  ]);
  expect(denied.map(({ code }) => code)).toEqual(Array(9).fill('access-denied'));
});

test("the console lists tenants by backlog, shows one's items, and pauses, resumes and purges it", async () => {
  const { store, url } = await deploy('embedded');
  const queue = store.queue('hooks');
  const tenants = [markup, markup, ...Array.from({ length: 25 }, (_, at) => `t${at}`)];
  await queue.pushMany(tenants.map((tenant, at) => ({ value: 1, tenant, id: `id/${at}` })));
  const tenant = queue.tenant(markup);
  await tenant.set({ concurrency: 7, sizeMax: Infinity });
  await call(`${url}read-only/`, 'change-tenant', {
    queue: 'hooks',
    tenant: markup,
    action: 'purge',
  });
  const { items, next: cursor } = await call(url, 'queue-tenants', { queue: 'hooks' });
  expect((items as unknown[])[0]).toMatchObject({ name: markup, size: 2 });
  expect((await call(url, 'queue-tenants', { queue: 'hooks', cursor })).items).toHaveLength(6);

  const page = await pages.open(`${url}#/queues?queue=hooks`);
  const section = page.getByRole('region', { name: 'Tenants' });
  await section.getByText('Concurrency: 7 (override) · Size limit: ∞ (override)').waitFor();
  await section.getByRole('link').first().click();
  const shown = page.getByRole('link', { name: /^id\// });
  await until("only the tenant's items", async () => (await shown.count()) === 2);
  expect(await page.getByRole('button', { name: 'Cancel all' }).count()).toBe(0);
  for (const [action, after] of [
    ['Pause', { paused: true }],
    ['Resume', { paused: false }],
    ['Purge', { size: 0 }],
  ] as const) {
    await section.getByRole('button', { name: action }).click();
    await confirm(page, action);
    expect(await tenant.get()).toMatchObject(after);
  }
  expect(await queue.size()).toBe(25);
});
