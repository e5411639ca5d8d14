/** Chromium for the web console's tests. Any page error fails the test. */
import { existsSync } from 'node:fs';
import { type Browser, chromium, type Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, beforeEach, expect } from 'vitest';
import { patienceMs, until } from '../processes/waiting.ts';

/** It needs a third less CPU than the full browser, which draws a window around each page. */
const executablePath = '/usr/bin/chromium-headless-shell';

export interface Pages {
  /** Opens a page in a fresh browser context. Animations are costly, so a test must ask for them. */
  open(url: string, options?: { readonly animates: boolean }): Promise<Page>;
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
    context.skip(browser === undefined, 'needs the Debian package chromium-headless-shell');
    problems = [];
  });
  afterEach(async () => {
    await Promise.all(browser?.contexts().map((context) => context.close()) ?? []);
    expect(problems).toEqual([]);
  });
  afterAll(() => browser?.close());
  return {
    async open(url, options) {
      const context = await browser.newContext({
        viewport: { width: 1280, height: 900 },
        reducedMotion: options?.animates ? 'no-preference' : 'reduce',
      });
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

/** Operates a page with the keyboard alone. */
export function keyboardOf(page: Page) {
  const dialog = page.getByRole('dialog');
  /** Reaches a control with the Tab key. */
  const press = async (
    name: string,
    key = 'Enter',
    role: 'button' | 'checkbox' | 'link' = 'button',
  ) => {
    const target = ((await dialog.count()) > 0 ? dialog : page).getByRole(role, { name }).first();
    const distance = () =>
      target.evaluate((element) => {
        const page = element.ownerDocument;
        const all = [...(element.closest('dialog') ?? page).querySelectorAll('*')];
        const stops = all.filter((each) => each.tabIndex >= 0 || each === page.activeElement);
        return stops.indexOf(element) - stops.indexOf(page.activeElement);
      });
    await until(`the focus on ${name}`, async () => {
      // Asking after each key is slow. It goes half the way, because Tab skips some controls.
      for (let rounds = 0; rounds < 20; rounds++) {
        const tabs = await distance();
        if (tabs === 0) return target.evaluate((element) => element.matches(':focus'));
        for (let left = Math.abs(tabs) / 2; left > 0; left--)
          await page.keyboard.press(tabs > 0 ? 'Tab' : 'Shift+Tab');
      }
      return false;
    });
    await page.keyboard.press(key);
  };
  /** Opens a dialog, types into its fields, and confirms it. */
  const act = async (name: string, confirmation = name, texts: readonly string[] = []) => {
    await press(name);
    await dialog.waitFor();
    for (const text of texts) {
      await page.keyboard.type(text);
      await page.keyboard.press('Tab');
    }
    await press(confirmation);
    await dialog.waitFor({ state: 'detached' });
  };
  return { press, act };
}
