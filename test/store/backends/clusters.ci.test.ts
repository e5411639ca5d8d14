/** The store on its production backends: three embedded members, etcd, and `quorate serve`. */

import { join } from 'node:path';
import { expect, it } from 'vitest';
import { temporaryDirectory } from '../../../src/platform/files/temporary-directory.ts';
import { silentLogger } from '../../../src/ports/logger.ts';
import { connectStore, openStore } from '../../../src/store.ts';
import { EtcdProcess } from '../../etcd/etcd-process.ts';
import { Etcdctl } from '../../etcd/etcdctl.ts';
import { startServer } from '../../etcd/in-process-server.ts';
import { freePorts } from '../../processes/ports.ts';
import { patientStore } from '../../processes/waiting.ts';
import type { Instances } from '../support/suites/instances.ts';
import { storeSuite } from '../support/suites/store-suite.ts';

async function instancesOn(server: {
  endpoint: string;
  stop(): Promise<void>;
}): Promise<Instances> {
  const endpoints = [`http://${server.endpoint}`];
  const options = { ...patientStore, endpoints, logger: silentLogger };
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

/** Each has its own data directory, as the instances of a service do. */
async function threeMembers(): Promise<Instances> {
  const directory = await temporaryDirectory();
  const ports = await freePorts(3);
  const peers = ports.map((port, at) => ({ name: `m${at}`, address: `127.0.0.1:${port}` }));
  const stores = await Promise.all(
    peers.map(({ name }) => {
      const dataDir = join(directory.path, name);
      return openStore({ ...patientStore, name, dataDir, peers, logger: silentLogger });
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
storeSuite('an etcd', async () => instancesOn(await EtcdProcess.start()), {
  isNative: false,
});
storeSuite('a server of Quorate', async () => instancesOn(await startServer()));

it.each([
  ['an etcd', () => EtcdProcess.start()],
  ['a server of Quorate', startServer],
])('a watch from a compacted revision fails with `compacted` on %s', async (_, start) => {
  const server = await start();
  const store = connectStore({ ...patientStore, endpoints: server.endpoint, logger: silentLogger });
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
