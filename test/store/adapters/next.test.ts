/** The parts of `quorate/next` that need no Next.js. test/package/next-handlers.ci.test.ts has the others. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { setTimeout as delay } from 'node:timers/promises';
import { expect, onTestFinished, test, vi } from 'vitest';
import { nextModules } from '../../../src/adapters/next/next-modules.ts';
import { NextRequests } from '../../../src/adapters/next/next-requests.ts';
import { idOf, merged, parse, slotOf, wholeSlot } from '../../../src/adapters/next/revalidation.ts';
import { exactTagsMax, TagTimes } from '../../../src/adapters/next/tag-times.ts';
import type { KeyValue } from '../../../src/mvcc/request.ts';
import { cacheHandler, withQuorate } from '../../../src/next.ts';
import { ForeignServer } from '../../../src/platform/http/foreign-server.ts';
import { NodeClock } from '../../../src/platform/node-clock.ts';
import { keyBytes } from '../../../src/store/backends/key-layout.ts';
import { memoryStore } from '../../../src/store.ts';
import { rejects } from '../support/rig.ts';

const module = 'file:///app/store.mjs';

test("withQuorate() sets every handler, and keeps the application's options", () => {
  const given = {
    output: 'standalone',
    cacheHandlers: { own: '/own.js' },
    serverExternalPackages: ['pg'],
    outputFileTracingIncludes: { '/**': ['./fonts/*'], '/a': ['./a'] },
  };
  expect(withQuorate(given, module)).toEqual({
    output: 'standalone',
    cacheHandler: module,
    cacheHandlers: { own: '/own.js', default: module, remote: module },
    serverExternalPackages: ['pg', 'quorate'],
    outputFileTracingIncludes: {
      '/**': ['./fonts/*', ...[0, 1].map(() => expect.any(String))],
      '/a': ['./a'],
    },
  });
});

test.each([
  ['an object', () => withQuorate(() => ({}), module)],
  ['an object', () => withQuorate(Promise.resolve({}), module)],
  ['import.meta.resolve', () => withQuorate({}, './store.mjs')],
  ['left out', () => withQuorate({ cacheHandler: '/other.js' }, module)],
  ['left out', () => withQuorate({ cacheHandlers: { remote: '/other.js' } }, module)],
  ['a function', () => cacheHandler({} as never)],
  ['readLease', () => cacheHandler(memoryStore, { readLease: true } as never)],
  ['install it', () => cacheHandler(memoryStore)],
])('a wrong setup throws, and says "%s"', async (advice, call) => {
  await rejects(call, 'invalid-config', advice);
});

const cache = { get() {}, set() {} };
const intact = {
  'package.json': { version: '16.5.3' },
  'file-system-cache.js': { default: { prototype: cache } },
  'default.js': { createDefaultCacheHandler: () => cache },
  'tags-manifest.external.js': { tagsManifest: new Map() },
};

test.each([
  ['16.4.9', { 'package.json': { version: '16.4.9' } }],
  ['file-system-cache', { 'file-system-cache.js': undefined }],
  ['createDefaultCacheHandler', { 'default.js': { createDefaultCacheHandler: () => ({}) } }],
  ['tagsManifest', { 'tags-manifest.external.js': { tagsManifest: {} } }],
])('a Next.js with another %s is rejected at startup', async (name, changed) => {
  const from = (files: Record<string, unknown>) => (path: string) => files[path.split('/').at(-1)!];
  nextModules(from(intact));
  await rejects(() => nextModules(from({ ...intact, ...changed })), 'invalid-config', name);
});

test('a tag that leaves the table still expires what is older, and only that', () => {
  let nowMs = 10;
  const times = new TagTimes(() => nowMs);
  const note = (id: number, deadlineMs: number) => times.note({ slot: slotOf(id), id, deadlineMs });
  times.endListing();
  note(idOf('old'), Number.POSITIVE_INFINITY);
  expect(times.judge(['old'], 5).is).toBe('stale');
  nowMs = 20;
  for (let id = 0; id < exactTagsMax; id++) note(id, 0);
  expect([5, 15].map((beganMs) => times.judge(['old'], beganMs).is)).toEqual(['expired', 'fresh']);
});

test('unsent revalidations of a tag keep the earlier deadline', () => {
  const [early, late] = [5, 9].map((deadlineMs) => ({ slot: 1, id: 1, deadlineMs }));
  expect([merged(early, late!), merged(late, early!)]).toEqual([early, early]);
});

test.each(['', 'text', '7', '8 0', '7 soon'])('the stored value %j expires its slot', (text) => {
  const stored = { key: keyBytes('quorate/next/7'), value: keyBytes(text) } as KeyValue;
  expect(parse(stored)).toEqual(wholeSlot(7));
});

async function followedServer() {
  const server = createServer().listen(0, '127.0.0.1');
  onTestFinished(() => void server.close().closeAllConnections());
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  const store = memoryStore();
  const requests = new NextRequests(new ForeignServer(new NodeClock(), port), store.core.logger);
  requests.finishInDrainOf(store.core);
  const reply = fetch(`http://127.0.0.1:${port}`);
  const [, response] = await once(server, 'request');
  return { server, store, requests, reply, response };
}

test("the store's drain stops Next's server, and waits for its requests and after()", async () => {
  const { server, store, requests, reply, response } = await followedServer();
  const closed = store.close({ drainMs: 60_000 });
  await vi.waitFor(() => expect(server.listening).toBe(false));
  await store.put('in the request', 'works');
  const after = Promise.withResolvers<void>();
  requests.waitUntil(after.promise);
  response.end('done');
  expect(await (await reply).text()).toBe('done');
  await delay(100);
  await store.put('in after()', 'works');
  expect(store.core.phase.current).toBe('draining');
  after.resolve();
  await closed;
});

test("closing the store without a drain leaves Next's server alone", async () => {
  const { server, store, reply, response } = await followedServer();
  await store.close();
  expect(server.listening).toBe(true);
  response.end();
  await reply;
});
