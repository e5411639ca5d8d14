/** The stores that each release left with unfinished work open whole, and their work then finishes. */
import { readFileSync, rmSync } from 'node:fs';
import path from 'node:path';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { backupFile, restoreMember } from '../../../src/index.ts';
import { KvMachine } from '../../../src/kv/machine.ts';
import { silentLogger as logger } from '../../../src/ports/logger.ts';
import * as library from '../../../src/store.ts';
import { freePorts } from '../../processes/ports.ts';
import { patienceMs, until } from '../../processes/waiting.ts';
import { all } from '../../store/support/virtual-cluster.ts';
import { type Fixture, fixtures, readdress } from '../fixtures.ts';
import { digestOf } from '../state-digest.ts';
import { access } from '../write-cluster.mjs';
import { budget, readResults, runsOf, tallyOf, work } from './work.mjs';
import { names, storesOf } from './write.mjs';

type Store = library.Store;

async function open(folder: string, name: string, more: object = {}): Promise<Store> {
  const dataDir = path.join(folder, name);
  const store = await library.openStore({
    name,
    dataDir,
    logger,
    thread: false,
    timeoutMs: patienceMs,
    ...more,
  });
  onTestFinished(() => store.close());
  return store;
}

/** Unpacks a store, and sets the date to an hour after it stopped, because copies of events expire. */
function unpackStore({ unpacked }: Fixture, name: string): string {
  const folder = path.join(unpacked('stores'), name);
  const { now } = Date;
  const offsetMs = Number(readFileSync(path.join(folder, 'time'), 'utf8')) + 3_600_000 - now();
  Date.now = () => now() + offsetMs;
  onTestFinished(() => void Object.assign(Date, { now }));
  return folder;
}

/** Returns a function that opens one of the folder's members, at a new address. */
async function membersIn(folder: string, kind: string) {
  if (kind === 'members') {
    const peers = (await freePorts(3)).map((port, at) => ({
      name: names[at],
      address: `127.0.0.1:${port}`,
    }));
    return (name: string) => open(folder, name, { peers, tickMs: 20 });
  }
  await readdress(folder);
  const cluster = { bucket: path.join(folder, 'bucket'), leaveTimeoutMs: 1_000 };
  return (name: string) => open(folder, name, { ...access, cluster: { ...cluster, host: name } });
}

/** Returns a function that counts the replicas which have had the state that the release left. */
function watchReplay(folder: string): () => number {
  const digest = readFileSync(path.join(folder, 'digest'), 'utf8');
  const reached = new Set<KvMachine>();
  const { apply } = KvMachine.prototype;
  const spy = vi.spyOn(KvMachine.prototype, 'apply').mockImplementation(function (
    this: KvMachine,
    ...args
  ) {
    if (digest.startsWith(`${this.hash()} `) && digestOf(this) === digest) reached.add(this);
    return apply.apply(this, args);
  });
  onTestFinished(() => spy.mockRestore());
  return () => reached.size;
}

const done = async (store: Store) =>
  (await all(store.entries({ prefix: 'done/' }))).map(({ value }) => value).sort();
const copies = (store: Store) => all(store.entries({ prefix: 'quorate/unhandled/flow/' }));

/** Expects what `begin()` stored. */
async function expectWhole(store: Store, release: number): Promise<void> {
  expect(await store.get('greeting')).toBe('hello');
  expect(await store.counter('n').add()).toBe(8);
  expect(await store.once('o', () => 'second')).toBe('first');
  expect((await store.limit('calls', budget)).remaining).toBe(budget.points - 2);
  const token = await store.lock('l', ({ fencingToken }) => fencingToken);
  expect(token).toBeGreaterThan(Number(await store.get('token')));
  expect(await done(store)).toEqual([
    ...(release >= 4 ? ['completed early'] : []),
    'completed job',
  ]);
  expect(await store.queue('jobs').size()).toBe(3);
  if (release >= 3)
    expect((await store.topic('news').subscribe({ after: 0 }).next()).value).toMatchObject({
      value: 'first',
    });
  if (release >= 7)
    expect(await (await store.machine('tally', tallyOf(library))).commands.add(1)).toBe(4);
  if (release >= 8) {
    const { schedules } = store.queue('digests');
    expect(await all(schedules.list())).toMatchObject([{ id: 'ada' }]);
  }
  if (release >= 9) {
    const [speech, flow] = [store.queue('speech'), store.workflow('results')];
    expect(JSON.stringify(await speech.outputSoFar('spoken'))).toContain('hello');
    expect(await store.get('expiring')).toBe('later');
    const unstorable = await store.once('unstorable', () => 'second');
    expect(() => String(unstorable)).toThrow('was not stored');
    void flow.work((_, run) => readResults(run, speech));
    await flow.retry('run');
    expect(await flow.result('run')).toBe('tea');
  }
}

const results: Readonly<Record<string, string>> = {
  completed: 'early',
  sleeps: 'last',
  retries: 'last',
  fails: 'last',
  races: 'quick go',
  maps: 'a now',
  inbox: 'letter now',
};

/** Each job and run must commit once, and no recorded step may run again. */
async function finishWork(store: Store, release: number): Promise<void> {
  const { calls, errors } = work(library, store, release, true);
  const failed = await all(store.queue('fragile').failed());
  expect(failed).toMatchObject([{ value: 'failed job' }]);
  expect(await store.queue('fragile').retry(failed[0]!.id)).toBe(true);
  const jobs = ['delayed job', 'failed job', 'retrying job', 'running job', 'waiting job'];
  const [commits, expectedCalls] = [['completed job', ...jobs], [...jobs]];
  if (release >= 3) {
    expect(await store.queue('steps').send('steps', 'go', 'now')).toBe(true);
    commits.push('steps kept now');
  }
  if (release >= 4) {
    const flow = store.workflow('flow');
    expect(await flow.retry('fails')).toBe(true);
    for (const id of [...runsOf(release), 'child']) {
      const result = results[id] ?? 'now';
      if (id !== 'parent' && /now|go/.test(result))
        expect(await flow.send(id, 'go', 'now'), id).toBe(true);
      if (result === 'last') expectedCalls.push(`${id} last`);
      commits.push(`${id} ${result}`);
    }
  }
  await until(
    'the end of all work',
    async () => errors.length > 0 || (await done(store)).length >= commits.length,
  );
  expect(errors).toEqual([]);
  expect(await done(store)).toEqual(commits.sort());
  expect(calls.sort()).toEqual(expectedCalls.sort());
}

describe.each(fixtures.slice(1))('a store of release 0.$minor', (fixture) => {
  const { minor } = fixture;
  const recorded = (ending: string) => storesOf(minor).filter((name) => name.endsWith(ending));

  test.each(recorded('-closed'))('%s opens whole, and its work finishes', async (name) => {
    const folder = unpackStore(fixture, name);
    const [kind = ''] = name.split('-');
    const replayed = watchReplay(folder);
    // Without its stored state, a member replays its whole log.
    if (kind === 'members') rmSync(path.join(folder, 'a/store'), { recursive: true });
    // A cluster starts from its bucket alone.
    const starting = kind === 'members' ? names : ['new'];
    const [store] = await Promise.all(starting.map(await membersIn(folder, kind)));
    await expectWhole(store!, minor);
    await until("the release's state", () => replayed() >= starting.length);
    expect(await copies(store!)).toHaveLength(kind === 'window' ? 1 : 0);
    await finishWork(store!, minor);
    await until('the deletion of the copies', async () => (await copies(store!)).length === 0);
  });

  test.each(recorded('-killed'))(
    '%s opens whole with one member absent, which returns later',
    async (name) => {
      const folder = unpackStore(fixture, name);
      const replayed = watchReplay(folder);
      const start = await membersIn(folder, name.split('-')[0]!);
      const [store] = await Promise.all([start('b'), start('c')]);
      await expectWhole(store, minor);
      await until("the release's state", () => replayed() >= 2);
      await finishWork(store, minor);
      const returned = await start('a');
      expect(await returned.counter('n').add()).toBe(9);
      expect(await done(returned)).toEqual(await done(store));
    },
  );

  test('restores whole from a backup, and its work finishes', async () => {
    const folder = unpackStore(fixture, 'members-closed');
    const from = backupFile(path.join(folder, 'backup'));
    await restoreMember({ from, name: 'new', dataDir: path.join(folder, 'new') });
    const store = await open(folder, 'new');
    await expectWhole(store, minor);
    await finishWork(store, minor);
  });
});
