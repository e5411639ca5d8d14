/** An item's output in the console, and in `quorate queue output`. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { nativeRequired } from '../../src/primitives/view.ts';
import { bytes, type Format, json, memoryStore, type Store, text } from '../../src/store.ts';
import { freePort } from '../processes/ports.ts';
import { Program } from '../processes/program.ts';
import { patienceMs, until } from '../processes/waiting.ts';
import { browserPages } from './browser.ts';
import { call, deploy, markup, mount } from './queue-fixtures.ts';

/** The run `a` keeps "one ", loses "void" at `fail()`, and then writes `last`. */
async function retriedRun(store: Store, last: string) {
  const flow = store.workflow('talk', undefined, { retryMs: 1 });
  const failure = Promise.withResolvers<void>();
  void flow.work(async (_, run) => {
    await run.step('first', ({ output }) => output.write('one '));
    await run.step('second', async ({ output, attempt }) => {
      await output.write(attempt === 1 ? 'void' : last);
      if (attempt === 1) await failure.promise;
    });
  });
  await flow.push(null, { id: 'a' });
  return { flow, fail: () => failure.reject(new Error('overloaded')) };
}

function command(args: readonly string[], env: Record<string, string> = {}): Program {
  const program = new Program('cli', 'dist/cli/main.js', ['queue', 'output', ...args], '', { env });
  onTestFinished(() => program.end('SIGKILL').then(() => {}));
  return program;
}

test('the command gives a terminal, a pipe and --json no void text', async () => {
  const { store, flags } = await deploy('embedded');
  const { fail } = await retriedRun(store, 'two\u001b[2J\r\n\tend\r');
  const args = ['talk', 'a', '--timeout=60s', ...flags];
  const pipe = command(args);
  const json = command([...args, '--json']);
  const terminal = command(args, {
    NODE_OPTIONS: '--import=data:text/javascript,process.stdout.isTTY=true',
  });
  await until('the live text', () => [json, terminal].every(({ log }) => log.includes('void')));
  fail();
  for (const each of [pipe, json, terminal]) expect(await each.ended(), each.log).toBe(0);
  const final = 'one two\\u{1b}[2J\n\tend\\u{d}\n';
  expect(pipe.log).toBe(final);
  expect(terminal.log).toBe(`one void\n--- reset: the output is now as follows ---\n${final}`);
  expect(
    json.log
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line)),
  ).toMatchObject([
    { type: 'chunk', writer: 'first/0', value: '"one "', encoding: 'utf8' },
    { value: '"void"' },
    { type: 'reset', writer: 'second/0' },
    { type: 'chunk', writer: 'second/0' },
    { type: 'end', state: 'completed' },
  ]);
});

test('the command prints any format, and exits with 1 unless the item completes', async () => {
  const { store, flags } = await deploy('embedded');
  const queue = store.queue('raw', undefined, { output: bytes, attempts: 1 });
  void queue.work(async (_, { output }) => {
    for (const text of ['{"a":1}', 'plain', ' 42 ']) await output.write(Buffer.from(text));
    await output.write(Uint8Array.of(255));
    throw new Error('broken');
  });
  await queue.push(null, { id: 'a' });
  const failed = command(['raw', 'a', '--timeout=60s', ...flags]);
  const unknown = command(['raw', 'b', '--timeout=60s', ...flags]);
  const down = command(['raw', 'a', '--timeout=1s', '--member', `127.0.0.1:${await freePort()}`]);
  for (const each of [failed, unknown, down]) expect(await each.ended(), each.log).toBe(1);
  expect(failed.log).toContain('{"a":1}plain 42 base64:/w==\n');
  expect(failed.log).toContain('(item-failed)');
  expect(unknown.log).toContain('(item-not-found)');
});

test('the console shows no error for a cluster that has no outputs yet', async () => {
  const store = memoryStore();
  onTestFinished(() => store.close());
  const url = await mount(store);
  vi.spyOn(store.core.executor.cluster, 'require').mockRejectedValue(nativeRequired('output'));
  expect(await call(url, 'item-output', { queue: 'q', id: 'a' })).toEqual({ changes: [{}] });
});

test.each([
  ['text', text, '"a"42'],
  ['JSON', json(), '"a"42'],
  ['JSON with numbers', json(), 'a42\n', ['a', 42]],
])('the console shows %s as it was written', async (_, output, shown, chunks = ['"a"', '42']) => {
  const store = memoryStore();
  onTestFinished(() => store.close());
  const queue = store.queue('q', json(), { output: output as Format<unknown> });
  void queue.work((_, run) => Promise.all(chunks.map(run.output.write)));
  const id = await queue.push(null);
  await queue.result(id);
  const { changes } = await call(await mount(store), 'item-output', { queue: 'q', id });
  expect((changes as { text: string }[]).map(({ text }) => text).join('')).toBe(shown);
});

const pages = browserPages();
const patient = { timeout: patienceMs };

test.each(['embedded', 'connected'] as const)(
  'the console follows an output through a reset, as text (store: %s)',
  async (kind) => {
    const { store, url } = await deploy(kind);
    const { flow, fail } = await retriedRun(store, markup);
    const page = await pages.open(`${url}#/queues`);
    await page.getByRole('link', { name: 'talk' }).click();
    await page.getByRole('link', { name: /^Running/ }).click();
    await page.locator('.item-row').click();
    const shown = () => page.locator('.output').allTextContents();
    await expect.poll(shown, patient).toEqual(['one ', 'void']);
    await page.locator('.output').first().selectText();
    fail();
    await expect.poll(shown, patient).toEqual(['one ', markup]);
    await page.getByRole('heading', { name: 'Output of second/0' }).waitFor();
    expect(await page.locator('img').count()).toBe(0);
    expect(await page.evaluate('String(getSelection())')).toBe('one ');
    await flow.result('a');
    await flow.discard('a');
    await expect.poll(shown, patient).toEqual([]);
  },
);

test('the console says that a long output goes on, and loads all of it on request', async () => {
  const { store, url } = await deploy('embedded');
  const queue = store.queue('long');
  const lines = Array.from({ length: 80 }, (_, at) => `${`${at} `.padEnd(9_999, 'word ')}\n`);
  void queue.work(async (_, { output }) => {
    for (const line of lines) await output.write(line);
  });
  await queue.result(await queue.push(null));
  expect(await call(url, 'item-output', { queue: 'long', id: 'b' })).toMatchObject({
    isGone: true,
  });
  const page = await pages.open(`${url}#/queues`);
  await page.getByRole('link', { name: 'long' }).click();
  await page.getByRole('link', { name: /^Completed/ }).click();
  await page.locator('.item-row').click();
  const notice = page.getByText('The output has more text');
  await notice.waitFor();
  expect((await page.textContent('.output'))!.length).toBeLessThan(700_000);
  await page.getByRole('button', { name: 'Show full value' }).click();
  await notice.waitFor({ state: 'detached' });
  expect((await page.textContent('.output')) === lines.join('')).toBe(true);
});
