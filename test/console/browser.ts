/** Chromium for the web console's tests. Any page error fails the test. */
import { existsSync } from 'node:fs';
import { type Browser, chromium, type Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, beforeEach, expect } from 'vitest';
import { patienceMs } from '../processes/waiting.ts';

const executablePath = '/usr/bin/chromium';

export interface Pages {
  /** Opens a page in a fresh browser context. */
  open(url: string): Promise<Page>;
}

/** Call it while defining tests. It provides a browser for their duration. */
export function browserPages(): Pages {
  let browser: Browser;
  let problems: string[] = [];
  beforeAll(async () => {
    if (!existsSync(executablePath)) return;
    // Chromium's sandbox does not run as root, which is common in containers. Only our page is
    // opened. Without a graphics card, emulating one costs more than drawing in software.
    browser = await chromium.launch({ executablePath, args: ['--no-sandbox', '--disable-gpu'] });
  });
  beforeEach((context) => {
    context.skip(browser === undefined, 'needs the Debian package chromium');
    problems = [];
  });
  afterEach(async () => {
    await Promise.all(browser?.contexts().map((context) => context.close()) ?? []);
    expect(problems).toEqual([]);
  });
  afterAll(() => browser?.close());
  return {
    async open(url) {
      const context = await browser.newContext({ viewport: { width: 1280, height: 900 } });
      context.setDefaultTimeout(patienceMs);
      const page = await context.newPage();
      page.on('pageerror', (error) => problems.push(String(error)));
      page.on('dialog', (dialog) => {
        // A test that expects one adds its own listener.
        if (dialog.type() === 'confirm') return;
        problems.push(`a script has run: ${dialog.message()}`);
        void dialog.dismiss();
      });
      await page.goto(url);
      return page;
    },
  };
}

/** Confirms the open dialog. */
export async function confirm(page: Page, action: string): Promise<void> {
  const dialog = page.getByRole('dialog');
  await dialog.getByRole('button', { name: action, exact: true }).click();
  await dialog.waitFor({ state: 'detached' });
}

export const row = (page: Page, name: string) =>
  page.getByRole('row').filter({ has: page.getByRole('rowheader', { name }) });

/** Confirms the open dialog, expects a conflict, and closes it. */
export async function conflictOn(page: Page, action: string): Promise<void> {
  const dialog = page.getByRole('dialog');
  await dialog.getByRole('button', { name: action, exact: true }).click();
  await dialog.getByText(/no longer as it was shown|modified after you opened it/).waitFor();
  await dialog.getByRole('button', { name: /^(Cancel|Back)$/ }).click();
}
