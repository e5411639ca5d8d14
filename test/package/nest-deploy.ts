/** Replaces three replicas of the Nest example, one at a time, while users read and change cached pages. */
import { cpSync, mkdtempSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished } from 'vitest';
import { Program } from '../processes/program.ts';
import { patienceMs, patientStore, until } from '../processes/waiting.ts';
import { secret } from './shutdown-suite.ts';

const subscribers = ['ada', 'bob', 'eve'];
const lanes = 3;
/** So many that a replica has no copy of most pages, and needs their writer or its heir. */
const usersPerLane = 150;
const visitsPerPhase = 300;

/** A copy of the built example whose gets don't miss only because the machine is slow. */
function patientCopy(cwd: string): string {
  const folder = mkdtempSync(join(cwd, 'patient-'));
  cpSync(join(cwd, 'dist'), folder, { recursive: true });
  const path = join(folder, 'profiles.js');
  const [code, call] = [readFileSync(path, 'utf8'), "sharedCache('profiles'"];
  expect(code).toContain(call);
  writeFileSync(path, code.replace(call, `${call}, undefined, { waitMs: 5000 }`));
  return join(folder, 'main.js');
}

export async function deployNestReplicas(cwd: string): Promise<void> {
  const folder = mkdtempSync(join(cwd, 'deploy-'));
  const main = patientCopy(cwd);
  const started: Program[] = [];
  const start = async () => {
    const name = `replica-${started.length}`;
    const places = { DATA_DIR: join(folder, name), STORE_BUCKET: join(folder, 'bucket') };
    const FLEET = JSON.stringify({
      ...patientStore,
      graceMs: patienceMs,
      secret,
      listen: '127.0.0.1:0',
    });
    const env = { ...places, FLEET, PORT: '0', HOST: '127.0.0.1' };
    const app = new Program(name, main, [], 'listening on port', { cwd, env });
    started.push(app);
    onTestFinished(async () => void (await app.end('SIGKILL')));
    const port = /(?<=listening on port )\d+/.exec((await app.ready()).log)![0];
    return { app, url: `http://127.0.0.1:${port}`, requests: 0 };
  };
  const serving = await Promise.all([start(), start(), start()]);
  const request = async (path: string, change?: object): Promise<string> => {
    const replica = serving[Math.floor(Math.random() * serving.length)]!;
    const headers = { 'content-type': 'application/json' };
    const put = change && { method: 'PUT', headers, body: JSON.stringify(change) };
    replica.requests++;
    const response = await fetch(replica.url + path, put);
    const text = await response.text();
    replica.requests--;
    expect(response.status, text).toBe(200);
    return text;
  };

  // Each user's requests are in sequence, so every page must show the last motto.
  const mottos = new Map<string, string>();
  const pages = new Set<string>();
  const hits: boolean[] = [];
  const visit = async (user: string, changes: boolean): Promise<void> => {
    if (changes) {
      mottos.set(user, `motto ${hits.length}`);
      await request(`/profiles/${user}`, { motto: mottos.get(user) });
    }
    const page = await request(`/profiles/${user}`);
    expect(page).toContain(`${user}: ${mottos.get(user) ?? 'no motto'} (rendering `);
    hits.push(pages.has(page));
    pages.add(page);
  };
  let isOver = false;
  const traffic = Promise.all(
    Array.from({ length: lanes }, async (_, lane) => {
      for (let count = 0; !isOver; count++) {
        const isWarm = count >= usersPerLane;
        await visit(`user-${lane}-${count % usersPerLane}`, isWarm && count % 23 === 0);
        if (isWarm) await sleep(20);
      }
    }),
  ).finally(() => {
    isOver = true;
  });
  traffic.catch(() => {});
  const visits = async (count: number): Promise<number> => {
    const goal = hits.length + count;
    while (!isOver && hits.length < goal) {
      const step = Math.min(goal, hits.length + 20);
      await until('more visits', () => isOver || hits.length >= step);
    }
    if (isOver) await traffic;
    return hits.length;
  };
  const hitRate = (from: number, to: number) =>
    hits.slice(from, to).filter(Boolean).length / (to - from);
  const sent = () => started.flatMap(({ log }) => log.match(/(?<=sending )\w+@[\w:.-]+/g) ?? []);

  try {
    for (const user of subscribers) await request(`/digests/${user}`, { cron: '* * * * * *' });
    const warm = await visits(lanes * (usersPerLane + 10) - hits.length);
    const deployed = await visits(visitsPerPhase);
    for (const old of [...serving]) {
      serving.splice(serving.indexOf(old), 1, await start());
      await until('its requests to end', () => old.requests === 0 || isOver);
      await old.app.end('SIGTERM');
    }
    const end = await visits(lanes * usersPerLane);
    const [before, during] = [hitRate(warm, deployed), hitRate(deployed, end)];
    expect(before).toBeGreaterThan(0.8);
    expect(during).toBeGreaterThan(0.9 * before);
  } finally {
    isOver = true;
  }
  await traffic;

  for (const user of subscribers)
    await until(`a new replica to send a digest to ${user}`, () =>
      serving.some(({ app }) => app.log.includes(`sending ${user}@`)),
    );
  for (const { app } of serving) await app.end('SIGTERM');
  expect(sent().sort()).toEqual([...new Set(sent())].sort());

  const files = readdirSync(folder, { recursive: true, withFileTypes: true })
    .filter((each) => each.isFile())
    .map((each) => readFileSync(join(each.parentPath, each.name)));
  const isStored = (text: string) => files.some((each) => each.includes(text));
  // The mottos show that the search would find something.
  expect(['mottos/user-', '(rendering ', 'keyv:user-'].map(isStored)).toEqual([true, false, false]);
  expect(started.filter(({ log }) => log.includes('(rendering '))).toEqual([]);
}
