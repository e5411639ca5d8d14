/** Local sessions in Chromium, on three real replicas. Cookies ignore the port, so all three share them. */
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, onTestFinished, test } from 'vitest';
import { temporaryDirectory } from '../../../src/platform/files/temporary-directory.ts';
import type { StoreMember } from '../../../src/store.ts';
import { browserPages } from '../../console/browser.ts';
import { untilFaultTolerant } from '../../package/fault-tolerance.ts';
import { Program } from '../../processes/program.ts';
import { until } from '../../processes/waiting.ts';

const pages = browserPages();
const staleMs = 15_000;
const urlOf = (replica: Program): string => /serves (http\S+)/.exec(replica.log)![1]!;
const ask = async (replica: Program, path: string) =>
  Object(await (await fetch(`${urlOf(replica)}/${path}`)).json());

test('a browser sees its own changes through a failover, and pages load until staleMs without a quorum', async () => {
  const { path, remove } = await temporaryDirectory();
  const script = fileURLToPath(new URL('../support/programs/local-site.mjs', import.meta.url));
  const replicas = ['a', 'b', 'c'].map(
    (name) => new Program(name, script, [path, name, `${staleMs}`]),
  );
  onTestFinished(async () => {
    await Promise.all(replicas.map((replica) => replica.end('SIGKILL')));
    await remove();
  });
  await Promise.all(replicas.map((replica) => replica.ready()));
  await untilFaultTolerant(join(path, 'bucket'));
  const running = () => replicas.filter((replica) => replica.running);
  const page = await pages.open(urlOf(replicas[0]!));
  const cookie = async (wanted: string) =>
    (await page.context().cookies()).find(({ name }) => name === wanted)?.value;
  const heading = async (replica: Program) => {
    await page.goto(urlOf(replica));
    return page.getByRole('heading').textContent();
  };
  const act = async (name: string, expected: string): Promise<void> => {
    await page.getByRole('button', { name }).click();
    await page.waitForURL(/after/);
    for (const replica of running()) expect(await heading(replica)).toBe(expected);
    replicas.reverse();
  };

  await act('login', 'ada has 0');
  await act('add', 'ada has 1');
  let leader: string | undefined;
  await until('a leader', async () => {
    leader = (await ask(replicas[0]!, 'members')).find(
      (member: StoreMember) => member.leader,
    )?.name;
    return leader !== undefined;
  });
  await replicas.find(({ name }) => name === leader)!.end('SIGKILL');
  expect(await heading(running()[0]!)).toBe('ada has 1');
  await act('add', 'ada has 2');
  const id = await cookie('connect.sid');
  await act('regenerate', 'ada has 2');
  expect(await cookie('connect.sid')).not.toBe(id);
  await act('logout', 'nobody has 0');
  expect(await cookie('connect.sid.stamp')).toBeUndefined();
  await act('login', 'ada has 0');

  const [last, other] = running() as [Program, Program];
  await until('a current copy', async () => {
    const before = await ask(last, 'status');
    await heading(last);
    const { hits, ageSeconds } = await ask(last, 'status');
    return hits > before.hits && ageSeconds < 2;
  });
  await other.end('SIGKILL');
  await until('the outage to last', async () => (await ask(last, 'status')).ageSeconds > 4);
  expect(await heading(last)).toBe('ada has 0');
  expect((await ask(last, 'ready')).valueOf()).toBe(true);
  await until('staleMs', async () => (await ask(last, 'status')).ageSeconds > staleMs / 1000);
  const { hits, misses } = await ask(last, 'status');
  await page.evaluate('void fetch("/").catch(() => {})');
  await until('a read from the store', async () => (await ask(last, 'status')).misses > misses);
  expect(await ask(last, 'status')).toMatchObject({ hits });
});
