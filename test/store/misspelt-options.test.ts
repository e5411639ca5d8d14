/** Misspelt options of every door: refused by name, since a program in JavaScript has no compiler. */
import { existsSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it } from 'vitest';
import { connect } from '../../src/client.ts';
import { openGossip } from '../../src/gossip.ts';
import { machine, map, openMember, restoreMember, testCluster } from '../../src/index.ts';
import { simulate } from '../../src/sim.ts';
import { connectStore, json, memoryStore, openStore } from '../../src/store.ts';

const dataDir = join(tmpdir(), 'quorate-misspelt');
const store = memoryStore();
const counters = machine({ state: { n: map<string, number>() }, commands: { none: () => 0 } });
const nothing = (): void => {};
afterAll(() => store.close());

/** Each call with the names that it is given and that are meant; the types are told to look away. */
const calls: readonly (readonly [
  given: string,
  meant: string,
  call: (options: never) => unknown,
])[] = [
  ['peer', 'peers', (o: object) => openStore({ name: 'a', dataDir, ...o })],
  ['historyMS', 'historyMs', (o: object) => openStore({ name: 'a', dataDir, ...o })],
  ['clustertoken', 'clusterToken', (o: object) => openMember({ name: 'a', dataDir, ...o })],
  ['spreadLeaderMs', 'spreadLeadersMs', (settings) => openMember({ name: 'a', dataDir, settings })],
  ['segmentByte', 'segmentBytes', (log) => openMember({ name: 'a', dataDir, settings: { log } })],
  ['tickMS', 'tickMs', (options) => testCluster({ options })],
  ['member', 'members', testCluster],
  [
    'clustertoken',
    'clusterToken',
    (o: object) => restoreMember({ from: [], name: 'a', dataDir, ...o } as never),
  ],
  ['endpoint', 'endpoints', connectStore],
  ['endpoint', 'endpoints', connect],
  ['sessionTtl', 'sessionTtlMs', memoryStore],
  ['retryjoin', 'retryJoin', openGossip],
  ['probeIntervalMS', 'probeIntervalMs', (settings) => openGossip({ settings })],
  ['sedes', 'seeds', (o: object) => simulate(counters, { workload: async () => {}, ...o })],
  ['entriesmax', 'entriesMax', map],
  ['timeout', 'timeoutMs', (o) => store.get('a', o)],
  ['ttl', 'ttlMs', (o) => store.put('a', 'b', o)],
  ['prefx', 'prefix', (o) => store.entries(o).next()],
  ['afer', 'after', (o) => store.watch(o)],
  ['waitms', 'waitMs', (o) => store.lock('a', nothing, o)],
  ['signl', 'signal', (o) => store.lead('a', nothing, o)],
  ['keep', 'keepMs', (o) => store.once('a', nothing, o)],
  ['initail', 'initial', (o) => store.setting('a', json(), o)],
  ['point', 'points', (o: object) => store.limit('a', { perMs: 1, ...o } as never)],
  ['attempt', 'attempts', (o) => store.queue('a', json(), o)],
  ['delay', 'delayMs', (o) => store.queue('a').push('b', o)],
  ['timezone', 'timeZone', (o) => store.schedule('a', '* * * * *', nothing, o)],
];

it.each(calls)('%s means %s', async (given, meant, call) => {
  const refusal = { code: 'invalid-config', message: expect.stringContaining(`mean \`${meant}\``) };
  const misspelt = { [given]: {} } as never;
  await expect((async () => call(misspelt))()).rejects.toMatchObject(refusal);
  expect(existsSync(dataDir)).toBe(false);
});
