/** `npm run demo` in a browser: failover during an order, the rate limit, the console and shutdown. */
import { existsSync } from 'node:fs';
import { expect, onTestFinished, test } from 'vitest';
import { Program } from '../processes/program.ts';
import { until } from '../processes/waiting.ts';
import { browserPages } from './browser.ts';

const pages = browserPages();

test('an order outlives its instance and is charged once', async () => {
  const demo = new Program('the demo', 'scripts/demo.mjs', ['--port', '0'], 'Ctrl-C');
  onTestFinished(async () => void (await demo.end('SIGTERM')));
  await demo.ready();
  const url = /Shop: +(\S+)/.exec(demo.log)![1]!;
  const page = await pages.open(url);

  // Clicked from inside the page, because a slow driver could miss the step.
  const killed = page.waitForFunction(
    `(() => {
    const kill = document.querySelector('[data-status=packing] button:enabled');
    kill?.click();
    return kill !== null;
  })()`,
    undefined,
    { polling: 100 },
  );
  await Promise.all([killed, page.getByRole('button', { name: 'Buy coffee' }).click()]);
  const order = page.getByRole('article');
  await order
    .getByText(/^Pack on . \(interrupted\)/)
    .first()
    .waitFor();
  await order.getByText('Shipped').first().waitFor();
  await order.getByText('Charged once').waitFor();
  expect(demo.log).toContain('exited (SIGKILL)');
  const link = await order.getByRole('link').getAttribute('href');
  await until('the restart', async () => (await page.getByText(/: up$/).count()) === 3);

  await until('the rate limit', async () => {
    await page.getByRole('button', { name: 'Buy an espresso machine' }).click();
    return page.getByText('Rate limit reached').isVisible();
  });
  await page.getByText('Card declined').first().waitFor();
  await page.goto(url + link);
  await page.getByRole('list', { name: 'Steps' }).getByText('await-courier').waitFor();

  expect(await demo.end('SIGINT')).toBe(0);
  expect(existsSync(/Logs: +(.+)/.exec(demo.log)![1]!)).toBe(false);
});
