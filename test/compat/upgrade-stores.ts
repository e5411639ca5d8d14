/** Stores with fixed members, of the releases with native commands: rolling upgrade, rollback and log replay. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { expect, onTestFinished, type TestContext, vi } from 'vitest';
import { ByteReader } from '../../src/base/binary.ts';
import type { KvMachine } from '../../src/kv/machine.ts';
import { leaderRequestKinds } from '../../src/kv/proposer.ts';
import type { kvService } from '../../src/kv/service.ts';
import { decodeForwarded } from '../../src/kv/store/forwarded-request.ts';
import { countPrefix, recordPrefix } from '../../src/mvcc/layout.ts';
import { silentLogger as logger } from '../../src/ports/logger.ts';
import { messageKinds } from '../../src/primitives/native/protocol.ts';
import type { Store } from '../../src/store.ts';
import { freePorts } from '../processes/ports.ts';
import { until } from '../processes/waiting.ts';
import { all } from '../store/support/virtual-cluster.ts';
import { type Release, releasedCheckout } from './released.ts';
import { type Length, rollout } from './rollout.ts';
import { StoreLoad } from './store-load.ts';

const current = path.resolve(import.meta.dirname, '../..');
const patient = { logger, timeoutMs: 60_000 };

async function startReleased(context: TestContext, release: Release, options: object = {}) {
  const released = await releasedCheckout(context, release);
  const folder = mkdtempSync(path.join(tmpdir(), 'quorate-upgrade-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  const peers = (await freePorts(3)).map((port, at) => ({
    name: `m${at}`,
    address: `127.0.0.1:${port}`,
  }));
  const entry = (checkout: string, name: string) =>
    import(pathToFileURL(path.join(checkout, `dist/src/${name}.js`)).href);
  const open = async (at: number, checkout: string): Promise<Store> => {
    const { openStore } = await entry(checkout, 'store');
    const dataDir = path.join(folder, `${at}`);
    const store: Store = await openStore({
      ...patient,
      ...options,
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
export async function upgradeStores(context: TestContext, release: Release, length: Length) {
  const { released, stores, open, connect } = await startReleased(context, release);
  const load = new StoreLoad();
  // Both clients run against released, mixed and upgraded members.
  const clients = [await connect(released), await connect(current)];
  for (const store of [...stores, ...clients]) load.work(store);
  const loads = [...stores, ...clients].map((store, at) => load.run(store, `g${at}`));
  const progress = () => Promise.all(loads.map((each) => each.more(length === 'long' ? 3 : 1)));
  const longKey = (step: number): string => `${'k'.repeat(50_000)}${step}`;
  const steps = rollout(release, released, length);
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
  await stores[2]!.close();
  // Without its store, the member rebuilds the state from the first entry of its log.
  rmSync(path.join(folder, '2/store'), { recursive: true });
  stores[2] = await open(2, current);
  await expectSameState(stores);
  await load.audit(stores[2]);
  await expectSameState(stores);
}

/** A follower of release 0.4 commits its own writes, under a leader of that release and a current one. */
export async function mixWithFollowerCommit(context: TestContext) {
  const { stores, open } = await startReleased(context, 'a8fd7da8', {
    settings: { spreadLeadersMs: Number.POSITIVE_INFINITY },
  });
  await stores[2]!.close();
  stores[2] = await open(2, current);
  const [writer, reader] = [stores[1]!, stores[2]];
  await reader.counter('rounds').add();
  // A member with a watch reads its own state, at an index that the leader may only have announced.
  const watching = new AbortController();
  const watched = Promise.allSettled([
    all(reader.watch({ key: 'unchanged', signal: watching.signal })),
  ]);
  // The release asks for announcements only over slow links and on an idle machine, so ask for it.
  const { proposer } = partsOf(writer);
  const callLeader = proposer.callLeader.bind(proposer);
  let announced = 0;
  vi.spyOn(proposer, 'callLeader').mockImplementation((payload, options) => {
    const hasSender = payload[0] === leaderRequestKinds.storeWithSender;
    if (hasSender && decodeForwarded(payload).request[0] === messageKinds.commands) {
      payload[0] = leaderRequestKinds.storeAnnounced;
      announced++;
    }
    return callLeader(payload, options);
  });
  for (const leader of [stores[0]!, reader]) {
    const { id } = partsOf(leader).member;
    await partsOf(reader).proposer.group.transferLeadership(id);
    await until('the writer to follow', () => proposer.leadership.leader === id);
    await proposer.callLeader(Uint8Array.of(leaderRequestKinds.probe));
    announced = 0;
    const rounds = async (): Promise<void> => {
      for (let round = 0; round < 25; round++) {
        const sum = await writer.counter('rounds').add();
        expect(await reader.counter('rounds').get()).toBeGreaterThanOrEqual(sum);
      }
    };
    await Promise.all([rounds(), rounds(), rounds(), rounds()]);
    expect(announced).toBeGreaterThan(0);
  }
  expect(await stores[0]!.counter('rounds').get()).toBe(201);
  watching.abort();
  await watched;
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
