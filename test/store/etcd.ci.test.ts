/** A store on its backends in production: three members, an etcd, and a server of `quorate serve`. */
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { temporaryDirectory } from '../../src/platform/files/temporary-directory.ts';
import { silentLogger } from '../../src/ports/logger.ts';
import { connectStore, openStore } from '../../src/store.ts';
import { EtcdProcess } from '../etcd/etcd-process.ts';
import { Etcdctl } from '../etcd/etcdctl.ts';
import { startServer } from '../etcd/own-server.ts';
import { freePorts } from '../processes/ports.ts';
import type { Fleet } from './fleet.ts';
import { storeSuite } from './store-suite.ts';

async function fleetOn(server: { endpoint: string; stop(): Promise<void> }): Promise<Fleet> {
  const options = { endpoints: [`http://${server.endpoint}`], logger: silentLogger };
  const stores = [connectStore(options), connectStore(options)];
  return {
    stores,
    pass: (durationMs) => new Promise((resolve) => setTimeout(resolve, durationMs)),
    close: async () => {
      await Promise.all(stores.map((store) => store.close()));
      await server.stop();
    },
  };
}

/** Each on its own disk, as the instances of a service are. */
async function threeMembers(): Promise<Fleet> {
  const directory = await temporaryDirectory();
  const ports = await freePorts(3);
  const peers = ports.map((port, at) => ({ name: `m${at}`, address: `127.0.0.1:${port}` }));
  const stores = await Promise.all(
    peers.map(({ name }) => {
      const dataDir = join(directory.path, name);
      return openStore({ name, dataDir, peers, logger: silentLogger });
    }),
  );
  return {
    stores,
    pass: (durationMs) => new Promise((resolve) => setTimeout(resolve, durationMs)),
    close: async () => {
      await Promise.all(stores.map((store) => store.close()));
      await directory.remove();
    },
  };
}

storeSuite('three members', threeMembers);
storeSuite('an etcd', async () => fleetOn(await EtcdProcess.start()), { isNative: false });
storeSuite('a server of Quorate', async () => fleetOn(await startServer()));

it.each([
  ['an etcd', () => EtcdProcess.start()],
  ['a server of Quorate', startServer],
])('ends a watch by name whose history is gone: %s', async (_, start) => {
  const server = await start();
  const store = connectStore({ endpoints: server.endpoint, logger: silentLogger });
  try {
    const first = await store.put('a', '1');
    const last = await store.put('a', '2');
    await new Etcdctl([server.endpoint]).run('compact', String(last));
    const late = store.watch({ after: first - 1 });
    await expect(late.next()).rejects.toMatchObject({ code: 'compacted' });
    expect(await late.next()).toMatchObject({ done: true });
  } finally {
    await store.close();
    await server.stop();
  }
});
