/** examples/chat in a browser, on three replicas. Each page is a new user. */
import type { Page } from 'playwright-core';
import { afterAll, beforeAll, beforeEach, expect, onTestFailed, test } from 'vitest';
import { browserPages } from '../console/browser.ts';
import { patienceMs, until } from '../processes/waiting.ts';
import { ChatApp } from './chat-app.ts';
import { runMsMax } from './new-project.ts';

const pages = browserPages();
const app = new ChatApp();
beforeAll(() => app.open(), runMsMax);
afterAll(() => app.close());
beforeEach(() => {
  app.order('pause');
  onTestFailed(() => console.log(app.replicas.map(({ log }) => log).join('\n---\n')));
});

const upTo = (length: number) => Array.from({ length }, (_, at) => at + 1).join(' ');
const click = (page: Page, name: string) => page.getByRole('button', { name }).click();

async function shows(page: Page, texts: Record<string, string>): Promise<void> {
  for (const [id, text] of Object.entries(texts))
    await expect.poll(() => page.textContent(`#${id}`), { timeout: patienceMs }).toBe(text);
}

async function ask(prompt: string): Promise<Page> {
  const page = await pages.open(app.url);
  await page.getByLabel('Prompt').fill(prompt);
  await click(page, 'Ask');
  return page;
}

/** The model pauses after ten words, with 200 credits on hold. */
async function halfAnswered(): Promise<Page> {
  const calls = app.count('reached 11');
  const page = await ask('Count to 20');
  await shows(page, { answer: `${upTo(10)} `, credits: '800' });
  await until('the model to pause', () => app.count('reached 11') > calls);
  return page;
}

async function finish(page: Page): Promise<void> {
  app.order('go');
  await shows(page, { status: 'completed', answer: upTo(20), credits: '980' });
}

const another = () => app.running.find((each) => each !== app.producer)!;

test('an answer resumes after a reload and a retry, and is paid once', async () => {
  const page = await halfAnswered();
  app.target = another();
  await page.reload();
  await shows(page, { answer: `${upTo(10)} ` });
  const url = `${app.url}answers/${new URL(page.url()).hash.slice(1)}`;
  const repeat = async () => (await page.request.put(url, { data: 'Count to 20' })).status();
  expect(await repeat()).toBe(202);
  app.order('fail');
  await until('the attempt to fail', () => app.count('overloaded') > 0);
  await finish(page);
  expect(await repeat()).toBe(202);
  await page.reload();
  await shows(page, {
    status: 'completed',
    question: 'Count to 20',
    answer: upTo(20),
    credits: '980',
  });
  expect((await fetch(url)).status, "another user's request").toBe(404);
});

test('Stop works on another replica, and costs the words so far', async () => {
  const page = await halfAnswered();
  const aborts = app.count('model aborted');
  app.target = another();
  await click(page, 'Stop');
  await shows(page, { status: 'cancelled', answer: `${upTo(10)} `, credits: '990' });
  await until('the model to stop', () => app.count('model aborted') > aborts);
});

test('parallel questions cannot overdraw the credits, and wrong ones cost nothing', async () => {
  const page = await pages.open(app.url);
  const put = async (key: unknown, data = 'Count to 20') =>
    (await page.request.put(`${app.url}answers/${key}`, { data })).status();
  expect([await put('empty', ' '), await put('long', 'x'.repeat(20_000))]).toEqual([400, 413]);
  const statuses = await Promise.all([1, 2, 3, 4, 5, 6].map((key) => put(key)));
  expect(statuses.sort()).toEqual([202, 202, 202, 202, 202, 402]);
  await page.getByLabel('Prompt').fill('Count to 20');
  await click(page, 'Ask');
  const error = 'You have too few credits.';
  await shows(page, { error });
  app.order('go');
  await shows(page, { credits: '900', error });
});

test('a double click asks once, also after a link to an answer that is gone', async () => {
  const page = await pages.open(`${app.url}#gone`);
  await page.getByLabel('Prompt').fill('Count to 20');
  await page.getByRole('button', { name: 'Ask' }).dblclick();
  await shows(page, { answer: `${upTo(10)} `, credits: '800' });
  await finish(page);
});

test.each([
  ['Deny', 'denied', 0],
  ['Approve', 'sent', 1],
])('a tool waits through a reload for %s', async (button, outcome, mails) => {
  const page = await ask('Mail ada@example.org');
  await page.getByText('"to":"ada@example.org"').waitFor();
  await page.reload();
  expect(app.count('mailing ada')).toBe(0);
  await page.getByRole('button', { name: 'Ask', disabled: true }).waitFor();
  await click(page, button);
  const answer = `I need your approval. The email was ${outcome}.`;
  await shows(page, { status: 'completed', answer, credits: '992' });
  expect(app.count('mailing ada')).toBe(mails);
  await page.getByRole('button', { name: 'Ask', disabled: false }).waitFor();
});

test('on memoryStore(), a failed answer is free, and a client that leaves frees its stream', () => {
  const output = app.runScript(`
    import { once } from 'node:events';
    import { get } from 'node:http';
    import { setTimeout } from 'node:timers/promises';
    import { serve } from '@hono/node-server';
    import { memoryStore } from 'quorate/store';
    import { chat } from './chat.mjs';
    import { mockModel } from './original-model.mjs';

    AbortSignal.timeout(${patienceMs}).onabort = () => process.exit(1);
    const store = memoryStore();
    const model = mockModel();
    model.doStream = () => Promise.reject(new Error('down'));
    const app = await chat(store, model);
    const headers = { cookie: 'user=ada' };
    await app.request('/answers/a', { method: 'PUT', body: 'hello', headers });

    const server = serve({ fetch: app.fetch, hostname: '127.0.0.1', port: 0 });
    await once(server, 'listening');
    async function readUntil(path, pattern) {
      const [response] = await once(get({ ...server.address(), host: '127.0.0.1', path, headers }), 'response');
      let text = '';
      for await (const part of response) if (pattern.test((text += part))) return console.log('got', pattern);
    }
    await readUntil('/credits', /data: 800/);
    await readUntil('/answers/a', /retry/);
    // A stream's heartbeat is the only timer that outlasts the wait.
    while (process.getActiveResourcesInfo().includes('Timeout')) await setTimeout(10, null, { ref: false });
    while ((await store.queue('answers').get('ada:a')).state !== 'failed') await store.advance(1_000);
    await store.advance(1_000);
    await readUntil('/answers/a', /failed/);
    await readUntil('/credits', /data: 1000/);
    server.close();
    await store.close();`);
  expect(output).toContain('got /failed/\ngot /data: 1000/');
});

test('on memoryStore(), an answer that the provider cuts off fails, and is free', () => {
  const output = app.runScript(`
    import { memoryStore } from 'quorate/store';
    import { chat } from './chat.mjs';
    import { mockModel } from './original-model.mjs';

    const store = memoryStore();
    const model = mockModel({ delayMs: null });
    const { doStream } = model;
    const transform = (part, stream) => void (part.type === 'finish' || stream.enqueue(part));
    model.doStream = async (call) => ({ stream: (await doStream(call)).stream.pipeThrough(new TransformStream({ transform })) });
    const app = await chat(store, model);
    const headers = { cookie: 'user=ada' };
    await app.request('/answers/a', { method: 'PUT', body: 'Count to 3', headers });
    let item;
    while (!['failed', 'completed'].includes(item?.state)) {
      await store.advance(1_000);
      item = await store.queue('answers').get('ada:a');
    }
    await store.advance(1_000);
    for await (const part of (await app.request('/credits', { headers })).body.pipeThrough(new TextDecoderStream()))
      if (part.startsWith('data')) {
        console.log(item.state, item.error, part);
        break;
      }
    await store.close();`);
  expect(output).toMatch(/failed .*answer is cut off.* data: 1000/);
});

test('on memoryStore(), a question and a Stop are flushed, and a purged question is free', () => {
  const output = app.runScript(`
    import { memoryStore } from 'quorate/store';
    import { chat } from './chat.mjs';
    import { mockModel } from './original-model.mjs';

    const store = memoryStore();
    const flush = store.flush.bind(store);
    store.flush = (write) => flush(write).then(() => console.log('flushed'));
    const app = await chat(store, mockModel());
    const request = (method, path, body) => app.request(path, { method, body, headers: { cookie: 'user=ada' } });
    const answers = store.queue('answers');
    await answers.pause();
    for (const key of ['a', 'b']) console.log((await request('PUT', '/answers/' + key, 'hello')).status);
    console.log((await request('DELETE', '/answers/a')).status);
    await answers.purge('waiting');
    await answers.resume();
    await store.advance(1_000);
    for await (const part of (await request('GET', '/credits')).body.pipeThrough(new TextDecoderStream()))
      if (part.startsWith('data')) {
        console.log(part);
        break;
      }
    await store.close();`);
  expect(output).toContain('flushed\n202\nflushed\n202\nflushed\n200\ndata: 1000');
});

test('under simulateStore(), each answer is complete and paid once', () => {
  const output = app.runScript(`
    import { simulateStore } from 'quorate/testing';
    import { chat } from './chat.mjs';
    import { mockModel } from './original-model.mjs';

    const { faults } = await simulateStore({
      instances: 2,
      calls: 1,
      start: async (store, { outside }) => ({ store, routes: await chat(store, outside(mockModel())) }),
      async workload({ app, call }) {
        app.routes.onError((error) => { if (error.code === 'item-exists') return new Response(); throw error; });
        await app.routes.request('/answers/' + call, { method: 'PUT', body: 'Count to 3', headers: { cookie: 'user=ada' } });
        return 'ada:' + call;
      },
      async check({ app, outcomes }) {
        // An unknown attempt may have been accepted, even if its repeat was refused for lack of credits.
        const ids = new Set();
        for (const { state, call } of outcomes)
          if (state === 'confirmed' || (state === 'unknown' && (await app.store.queue('answers').get('ada:' + call)))) ids.add('ada:' + call);
        for (const id of ids) {
          const { chunks } = await app.store.queue('answers').outputSoFar(id);
          if (chunks.map(({ value }) => value.text).join('') !== '1 2 3') return JSON.stringify(chunks);
        }
        const { body } = await app.routes.request('/credits', { headers: { cookie: 'user=ada' } });
        for await (const part of body.pipeThrough(new TextDecoderStream()))
          if (part.startsWith('data')) return part.trim() === 'data: ' + (1000 - 3 * ids.size) || part;
      },
    });
    console.log('passed', Object.keys(faults).length, 'kinds');`);
  expect(output).toContain('passed 6 kinds');
});

test('an answer is right after a rolling deploy', async () => {
  const page = await halfAnswered();
  const { producer } = app;
  const calls = app.count('reached 11');
  // The producer goes last, because each interruption waits for `drainMs`.
  for (const old of [...app.running.filter((each) => each !== producer), producer]) {
    app.target = await app.start();
    expect(await old.end('SIGTERM')).toBe(0);
    expect(old.log).not.toMatch(/event stream|ERR_/);
  }
  await until('a new replica to take over', () => app.count('reached 11') > calls);
  await finish(page);
}, 300_000);

test('an answer is right after kill -9 of its producer, and a 502', async () => {
  const page = await halfAnswered();
  app.target = app.producer;
  await page.reload();
  await shows(page, { answer: `${upTo(10)} ` });
  const { badGateways } = app;
  await app.producer.end('SIGKILL');
  await until('the page to get a 502', () => app.badGateways > badGateways + 3);
  await page.getByText('The connection is lost').waitFor();
  app.target = another();
  await finish(page);
  await page.getByText('The connection is lost').waitFor({ state: 'hidden' });
});
