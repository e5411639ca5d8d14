/**
 * Invalid arguments from untyped callers to a member, its groups, their clients, a gossip agent and
 * a server are rejected at the call with an error code, and harm nothing that is running.
 */

import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { connect } from '../../src/client.ts';
import { consoleListener } from '../../src/console.ts';
import { type Gossip, openGossip } from '../../src/gossip.ts';
import {
  backupFile,
  exportBackup,
  type Group,
  type Member,
  machine,
  map,
  openMember,
  restoreMember,
  type TypedGroup,
} from '../../src/index.ts';
import {
  type TemporaryDirectory,
  temporaryDirectory,
} from '../../src/platform/files/temporary-directory.ts';
import { openServer, readServerSettings, type ServerSettings } from '../../src/server.ts';
import { simulate } from '../../src/sim.ts';
import { connectStore, memoryStore } from '../../src/store.ts';
import { captureWarnings } from './warnings.ts';

const counters = machine({
  state: { n: map<string, number>() },
  commands: { inc: ({ n }) => void n.set('a', (n.get('a') ?? 0) + 1) },
  queries: { get: ({ n }) => n.get('a') ?? 0 },
});
const bytes = Uint8Array.of(1);
let temporary: TemporaryDirectory;
let directory: string;
let member: Member;
let group: TypedGroup<typeof counters>;
let raw: Group;
let client: ReturnType<typeof connect>;
let gossip: Gossip;
let settings: ServerSettings;
const store = memoryStore();

beforeAll(async () => {
  temporary = await temporaryDirectory();
  directory = temporary.path;
  member = await openMember({ name: 'a', dataDir: join(directory, 'a') });
  group = await member.group('counters', counters);
  raw = await member.group('raw', {
    apply: () => ({ ok: true, value: 1 }) as const,
    snapshot: () => [][Symbol.iterator](),
    restore: () => ({ chunk: () => {}, finish: () => {} }),
  });
  client = connect({ endpoints: [`127.0.0.1:${member.address.port}`] });
  gossip = await openGossip({ name: 'a', bind: '127.0.0.1:0' });
  settings = await readServerSettings(['--name', 'b', '--data-dir', join(directory, 'b')]);
});

afterAll(async () => {
  await Promise.all([member.close(), client.close(), gossip.close(), store.close()]);
  await temporary.remove();
});

/** Each call with its expected error text. `never` bypasses the type checker. */
const calls: readonly (readonly [
  refusal: string,
  call: (wrong: never) => unknown,
  given: unknown,
])[] = [
  ['an AbortSignal', (o) => group.commands.inc(undefined, o), { signal: 5 }],
  ["a session's client is", (o) => group.commands.inc(undefined, o), { session: {} }],
  ['a command is undefined', (command) => raw.propose(command), undefined],
  ['a command is undefined', (command) => group.propose(command), undefined],
  ["a group's machine is undefined", (none) => member.group('none', none), undefined],
  ['the listener is undefined', (listener) => member.onMembership(listener), undefined],
  ['the listener is undefined', (listener) => member.onRaft(listener), undefined],
  [
    'tickMs is -1',
    (o: object) => openMember({ name: 'c', dataDir: directory, ...o }),
    { tickMs: -1 },
  ],
  [
    'the backup is "a"',
    (o: object) => restoreMember({ name: 'c', dataDir: join(directory, 'c'), ...o } as never),
    { from: 'a' },
  ],
  ['the backup is undefined', (source) => exportBackup(source).next(), undefined],
  ['the path is undefined', backupFile, undefined],
  ['a command is "a"', (command) => client.group('raw').propose(command), 'a'],
  ['at least one endpoint is required', connect, {}],
  ['filter.tags is an object', (filter) => gossip.query('a', '', { filter }), { tags: { a: 'b' } }],
  ['a non-string payload is 5', (payload) => gossip.event('a', payload), 5],
  ['addresses is "a"', (addresses) => gossip.join(addresses), 'a'],
  ['retryJoin needs `addresses`', (retryJoin) => openGossip({ retryJoin }), {}],
  ['mean `timeoutMs`', (o) => store.jobs(o), { timeout: 5 }],
  ['mean `timeoutMs`', (o) => store.counter('a').add(1, o), { timeout: 5 }],
  ['not undefined', connectStore, undefined],
  ['member is an object', (o) => consoleListener(o), { member: {} }],
  [
    '`listenClient` is missing',
    (s: object) => openServer({ ...settings, listenClient: undefined, ...s } as never),
    {},
  ],
  ['`dataDir` is missing', openServer, {}],
  [
    'an endpoint as returned by `readServerSettings`',
    (s: object) => openServer({ ...settings, ...s }),
    { listenPeer: ['http://127.0.0.1:0'] },
  ],
  ['workload is undefined', (o) => simulate(counters, o), {}],
  [
    'a fault kind is "crsh"',
    (o) => simulate(counters, o),
    { workload: () => {}, faults: ['crsh'] },
  ],
  ['one of linearizable, local', (o) => group.queries.get(undefined, o), { consistency: 'locl' }],
  ['mean `spreadLeadersMs`', openOther, { settings: { spreadLeaderMs: 1 } }],
  ['mean `segmentBytes`', openOther, { settings: { log: { segmentByte: 1 } } }],
  ['invalid address ""', openOther, { join: [''] }],
  ['service is "billing"', openOther, { service: 'billing' }],
  ['slowRequestMs is NaN', openOther, { slowRequestMs: Number.NaN }],
  ['options must be an object', (index) => group.queries.get(undefined, index), 0],
  ['mean `entriesMax`', map, { entriesmax: 1 }],
  ['commands.debug is false', machine, { state: {}, commands: { debug: false }, migrate: null }],
];

async function openOther(options: object): Promise<void> {
  await (await openMember({ name: 'd', dataDir: join(directory, 'd'), ...options })).close();
}

it.each(calls)(
  'a call with an invalid argument (case %#) fails with invalid-config and the message: %s',
  async (refusal, call, given) => {
    const error = { code: 'invalid-config', message: expect.stringContaining(refusal) };
    await expect((async () => call(given as never))()).rejects.toMatchObject(error);
  },
);

it('accepts numeric options given as strings, and logs no warning for valid options', async () => {
  const warnings = captureWarnings();
  expect(map(Object.freeze({ entriesMax: '100' }) as never).entriesMax).toBe(100);
  await group.queries.get(undefined, { consistency: 'linearizable', timeoutMs: '9000' as never });
  expect(await raw.propose(bytes, { idempotencyKey: 17 as never })).toBe(1);
  for await (const chunk of member.backup({ groups: ['counters'], at: 1 }))
    expect(chunk).toBeDefined();
  expect(warnings).toEqual([]);
});

it('accepts options that a condition has left out, and a query as the callback of map()', async () => {
  await openOther({ settings: null, tls: false, join: false });
  const get = group.queries.get as () => Promise<number>;
  expect(await Promise.all(['a', 'b'].map(get))).toEqual([0, 0]);
});

it('a member and a gossip agent still work after they have received calls with invalid arguments', async () => {
  await group.commands.inc(undefined, { signal: null } as never);
  expect(await group.queries.get()).toBe(1);
  expect(gossip.members.size).toBe(1);
});
