/**
 * Browser tests of the laboratory, an interactive simulation that is one HTML file without a
 * server.
 */
import { mkdtempSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { Page } from 'playwright-core';
import { afterAll, expect, test } from 'vitest';
import { cell, machine } from '../../src/index.ts';
import { SimulationFailure, simulate } from '../../src/sim.ts';
import { patienceMs } from '../processes/waiting.ts';
import { browserPages } from './browser.ts';

const pages = browserPages();
const file = join(import.meta.dirname, '../../dist/console/lab.html');
const folder = mkdtempSync(join(tmpdir(), 'quorate-lab-'));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

const member = (page: Page, standing: string | RegExp) =>
  page.getByRole('group', { name: 'The cluster' }).getByRole('button', { name: standing });

/** Waits for a leader, and returns its name and term. */
async function leaderOf(page: Page): Promise<{ readonly name: string; readonly term: number }> {
  const label = await member(page, /Leader, term/).getAttribute('aria-label');
  const [, name = '', term] = /^(.+), Leader, term (\d+)/.exec(label ?? '') ?? [];
  return { name, term: Number(term) };
}

/** The event that is shown, and the state of each member. */
async function seen(page: Page): Promise<readonly (string | null)[]> {
  const members = await member(page, /term/).all();
  return [
    await page.getByText(/^event \d/).innerText(),
    ...(await Promise.all(members.map((each) => each.getAttribute('aria-label')))),
  ];
}

test('the laboratory page is one file of under 800 kB', () => {
  expect(statSync(file).size).toBeLessThan(800_000);
});

test('killing the leader from the page elects another, and a copied link reopens the same moment of the simulation', async () => {
  const page = await pages.open(pathToFileURL(file).href, { animates: true });
  await page.getByRole('button', { name: '10×' }).click();
  const first = await leaderOf(page);
  await member(page, `${first.name}, Leader`).press('Enter');
  await page.getByRole('button', { name: 'Kill' }).click();
  await member(page, `${first.name}, Down`).waitFor();
  const second = await leaderOf(page);
  expect(second.name).not.toBe(first.name);
  expect(second.term).toBeGreaterThan(first.term);
  await page.getByRole('button', { name: 'Start' }).click();
  await member(page, `${first.name}, Follower, term ${second.term}`).click();

  await page.getByRole('button', { name: 'Pause' }).click();
  await page.context().grantPermissions(['clipboard-read', 'clipboard-write']);
  await page.getByRole('button', { name: 'Copy link' }).click();
  await page.getByText('Copied a link to this moment.').waitFor();
  const link = await page.evaluate<string>('navigator.clipboard.readText()');
  const there = await pages.open(link);
  await there.getByText(/^event [1-9]/).waitFor();
  await expect.poll(() => seen(there), { timeout: patienceMs }).toEqual(await seen(page));
});

const press = (page: Page, name: string | RegExp) =>
  page.getByRole('button', { name, exact: true }).click();
const stepOf = async (page: Page): Promise<number> =>
  Number(/\d+/.exec(await page.locator('.tour-step header span').innerText()));

async function startTour(title: string): Promise<Page> {
  const page = await pages.open(pathToFileURL(file).href);
  await press(page, '10×');
  // A selection from before must not get in the way.
  await member(page, /term/).first().press('Enter');
  await page.locator('.tours').getByText(title, { exact: true }).click();
  await page.locator('.tour-step').waitFor();
  return page;
}

async function copiedLink(page: Page): Promise<string> {
  await page.context().grantPermissions(['clipboard-read', 'clipboard-write']);
  await press(page, 'Copy link');
  await page.getByText('Copied a link to this moment.').waitFor();
  return page.evaluate<string>('navigator.clipboard.readText()');
}

type Move = (page: Page) => Promise<unknown>;
const play: Move = (page) => press(page, 'Play');
const write: Move = (page) => press(page, 'Write');
const pressing =
  (name: string): Move =>
  (page) =>
    press(page, name);
const on =
  (standing: RegExp, action: string): Move =>
  async (page) => {
    await member(page, standing).first().press('Enter');
    await press(page, action);
  };
const broadcast: Move = (page) => press(page, /^Broadcast from/);
const killAndWriteTwice: Move = async (page) => {
  for (const move of [on(/Follower/, 'Kill'), write, write]) {
    await move(page);
    await page.getByRole('button', { name: 'Copy link', disabled: false }).waitFor();
  }
};

test.each<[string, Move[]]>([
  ['Election', [play, play, on(/Leader/, 'Kill'), play, on(/Down/, 'Start')]],
  ['Replication', [play, write, play, killAndWriteTwice, on(/Down/, 'Start')]],
  ['Safety', [play, pressing('Partition'), write, play, write, pressing('Heal all')]],
  ['Membership changes', [play, pressing('Add a member'), play, on(/Follower/, 'Remove')]],
  [
    'Gossip',
    [pressing('Do it for me'), play, pressing('Partition'), broadcast, pressing('Heal all')],
  ],
])(
  'the tour %s can be finished as its text says, and its link opens there',
  async (title, moves) => {
    const page = await startTour(title);
    for (const [at, move] of moves.entries()) {
      await move(page);
      await expect.poll(() => stepOf(page), { timeout: patienceMs }).toBe(at + 2);
      await page.getByRole('button', { name: 'Play', exact: true }).waitFor();
    }
    await page.locator('.tour-step').getByRole('button', { name: 'Close' }).waitFor();
    expect(await page.locator('main').innerText()).not.toContain('NaN');
    const there = await pages.open(await copiedLink(page));
    expect(await stepOf(there)).toBe(moves.length + 1);
    await there.getByRole('slider').press('Home');
    await expect.poll(() => stepOf(there)).toBe(1);
  },
  120_000,
);

test('an action during the replay of another is performed too, and event 0 has nothing to partition', async () => {
  const page = await pages.open(pathToFileURL(file).href);
  await page.getByRole('button', { name: 'Partition' }).waitFor();
  await page.getByRole('button', { name: '10×' }).click();
  await page.evaluate(`for (const button of document.querySelectorAll('.actions button'))
    if (/Add a member|Partition/.test(button.textContent)) button.click()`);
  await page.locator('.story').getByText('the network is split').waitFor();
  await page.getByRole('slider').press('Home');
  await page.getByText(/^event 0/).waitFor();
  expect(await page.getByRole('button', { name: /Partition|Heal all/ }).count()).toBe(0);
});

test('the previous step leads out of a detour', async () => {
  const page = await startTour('Safety');
  const moves: [Move, number][] = [
    [play, 2],
    [pressing('Partition'), 3],
    [write, 4],
    // No majority is left to elect a leader.
    [on(/^e, /, 'Kill'), 4],
    [pressing('Previous step'), 3],
    [write, 4],
    [play, 5],
  ];
  for (const [move, step] of moves) {
    await move(page);
    await expect.poll(() => stepOf(page), { timeout: patienceMs }).toBe(step);
  }
});

const account = machine({
  state: { balance: cell(0) },
  commands: {
    pay({ balance }, amount: number): number {
      balance.value += amount;
      return balance.value;
    },
  },
  queries: { balance: ({ balance }) => balance.value },
});

test("replays a failed run's recording up to the violation, with commands and states", async () => {
  const failure = await simulate(account, {
    members: 3,
    seed: 3,
    seeds: 1,
    faultyMs: 2_000,
    shrinkRunsMax: 1,
    workload: ({ group, random }) => group.commands.pay(1 + random.below(3)),
    check: (queries) => queries.balance() < 9,
  }).catch((error: unknown) => error);
  expect(failure).toBeInstanceOf(SimulationFailure);
  const path = join(folder, 'failure.html');
  writeFileSync(path, (failure as SimulationFailure).report.html);

  const page = await pages.open(pathToFileURL(path).href);
  await page.getByRole('button', { name: '10×' }).click();
  await page.getByRole('button', { name: 'Play', exact: true }).click();
  const present = page.getByRole('listitem').locator('[aria-current]');
  await present.filter({ hasText: /After command #\d+ the check fails/ }).waitFor();
  await page
    .getByText(/^pay\(\d\)$/)
    .first()
    .waitFor();
  expect(await page.getByText(/^balance: \d+$/).count()).toBe(1);

  // An unsupported recording is rejected with a reason, and the previous one stays loaded.
  const later = JSON.stringify({ format: 'quorate-recording', version: 99, events: [] });
  const chosen = { name: 'later.json', mimeType: 'application/json', buffer: Buffer.from(later) };
  await page.getByLabel('Open a recording').setInputFiles(chosen);
  await page.getByRole('alert').filter({ hasText: 'version 99' }).waitFor();
  expect(await page.getByText(/^balance: \d+$/).count()).toBe(1);
});
