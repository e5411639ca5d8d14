/** The console mounted in an application's own server, with the application's authorization. */
import http from 'node:http';
import type { AddressInfo } from 'node:net';
import express from 'express';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import type {
  MachinePart,
  MachineState,
  Paged,
  Session,
  StoredMachine,
} from '../../src/console/protocol.ts';
import { consoleListener, type Rights } from '../../src/console.ts';
import { machine, map, type TestCluster, testCluster } from '../../src/index.ts';
import { temporaryDirectory } from '../../src/platform/files/temporary-directory.ts';
import { memoryStore, openStore, type Store } from '../../src/store.ts';

let directory: Awaited<ReturnType<typeof temporaryDirectory>>;
let store: Store;
beforeAll(async () => {
  directory = await temporaryDirectory();
  store = await openStore({ name: 'a', dataDir: directory.path, listen: '127.0.0.1:0' });
});
afterAll(async () => {
  await store?.close();
  await directory?.remove();
});

interface Served {
  readonly url: string;
  ask(path: string, fields?: object): Promise<Response>;
  close(): void;
}

async function serve(listener: http.RequestListener): Promise<Served> {
  const server = http.createServer(listener);
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  return {
    url,
    ask: (path, fields) => {
      const headers = { 'content-type': 'application/json' };
      const init = { method: 'POST', headers, body: JSON.stringify(fields) };
      return fetch(url + path, fields === undefined ? {} : init);
    },
    close: () => {
      server.close();
      server.closeAllConnections();
    },
  };
}

const rightsOf = (request: http.IncomingMessage): Rights =>
  String(request.headers.cookie ?? 'none') as Rights;

test('denies access by default, and grants only the rights that the application allows', async () => {
  const closed = await serve(consoleListener({ store }));
  expect((await closed.ask('/')).status).toBe(403);
  expect((await closed.ask('/api/session', {})).status).toBe(403);
  closed.close();

  const listener = consoleListener({ store, authorize: rightsOf });
  const served = await serve(listener);
  const as = async (rights: Rights, name: string, fields: object): Promise<number> => {
    const headers = { 'content-type': 'application/json', cookie: rights };
    const init = { method: 'POST', headers, body: JSON.stringify(fields) };
    return (await fetch(`${served.url}/api/${name}`, init)).status;
  };
  const put = { key: btoa('k'), value: btoa('v'), modRevision: 0 };
  expect(await as('none', 'put', put)).toBe(403);
  expect(await as('read', 'put', put)).toBe(403);
  expect(await as('read', 'tree', { prefix: '', separator: '' })).toBe(200);
  expect(await store.get('k')).toBeUndefined();
  expect(await as('write', 'put', put)).toBe(200);
  expect(await store.get('k')).toBe('v');
  served.close();
  listener.close();
});

test('can be mounted in Express before or after a body parser', async () => {
  const listener = consoleListener({ store, authorize: () => 'read' });
  const application = express();
  application.use('/early', listener);
  application.use(express.json());
  application.use('/late', listener);
  const served = await serve(application);
  for (const path of ['/early', '/late']) {
    const page = await served.ask(path);
    expect(page.url).toBe(`${served.url}${path}/`);
    expect(await page.text()).toContain('<div id="app">');
    const session = (await served.ask(`${path}/api/session`, {})).json();
    expect(await session).toMatchObject({ member: 'a', hasStore: true, rights: 'read' });
    // The simulation page is one file, with a content security policy for its scripts.
    const laboratory = await served.ask(`${path}/lab`);
    expect(await laboratory.text()).toContain('<title>Quorate laboratory</title>');
    const policy = laboratory.headers.get('content-security-policy');
    expect(policy).toMatch(/^default-src 'none'; script-src 'sha256-[^']+'; style-src 'sha256-/);
    expect(policy).toMatch(/; frame-ancestors 'none'$/);
  }
  served.close();
  listener.close();
});

test("after close(), an open page does not keep the application's server open", async () => {
  const listener = consoleListener({ store, authorize: () => 'read' });
  const served = await serve(listener);
  onTestFinished(served.close);
  const connectionOf = async (name: string) =>
    (await served.ask(`/api/${name}`, {})).headers.get('connection');
  expect(await connectionOf('live')).toBe('keep-alive');
  listener.close();
  for (const name of ['session', 'live', 'key']) expect(await connectionOf(name)).toBe('close');
});

test('shows and edits the keys of a store without a member, within the granted rights', async () => {
  const memory = memoryStore();
  let rights: Rights = 'read';
  const listener = consoleListener({ store: memory, authorize: () => rights });
  const served = await serve(listener);
  const call = async (name: string, fields = {}) =>
    (await served.ask(`/api/${name}`, fields)).json();
  expect(await call('session')).toMatchObject({ hasMember: false, hasStore: true, rights });
  const put = { key: btoa('k'), value: btoa('first'), modRevision: 0 };
  expect(await call('put', put)).toMatchObject({ code: 'access-denied' });
  expect(await call('add-member')).toMatchObject({ code: 'unknown-command' });

  rights = 'write';
  expect(await call('put', put)).toMatchObject({ done: true });
  expect(await call('put', put)).toMatchObject({ done: false });
  await memory.put('k', 'second');
  expect(await call('history', { key: btoa('k') })).toMatchObject({
    changes: [{ value: btoa('second') }, { value: btoa('first') }],
  });
  served.close();
  listener.close();
  await memory.close();
});

test('consoleListener() throws if it is given neither a store nor a member', () => {
  expect(() => consoleListener({})).toThrow('needs a store or a member');
});

test("the console shows a typed state machine's state, page by page, and the changes that its commands made", async () => {
  const cluster: TestCluster = await testCluster({ members: 1 });
  const stock = machine({
    state: { left: map<string, number>(), note: 'open' },
    commands: {
      fill: (state, { name, count }: { name: string; count: number }) => {
        state.left.set(name, count);
      },
    },
  });
  const [group] = await cluster.group('stock', stock);
  const fill = (i: number): Promise<unknown> =>
    group!.commands.fill({ name: `t${String(i).padStart(3, '0')}`, count: i });
  await Promise.all(Array.from({ length: 249 }, (_, i) => fill(i)));
  await fill(249);
  const listener = consoleListener({ member: cluster.members[0]!, authorize: () => 'read' });
  const served = await serve(listener);
  const ask = async (name: string, fields: object) =>
    (await served.ask(`/api/${name}`, fields)).json();
  expect((await ask('session', {})) as Session).toMatchObject({
    hasMachines: true,
    hasStore: false,
  });
  const [state] = (await ask('machines', {})) as MachineState[];
  expect(state).toMatchObject({
    group: 'stock',
    parts: [
      { name: 'left', kind: 'map', size: 250 },
      { name: 'note', kind: 'plain' },
    ],
  });
  expect(state!.commands[0]).toMatchObject({
    command: 'fill',
    changes: [{ part: 'left', key: '"t249"', value: '249', removed: false }],
  });
  const first = (await ask('machine-part', { group: 'stock', part: 'left' })) as MachinePart;
  expect(first.entries).toHaveLength(200);
  const from = first.next;
  const rest = (await ask('machine-part', { group: 'stock', part: 'left', from })) as MachinePart;
  expect(rest.entries).toHaveLength(50);
  expect(rest.entries.at(-1)).toEqual({ key: '"t249"', value: '249' });
  const found = await ask('machine-part', { group: 'stock', part: 'left', key: 't007 ' });
  expect(found).toEqual({ entries: [{ key: '"t007"', value: '7' }] });
  const note = await ask('machine-part', { group: 'stock', part: 'note' });
  expect(note).toEqual({ entries: [{ value: '"open"' }] });
  served.close();
  listener.close();
  await cluster.close();
});

test("lists the store's machines, and pages through their decoded entries", async () => {
  const definition = machine({
    state: { 'a/b': map<number, Date>(), note: '<b>open</b>' },
    commands: {
      fill(state, count: number) {
        for (let at = 0; at < count; at++) state['a/b'].set(at, new Date(at));
      },
    },
  });
  for (const name of ['stock', 'stock/2']) {
    const opened = await store.machine(name, definition);
    await opened.commands.fill(name === 'stock' ? 250 : 0);
    await opened.close();
  }
  const served = await serve(consoleListener({ store, authorize: () => 'read' }));
  onTestFinished(served.close);
  const ask = async (name: string, fields: object) =>
    (await served.ask(`/api/${name}`, fields)).json();
  const listed = ((await ask('store-machines', {})) as Paged<StoredMachine>).items;
  expect(listed.map(({ name }) => name).sort()).toEqual(['stock', 'stock/2']);
  const stock = listed.find(({ name }) => name === 'stock')!;
  expect(stock).toMatchObject({
    entries: 251,
    fields: [
      { name: 'a/b', kind: 'map', size: 250 },
      { name: 'note', kind: 'cell' },
    ],
  });
  expect(stock.bytes).toBeGreaterThan(250 * 20);

  const read = (part: string, from?: string) =>
    ask('store-machine-part', { machine: 'stock', part, from }) as Promise<MachinePart>;
  expect((await read('note')).entries).toEqual([{ key: '0', value: '"<b>open</b>"' }]);
  const lookUp = async (key: string) =>
    ((await ask('store-machine-part', { machine: 'stock', part: 'a/b', key })) as MachinePart)
      .entries;
  expect(await lookUp('249')).toMatchObject([{ key: '249' }]);
  for (const key of ['250', '"249"', '{', '[{}]']) expect(await lookUp(key)).toEqual([]);
  const keys: unknown[] = [];
  for (let page = await read('a/b'); ; page = await read('a/b', page.next)) {
    keys.push(...page.entries.map(({ key }) => Number(key)));
    if (page.next === undefined) break;
  }
  expect(keys).toEqual(Array.from({ length: 250 }, (_, at) => at));
});
