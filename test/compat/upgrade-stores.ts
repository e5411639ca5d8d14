/** Stores with fixed members, of the releases with native commands: rolling upgrade, rollback and log replay. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { expect, onTestFinished, type TestContext, vi } from 'vitest';
import { ByteReader } from '../../src/base/binary.ts';
import { KvMachine } from '../../src/kv/machine.ts';
import type { kvService } from '../../src/kv/service.ts';
import { countPrefix, recordPrefix } from '../../src/mvcc/layout.ts';
import { silentLogger as logger } from '../../src/ports/logger.ts';
import { openStore, type Store } from '../../src/store.ts';
import { freePorts } from '../processes/ports.ts';
import { until } from '../processes/waiting.ts';
import { latestRelease, type Release, releasedCheckout } from './released.ts';
import { type Length, rollout } from './rollout.ts';
import { StoreLoad } from './store-load.ts';

const current = path.resolve(import.meta.dirname, '../..');
const patient = { logger, timeoutMs: 60_000 };

async function startReleased(context: TestContext, release: Release) {
  const released = await releasedCheckout(context, release);
  const folder = mkdtempSync(path.join(tmpdir(), 'quorate-upgrade-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  const peers = (await freePorts(3)).map((port, at) => ({
    name: `m${at}`,
    address: `127.0.0.1:${port}`,
  }));
  const entry = (checkout: string, name: string) =>
    import(pathToFileURL(path.join(checkout, `dist/src/${name}.js`)).href);
  const open = async (at: number, checkout?: string): Promise<Store> => {
    const opener: typeof openStore = checkout
      ? (await entry(checkout, 'store')).openStore
      : openStore;
    const dataDir = path.join(folder, `${at}`);
    const store: Store = await opener({
      ...patient,
      name: `m${at}`,
      dataDir,
      peers,
    });
    onTestFinished(() => store.close());
    return store;
  };
  const connect = async (checkout: string): Promise<Store> => {
    const endpoints = peers.map(({ address }) => address);
    const client = (await entry(checkout, 'client')).connect({ endpoints, logger });
    onTestFinished(() => client.close());
    const store: Store = (await entry(checkout, 'store')).connectStore({ ...patient, client });
    onTestFinished(() => store.close());
    return store;
  };
  const stores = await Promise.all([0, 1, 2].map((at) => open(at, released)));
  await until('three voters', async () => {
    return (await stores[0]!.members()).filter(({ voter }) => voter).length === 3;
  });
  return { released, folder, stores, open, connect };
}

/** No store operation may be lost or duplicated. */
export async function upgradeStores(context: TestContext, length: Length) {
  const { released, stores, open, connect } = await startReleased(context, latestRelease);
  const load = new StoreLoad();
  // Both clients run against released, mixed and upgraded members.
  const clients = [await connect(released), await connect(current)];
  for (const store of [...stores, ...clients]) load.work(store);
  const loads = [...stores, ...clients].map((store, at) => load.run(store, `g${at}`));
  const progress = () => Promise.all(loads.map((each) => each.more(length === 'long' ? 3 : 1)));
  const longKey = (step: number): string => `${'k'.repeat(50_000)}${step}`;
  const steps = rollout(released, length);
  for (const [step, [at, checkout]] of steps.entries()) {
    await progress();
    await stores[at]!.put(longKey(step), `${step}`);
    await loads[at]!.stop();
    await stores[at]!.close();
    const store = await open(at, checkout);
    stores[at] = store;
    load.work(store);
    loads[at] = load.run(store, `g${at}`);
    expect(await store.get(longKey(step))).toBe(`${step}`);
  }
  await progress();
  await Promise.all(loads.map((each) => each.stop()));
  await load.audit(clients[0]!);
  await expectSameState(stores);
}

/** The release's log must replay to the same state hash and records in the current build. */
export async function replayStoreLog(context: TestContext, release: Release) {
  const { folder, stores, open } = await startReleased(context, release);
  const load = new StoreLoad();
  for (const store of stores) load.work(store);
  const loads = stores.map((store, at) => load.run(store, `g${at}`));
  await stores[0]!.put('k'.repeat(200_000), 'long', { ttlMs: 3_600_000 });
  await Promise.all(loads.map((each) => each.more(10).then(() => each.stop())));
  const { machine } = partsOf(stores[0]!);
  const [{ appliedIndex }, released] = [machine, stateOf(machine)];
  await Promise.all(stores.map((store) => store.close()));
  // Without its store, a member rebuilds the state from the first entry of its log.
  for (const at of [1, 2]) rmSync(path.join(folder, `${at}/store`), { recursive: true });
  const replayed: ReturnType<typeof stateOf>[] = [];
  const { apply } = KvMachine.prototype;
  const spy = vi.spyOn(KvMachine.prototype, 'apply');
  onTestFinished(() => spy.mockRestore());
  spy.mockImplementation(function (this: KvMachine, command, entry) {
    const outcome = apply.call(this, command, entry);
    if (entry.index === appliedIndex) replayed.push(stateOf(this));
    return outcome;
  });
  const upgraded = await Promise.all([1, 2].map((at) => open(at)));
  for (const store of upgraded) load.work(store);
  await load.audit(upgraded[0]!);
  expect(replayed).toEqual([released, released]);
  await expectSameState([...upgraded, await open(0)]);
}

const partsOf = (store: Store) => (store.served!.kv as ReturnType<typeof kvService>).parts;

async function expectSameState(stores: readonly Store[]): Promise<void> {
  const machines = stores.map((store) => partsOf(store).machine);
  let states: ReturnType<typeof stateOf>[] = [];
  await until('the same applied index', () => {
    if (new Set(machines.map(({ appliedIndex }) => appliedIndex)).size > 1) return false;
    states = machines.map(stateOf);
    return true;
  });
  expect(states[0]!.records).toBeGreaterThan(10);
  for (const state of states) expect(state).toEqual(states[0]);
}

function stateOf(machine: KvMachine) {
  const chunks = [...{ [Symbol.iterator]: () => machine.snapshot() }];
  const reader = new ByteReader(Buffer.concat(chunks));
  const rows: string[] = [];
  let records = 0;
  for (let key = reader.bytes(); key.length > 0; key = reader.bytes()) {
    const row = [key, reader.bytes()].map((bytes) => Buffer.from(bytes).toString('latin1'));
    if (key[0] === recordPrefix) records++;
    // Skip the rows that hold key counts: each member splits them into key ranges differently.
    if (key[0] !== countPrefix) rows.push(row.join(' = '));
  }
  return { hash: machine.hash(), records, rows };
}
