/** `eventStream()`, through Node's response and as a `Response`. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import { createRequire } from 'node:module';
import type { AddressInfo } from 'node:net';
import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { bytes, eventStream, json, machine, memoryStore, type Output } from '../../../src/store.ts';
import { until } from '../../processes/waiting.ts';

type Open = () => AsyncIterable<unknown>;
type Get = (open: Open, init?: RequestInit) => Promise<Response>;

const compression = createRequire(import.meta.url)('compression')({ threshold: 0 });
let sending: Promise<void> | undefined;

const throughNode: Get = async (open, init) => {
  const server = createServer((request, response) =>
    compression(request, response, () => {
      sending = eventStream(open(), request, response);
    }),
  ).listen(0, '127.0.0.1');
  onTestFinished(() => server.close().closeAllConnections());
  await once(server, 'listening');
  return fetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}`, init);
};
const asResponse: Get = (open, init) => eventStream(open(), new Request('http://app/', init));

/** Parses the stream as a browser does. */
async function* eventsOf(response: Response) {
  let text = '';
  for await (const part of response.body!.pipeThrough(new TextDecoderStream())) {
    const blocks = (text + part).replaceAll(/\r\n?/g, '\n').split('\n\n');
    text = blocks.pop()!;
    for (const block of blocks) {
      const fields = Object.fromEntries(block.split('\n').map((line) => line.split(/: (.*)/s)));
      if (block === ':') yield { isHeartbeat: true };
      else if (fields.data)
        yield { id: fields.id, name: fields.event, ...Object(JSON.parse(fields.data)) };
    }
  }
}

async function rig() {
  const error = vi.fn();
  const logger = { debug() {}, info() {}, warn() {}, error, child: () => logger };
  const store = memoryStore({ logger });
  onTestFinished(() => store.close());
  const queue = store.queue('q', json(), { output: json<string>() });
  const [started, finished] = [Promise.withResolvers<Output<string>>(), Promise.withResolvers()];
  onTestFinished(() => finished.resolve(undefined));
  void queue.work((_, run) => {
    started.resolve(run.output);
    return finished.promise;
  });
  const id = await queue.push(null);
  const finish = () => finished.resolve(undefined);
  return {
    store,
    error,
    queue,
    id,
    finish,
    output: await started.promise,
    open: () => queue.output(id),
  };
}

const resuming = (id: string) => ({ headers: { 'last-event-id': id } });
afterEach(() => void vi.useRealTimers());

describe.each([
  ["Node's response, behind compression()", throughNode],
  ['a Response', asResponse],
])('%s', (_, get) => {
  it('takes a request with a header named like a method of Headers', async () => {
    const t = await rig();
    const response = await get(t.open, { headers: { get: 'x' } });
    expect(response.status).toBe(200);
    await response.body!.cancel();
  });

  it('sends chunks at once, resumes after the last id, and gives 204 after the end', async () => {
    const t = await rig();
    const response = await get(t.open);
    expect(response.headers.get('x-accel-buffering')).toBe('no');
    const events = eventsOf(response);
    const forged = 'a\r\n\r\nid: 9\nevent: error\rdata: {}\n\n\ud83d';
    await t.output.write(forged);
    const first = (await events.next()).value;
    expect(first).toMatchObject({
      id: first.cursor,
      name: undefined,
      type: 'chunk',
      value: forged,
    });
    await events.return();
    await t.output.write('b');
    t.finish();
    // The header is newer than a cursor in the URL.
    const open = () => t.queue.output(t.id, { after: '' });
    const rest = await Array.fromAsync(eventsOf(await get(open, resuming(first.id))));
    expect(rest).toMatchObject([{ value: 'b' }, { type: 'end', state: 'completed' }]);
    expect((await get(t.open, resuming(rest[1].id))).status).toBe(204);
    expect((await get(() => t.queue.output(t.id, { after: rest[1].id }))).status).toBe(204);
    expect(t.error).not.toHaveBeenCalled();
  });

  it('rejects an unknown id and a wrong cursor, and answers HEAD', async () => {
    const t = await rig();
    expect((await get(() => t.queue.output('none'))).status).toBe(404);
    expect((await get(t.open, resuming('?'))).status).toBe(400);
    const head = await get(t.open, { method: 'HEAD' });
    expect([head.status, await head.text()]).toEqual([200, '']);
  });

  it('follows a live query, stops it for a client that leaves, and reports its failure', async () => {
    const t = await rig();
    const view = vi.fn(({ n }) => (n < 3 ? { n } : new Set()));
    const definition = { state: { n: 0 }, commands: { add: (state: { n: number }) => ++state.n } };
    const { live, commands } = await t.store.machine(
      'm',
      machine({ ...definition, queries: { view } }),
    );
    const events = eventsOf(await get(() => live.view(), resuming('ignored')));
    expect((await events.next()).value).toMatchObject({ id: undefined, n: 0 });
    await commands.add();
    expect((await events.next()).value).toMatchObject({ n: 1 });
    await events.return();
    await sending;
    await until('the query to stop', async () => {
      view.mockClear();
      await t.store.advance(10_000);
      return view.mock.calls.length === 0;
    });
    await Promise.all([commands.add(), commands.add()]);
    const failed = await Array.fromAsync(eventsOf(await get(() => live.view())));
    expect(failed).toEqual([{ name: 'error', code: 'unsupported-value' }]);
    expect(t.error).toHaveBeenCalledOnce();
  });

  it('sends heartbeats, and ends when the shutdown begins', async () => {
    const t = await rig();
    vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] });
    const events = eventsOf(await get(t.open));
    const beat = events.next();
    await until('a heartbeat', async () => {
      await vi.advanceTimersByTimeAsync(5_000);
      return (await Promise.race([beat, undefined])) !== undefined;
    });
    expect((await beat).value).toEqual({ isHeartbeat: true });
    t.store.core.phase.advance('unready');
    expect((await Array.fromAsync(events)).filter(({ type }) => type)).toEqual([]);
    // Any other status would end the browser's retries.
    const late = await get(t.open);
    expect([late.status, await late.text()]).toEqual([200, 'retry: 500\n\n']);
  });

  it('gives 200 during an outage, and goes on afterwards', async () => {
    const t = await rig();
    t.finish();
    const { executor } = t.store.core;
    const [run, mended] = [executor.run.bind(executor), Promise.withResolvers<void>()];
    const spy = vi.spyOn(executor, 'run');
    spy.mockImplementation((...args) => mended.promise.then(() => run(...args)));
    const timers = vi.spyOn(globalThis, 'setTimeout');
    onTestFinished(() => timers.mockRestore());
    const response = get(t.open);
    const timer = () => timers.mock.calls.find(([, ms, value]) => ms === 5_000 && value === true);
    await until('the wait to begin', () => timer() !== undefined);
    Object(timer())[0](true);
    const events = eventsOf(await response);
    mended.resolve();
    expect(await Array.fromAsync(events)).toMatchObject([{ type: 'end' }]);
  });
});

it('reads no further than a client does, and cuts one that is behind at a shutdown', async () => {
  const t = await rig();
  for (const word of ['a', 'b']) await t.output.write(word);
  const listeners: Record<string, () => void> = {};
  const response = {
    writeHead() {},
    write: vi.fn(() => false),
    end: vi.fn(),
    destroy: vi.fn(),
    on: (event: string, listener: () => void) => Object.assign(listeners, { [event]: listener }),
  };
  const sent = eventStream(t.open(), { headers: {} }, response);
  for (const count of [1, 2]) {
    await t.store.advance(1_000);
    expect(response.write).toHaveBeenCalledTimes(count);
    listeners.drain!();
  }
  await t.store.advance(1_000);
  t.store.core.phase.advance('unready');
  await sent;
  expect([response.destroy.mock.calls.length, response.end.mock.calls.length]).toEqual([1, 0]);
});

it('names a wrong argument', async () => {
  const t = await rig();
  const request = new Request('http://app/');
  await expect(eventStream(t.store.topic('t').subscribe(), request)).rejects.toThrow(
    'a live query',
  );
  await expect(eventStream(t.open(), Object(undefined))).rejects.toThrow('`headers`');
  await expect(eventStream(t.open(), request, Object(undefined))).rejects.toThrow("Node's");
});

it('sends a chunk of bytes in base64', async () => {
  const { store } = await rig();
  const queue = store.queue('raw', json(), { output: bytes });
  void queue.work((_, { output }) => output.write(Uint8Array.of(0, 255, 10)));
  const id = await queue.push(null);
  const events = await Array.fromAsync(eventsOf(await asResponse(() => queue.output(id))));
  expect(events).toMatchObject([{ value: 'AP8K', encoding: 'base64' }, { state: 'completed' }]);
});
