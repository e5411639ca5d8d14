/** `npm run demo` in a browser: failover during an order, deploys, scaling, restarts, the console and shutdown. */
import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { runOnBucket, untilFaultTolerant } from '../package/fault-tolerance.ts';
import { Program } from '../processes/program.ts';
import { until } from '../processes/waiting.ts';
import { sized } from '../soak/sized.ts';
import { browserPages } from './browser.ts';
import { call } from './queue-fixtures.ts';

const pages = browserPages();

async function openDemo() {
  const demo = new Program('the demo', 'scripts/start.mjs', ['--port', '0'], 'Ctrl-C');
  onTestFinished(async () => void (await demo.end('SIGTERM')));
  await demo.ready();
  const url = /Shop: +(\S+)/.exec(demo.log)![1]!;
  const page = await pages.open('about:blank');
  // As from a proxy whose instance has just stopped.
  await page.route('**/updates', (route) => route.fulfill({ status: 502 }), { times: 1 });
  await page.goto(url);
  const samples = page.getByRole('article').filter({ hasText: 'Order sample' });
  await until('the sample orders to end', async () => {
    const ends = await Promise.all(
      [/^Shipped/, /^Card declined/].map((text) =>
        samples.filter({ has: page.getByText(text) }).count(),
      ),
    );
    return ends.join() === '2,1';
  });
  const orders = page.getByRole('article').filter({ hasNotText: 'Order sample' });
  return { demo, url, data: /Logs: +(.+)/.exec(demo.log)![1]!, page, orders };
}

test('in the demo shop, an order completes and is charged once although its instance is killed, and no deploy or restart oversells', async () => {
  const { demo, url, data, page, orders } = await openDemo();
  await untilFaultTolerant(join(data, 'bucket'));

  const operate = (...args: string[]) => runOnBucket(join(data, 'bucket'), 'queue', ...args);
  const coffee = page.getByRole('button', { name: 'Buy coffee' });
  await operate('pause', 'orders');
  // With streams of their own, two tabs would take all of the browser's connections.
  const tabs = [await page.context().newPage(), await page.context().newPage()];
  for (const tab of tabs) await tab.goto(url);
  await coffee.click();
  for (const tab of tabs) await tab.getByText('48 in stock').waitFor();
  for (const tab of tabs) await tab.close();
  await orders.getByText('Wait for a worker').waitFor();
  await coffee.getByText('48 in stock').waitFor();
  await operate(
    'cancel',
    'orders',
    /Order (.+):/.exec(await orders.getByRole('link').innerText())![1]!,
  );
  await operate('resume', 'orders');
  await orders.getByText('Cancelled').waitFor();
  await coffee.getByText('49 in stock').waitFor();
  expect(await orders.getByRole('listitem').count()).toBe(2);
  await orders.evaluate((card) => card.remove());

  // An order from the console takes its unit when it starts.
  const push = (id: string, cents: number) => {
    const payload = btoa(JSON.stringify({ product: id, cents }));
    return call(`${url}console/`, 'push-item', { queue: 'orders', id, payload });
  };
  await push('espresso-machine', 129_000);
  await orders.getByText('Card declined').waitFor();
  await orders.evaluate((card) => card.remove());
  await push('coffee', 100);
  await coffee.getByText('48 in stock').waitFor();
  await call(`${url}console/`, 'change-item', { queue: 'orders', id: 'coffee', action: 'cancel' });
  await orders
    .getByText(/^(Cancelled|Shipped)/)
    .first()
    .waitFor();
  await orders.evaluate((card) => card.remove());

  const grinder = page.getByRole('button', { name: 'Buy a grinder' });
  await grinder.getByText('3 in stock').waitFor();
  // Click from inside the page: a slow test driver could miss the order's packing step.
  const killed = page.waitForFunction(
    `(() => {
    const kill = document.querySelector('[data-status=packing] button:enabled');
    kill?.click();
    return kill !== null;
  })()`,
    undefined,
    { polling: 100 },
  );
  await Promise.all([killed, grinder.click()]);
  const order = orders.last();
  await order
    .getByText(/^Pack on . \(interrupted\)/)
    .first()
    .waitFor();
  await order.getByText('Shipped').first().waitFor();
  await order.getByText('Charged once').waitFor();
  expect(demo.log).toContain('exited (SIGKILL)');
  const link = await order.getByRole('link').getAttribute('href');
  await until('the replacement', async () => (await page.getByText(/: up$/).count()) === 3);

  await grinder.getByText('2 in stock').waitFor();
  await page.getByRole('button', { name: 'Deploy' }).click();
  // Until the page's next poll, the other buttons are enabled, but the platform rejects them.
  await page.getByText('Deploying…').waitFor();
  await grinder.click();
  await grinder.getByText('1 in stock').waitFor();
  await page.getByRole('button', { name: 'Stop and restart' }).click();
  await page.getByText('Restarting from the bucket…').waitFor();
  await grinder.click({ clickCount: 2 });
  await page.getByText('Instance j: up').waitFor();
  await until('a refusal', async () => {
    const isRefused = await page.getByText('the grinder is sold out').isVisible();
    if (!isRefused) await grinder.click();
    return isRefused;
  });
  await grinder.getByText('Sold out').waitFor();
  await until(
    'three shipped orders',
    async () =>
      (await orders.filter({ hasText: 'Shipped' }).filter({ hasText: 'Charged once' }).count()) ===
      3,
  );
  expect(await orders.count()).toBe(3);

  await until('the rate limit', async () => {
    await page.getByRole('button', { name: 'Buy an espresso machine' }).click();
    return page.getByText('Rate limit reached').isVisible();
  });
  await page.getByText(/Your last order: (grinder|espresso-machine)/).waitFor();
  // Declined orders return their units.
  await page
    .getByRole('button', { name: 'Buy an espresso machine' })
    .getByText('10 in stock')
    .waitFor();
  await until('a message on the channel', async () => {
    for (const name of ['Buy coffee', 'Buy a grinder'])
      await page.getByRole('button', { name }).hover();
    return page.getByText('A visitor just looked at').isVisible();
  });
  await page.goto(url + link);
  await page.getByRole('list', { name: 'Steps' }).getByText('await-courier').waitFor();
  await page.getByRole('link', { name: 'Machines' }).click();
  await page.getByRole('button', { name: /^sold/ }).click();
  await page
    .getByRole('listitem')
    .filter({ hasText: '"grinder"' })
    .getByText('4', { exact: true })
    .waitFor();

  expect(await demo.end('SIGINT')).toBe(0);
  expect(existsSync(data)).toBe(false);
});

// In CI, cluster/deploys/processes.ci.test.ts scales and redeploys real processes.
if (sized({ short: false, full: true })) {
  test('the demo shop loses no order when its instances are scaled down, redeployed, restarted and scaled up', async () => {
    const { demo, data, page, orders } = await openDemo();
    const instances = page.getByRole('list', { name: 'Instances' });
    const steps = [
      ['Scale down', 'bc'],
      ['Deploy', 'de'],
      ['Stop and restart', 'fg'],
      ['Scale up', 'fgh'],
    ] as const;
    for (const [at, [button, names]] of steps.entries()) {
      await page.getByRole('button', { name: 'Buy coffee' }).click();
      await orders.nth(at).waitFor();
      await page.getByRole('button', { name: button }).click();
      for (const name of names) await instances.getByText(`Instance ${name}: up`).waitFor();
      await instances.getByRole('listitem').nth(names.length).waitFor({ state: 'detached' });
    }
    // The page is rebuilt from the restored store.
    await page.reload();
    for (const at of steps.keys()) {
      const order = orders.nth(at);
      await order.getByText('Shipped').first().waitFor();
      await order.getByText('Charged once').waitFor();
    }
    const directories = readdirSync(data).filter((name) => !name.endsWith('.log'));
    expect(directories.sort()).toEqual(['bucket', 'f', 'g', 'h']);
    expect(demo.log).not.toMatch(/exited|did not stop|failed/);
  });
}
